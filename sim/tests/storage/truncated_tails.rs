//! What a start keeps of the bytes that it truncates, and of the crash before it.

use quipu_core::disk::Disk;
use quipu_core::storage::ops::{TailKind, TruncatedTail};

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
    assert_eq!(summary(&crashed()), None);
}

#[test]
fn damaged_tail_is_kept_and_found_again() {
    let disk = crashed();
    disk.flip(FIRST, position(1) + 100, 0);
    let segment = disk.contents(FIRST).expect("the segment");

    let tail = truncated(&disk).expect("four batches are truncated");
    assert_eq!((tail.from.0, tail.to.0, tail.kind), (1, 5, TailKind::Damaged));

    disk.lose_power();
    let kept = disk.contents(tail.file.as_ref().expect("there is room")).expect("the file is durable");
    assert_eq!(kept[..], segment[position(1) as usize..]);
    assert_eq!(truncated(&disk), Some(tail));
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
fn torn_tail_is_removed_once_the_log_has_grown() {
    let disk = crashed();
    zero(&disk, position(4) + 200, position(5));
    let (mut store, mut found) = open(&disk);
    let file = found.logs.remove(0).truncated.and_then(|tail| tail.file).expect("it is kept");

    run(&mut store, vec![append(4, BATCH_BYTES)]);

    assert_eq!(summary(&disk), None);
    assert_eq!(disk.contents(&file), None);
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
fn orderly_stop_with_an_unwritten_log_is_no_crash() {
    let disk = SimDisk::new(1);
    let (mut store, _) = open(&disk);
    run(&mut store, vec![create(LOG), StoreOp::Checkpoint { clean: true }]);

    let (_, found) = open(&disk);
    assert!(found.clean && found.crash.is_none());
}
