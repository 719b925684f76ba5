//! What is kept of truncated bytes, and of the crash before a start.

use quipu_storage::disk::Disk;
use quipu_storage::ops::{Keep, StateFile, TailKind, TruncatedTail};

use super::*;

const BATCH_BYTES: usize = 1000;

/// Returns the disk of a killed broker whose log has five batches above the recovery point.
fn crashed() -> SimDisk {
    let disk = SimDisk::new(1);
    let (mut store, _) = open(&disk);

    run(&mut store, vec![create(LOG)]);
    for at in 0..5 {
        run(&mut store, vec![append(at, BATCH_BYTES)]);
    }
    disk
}

/// Returns the position of a batch in its segment.
fn position(offset: u64) -> u64 {
    offset * batch(0, &[0], BATCH_BYTES).size() as u64
}

fn zero(disk: &SimDisk, from: u64, to: u64) {
    let file = disk.open(FIRST).expect("the segment");

    disk.write_at(&file, from, &[Bytes::from(vec![0; (to - from) as usize])]).expect("room");
}

fn truncated(disk: &SimDisk) -> Option<TruncatedTail> {
    open(disk).1.logs.remove(0).truncated
}

/// Returns the truncated offsets, and what they look like.
fn summary(disk: &SimDisk) -> Option<(i64, i64, TailKind)> {
    truncated(disk).map(|tail| (tail.from.0, tail.to.0, tail.kind))
}

#[test]
fn preallocated_zeros_are_no_tail() {
    let disk = crashed();
    zero(&disk, position(5), position(5) + 1000);

    assert_eq!(summary(&disk), None);
}

#[test]
fn damaged_tail_is_kept_and_found_again() {
    let disk = crashed();
    disk.flip(FIRST, position(1) + 100, 0);
    let segment = disk.contents(FIRST).expect("the segment");

    let tail = truncated(&disk).expect("four batches are truncated");
    assert_eq!((tail.from.0, tail.to.0, tail.kind), (1, 5, TailKind::Damaged));

    disk.lose_power();
    let kept =
        disk.contents(tail.file.as_ref().expect("there is room")).expect("the file is durable");
    assert_eq!(kept[..], segment[position(1) as usize..]);
    assert_eq!(truncated(&disk), Some(tail));
}

#[test]
fn damaged_tail_stays_in_an_offline_log_without_room_to_keep_it() {
    let disk = crashed();
    disk.flip(FIRST, position(1) + 100, 0);
    let segment = disk.contents(FIRST);

    disk.set_room(Some(disk.used() + BATCH_BYTES as u64));
    let damage = open(&disk).1.logs.remove(0).damage.expect("the log is offline");
    assert!(damage.contains("Free some space"), "{damage}");
    assert_eq!(disk.contents(FIRST), segment);

    disk.set_room(None);
    assert_eq!(summary(&disk), Some((1, 5, TailKind::Damaged)));
}

#[test]
fn only_an_unfinished_last_batch_counts_as_torn() {
    let unfinished = crashed();
    zero(&unfinished, position(4) + 200, position(5));
    assert_eq!(summary(&unfinished), Some((4, 5, TailKind::Torn)));

    let flipped = crashed();
    flipped.flip(FIRST, position(4) + 100, 0);
    assert_eq!(summary(&flipped), Some((4, 5, TailKind::Damaged)));

    let zeroed_block = crashed();
    zero(&zeroed_block, position(2), position(3));
    assert_eq!(summary(&zeroed_block), Some((2, 5, TailKind::Holed)));
}

#[test]
fn missing_sector_that_ends_within_a_base_offset_is_a_hole() {
    let disk = SimDisk::new(1);
    let (mut store, _) = open(&disk);
    run(&mut store, vec![create(LOG)]);

    // The batch at offset 256 begins seven bytes before the end of a sector. The last of them is 1.
    let mut end = 0;
    for at in 0..255 {
        run(&mut store, vec![append(at, BATCH_BYTES)]);
        end += batch(at, &[0], BATCH_BYTES).size() as u64;
    }
    let end_with = |bytes: usize| end + batch(255, &[0], bytes).size() as u64;
    let bytes =
        (BATCH_BYTES..).find(|bytes| end_with(*bytes) % 512 == 505).expect("a size that fits");
    for (at, bytes) in [(255, bytes), (256, BATCH_BYTES), (257, BATCH_BYTES)] {
        run(&mut store, vec![append(at, bytes)]);
    }

    zero(&disk, end_with(bytes), end_with(bytes) + 7);

    assert_eq!(summary(&disk), Some((256, 258, TailKind::Holed)));
}

#[test]
fn torn_tail_is_removed_once_the_log_has_grown() {
    let disk = crashed();
    zero(&disk, position(4) + 200, position(5));
    let (mut store, mut found) = open(&disk);
    let file = found.logs.remove(0).truncated.and_then(|tail| tail.file).expect("it is kept");

    run(&mut store, vec![append(4, BATCH_BYTES)]);

    assert_eq!(summary(&disk), None);
    assert_eq!(disk.contents(&file), None);
}

/// Returns the operations with which a follower removes its records from offset 3 on.
fn keep_and_truncate(end: i64) -> Vec<StoreOp> {
    let keep =
        StoreOp::KeepTail { log: LOG, from: Offset(3), to: Offset(end), keep: Keep::UntilRemoved };

    vec![keep, StoreOp::Truncate { log: LOG, to: Offset(3) }]
}

fn diverged_files(disk: &SimDisk) -> Vec<String> {
    disk.paths().into_keys().filter(|path| path.contains(".diverged")).collect()
}

#[test]
fn diverged_tail_is_kept_across_segments() {
    let disk = crashed();
    let (mut store, _) = open(&disk);
    let last = batch(5, &[0], BATCH_BYTES);
    run(&mut store, vec![StoreOp::Append { log: LOG, batches: vec![last.clone()], roll: true }]);
    let first = disk.contents(FIRST).expect("the segment");

    run(&mut store, keep_and_truncate(6));
    disk.lose_power();

    assert_eq!(summary(&disk), None, "a start does not take the file for damage");
    let kept = disk.contents(&diverged_files(&disk)[0]).expect("the file is durable");
    assert_eq!(
        kept[..],
        [&first[position(3) as usize..position(5) as usize], &last.to_bytes()].concat()
    );
}

#[test]
fn diverged_tails_do_not_displace_a_damaged_one() {
    let disk = crashed();
    disk.flip(FIRST, position(1) + 100, 0);
    let (mut store, mut found) = open(&disk);
    let damaged = found.logs.remove(0).truncated.and_then(|tail| tail.file).expect("it is kept");

    for at in 1..7 {
        let keep = StoreOp::KeepTail {
            log: LOG,
            from: Offset(at),
            to: Offset(at + 1),
            keep: Keep::UntilRemoved,
        };
        run(&mut store, vec![append(at, BATCH_BYTES)]);
        run(&mut store, vec![keep]);
    }
    drop(open(&disk));

    assert!(disk.contents(&damaged).is_some());
    assert_eq!(diverged_files(&disk).len(), 6);
}

#[test]
fn diverged_tail_stays_in_the_log_without_room_to_keep_it() {
    let disk = crashed();
    let (mut store, found) = open(&disk);
    disk.set_room(Some(disk.used() + BATCH_BYTES as u64));

    assert!(!run(&mut store, keep_and_truncate(5)).failed.is_empty());

    assert!(diverged_files(&disk).is_empty());
    assert_eq!(open(&disk).1.logs[0].end, found.logs[0].end);
}

/// Truncates the records from offset 3 on as uncommitted. Returns the result of that round.
fn truncate_uncommitted(store: &mut Store<SimDisk>) -> Stored {
    let keep =
        StoreOp::KeepTail { log: LOG, from: Offset(3), to: Offset(5), keep: Keep::ForAWhile };

    run(store, vec![keep, StoreOp::Truncate { log: LOG, to: Offset(3) }])
}

#[test]
fn uncommitted_tail_is_kept_until_it_expires() {
    let disk = crashed();
    truncate_uncommitted(&mut open(&disk).0);
    disk.lose_power();

    let (mut store, found) = open(&disk);
    let kept = Vec::from_iter(found.set_aside.into_values().flatten());
    assert!(matches!(&kept[..], [tail] if tail.expiring_since.is_some()), "{kept:?}");

    run(&mut store, vec![StoreOp::ExpireTail { path: kept[0].path.clone() }]);
    assert!(diverged_files(&disk).is_empty());
}

#[test]
fn uncommitted_tail_does_not_wait_for_room() {
    let disk = crashed();
    let (mut store, _) = open(&disk);
    disk.set_room(Some(disk.used() + BATCH_BYTES as u64));

    assert_eq!(truncate_uncommitted(&mut store).failed, []);

    assert!(diverged_files(&disk).is_empty());
    assert_eq!(open(&disk).1.logs[0].end, Offset(3));
}

#[test]
fn uncommitted_tail_goes_with_its_log() {
    let disk = crashed();
    let (mut store, _) = open(&disk);
    truncate_uncommitted(&mut store);

    run(&mut store, vec![StoreOp::Remove { log: LOG }]);
    assert!(open(&disk).1.set_aside.values().all(Vec::is_empty));
}

#[test]
fn losses_are_stored_once_the_disk_has_room() {
    let disk = crashed();
    let (mut store, _) = open(&disk);
    let losses = bytes::Bytes::from(vec![7; 1_000]);

    disk.set_room(Some(disk.used()));
    run(&mut store, vec![StoreOp::Remember(StateFile::Losses, Some(losses.clone()))]);
    assert_eq!(disk.contents("losses"), None);

    disk.set_room(None);
    run(&mut store, vec![StoreOp::ListKept]);
    disk.lose_power();
    assert_eq!(open(&disk).1.state_files[&StateFile::Losses], losses);
}

#[test]
fn crash_is_remembered_until_it_is_forgotten() {
    let disk = crashed();
    let restart_after = |ops: Vec<StoreOp>| {
        let (mut store, _) = open(&disk);
        run(&mut store, ops.into_iter().chain([StoreOp::Checkpoint { clean: true }]).collect());

        let (mut store, found) = open(&disk);
        run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
        found.crash
    };

    assert!(restart_after(Vec::new()).is_some());
    assert!(restart_after(vec![StoreOp::ForgetCrash]).is_none());
}

#[test]
fn crash_is_stored_once_a_full_disk_has_room() {
    let disk = crashed();
    drop(open(&disk));
    disk.remove("last-crash").expect("that start has stored the crash");

    disk.set_room(Some(disk.used()));
    let (mut store, _) = open(&disk);
    assert_eq!(disk.contents("last-crash"), None);

    disk.set_room(None);
    run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
    assert!(open(&disk).1.crash.is_some());
}

#[test]
fn orderly_stop_with_an_unwritten_log_is_no_crash() {
    let disk = SimDisk::new(1);
    let (mut store, _) = open(&disk);
    run(&mut store, vec![create(LOG), StoreOp::Checkpoint { clean: true }]);

    let (_, found) = open(&disk);
    assert!(found.clean && found.crash.is_none());
}
