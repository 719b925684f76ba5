//! Sealing a segment, stopped in the middle: what follows the segment, and the truncation of the
//! zeros that earlier releases wrote after its batches.

use quipu_storage::disk::Disk;

use super::*;

/// Returns the disk of a process that was killed `step` operations after it began the round that
/// sealed its first segment. What follows that segment may be in the cache only.
fn killed_as_it_rolled(seed: u64, step: u64) -> SimDisk {
    killed_as_it_wrote_and_rolled(seed, step, 0)
}

/// The same, with `more` batches that the same round appends to the sealed segment.
fn killed_as_it_wrote_and_rolled(seed: u64, step: u64, more: i64) -> SimDisk {
    let disk = SimDisk::new(seed);
    let mut store = filled(&disk, 3);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    let end = 3 + more;
    let roll = StoreOp::Append { log: LOG, batches: vec![batch(end, &[end], 100)], roll: true };
    disk.crash_after(step);
    let round = (3..end).map(|at| append(at, 100)).chain([roll]);
    let _ = store.run(&mut round.map(|op| (WriteSequence(1), op)).collect());
    disk
}

/// Returns the disk of an earlier release that was killed after it had truncated the zeros of its
/// first segment, and before it had synced that.
fn killed_as_it_truncated_zeros(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    run(&mut filled(&disk, 3), vec![StoreOp::Checkpoint { clean: false }]);

    let segment = disk.open(FIRST).expect("there");
    let bytes = disk.len(&segment).expect("there");
    disk.set_len(&segment, bytes + 1000).expect("room");
    disk.sync(std::slice::from_ref(&segment), &[]).expect("the disk works");

    disk.set_len(&segment, bytes).expect("the disk works");
    disk
}

/// Starts on a disk without space for a recovery point, and again after a power loss. Checks that
/// what was found stays, and returns the end of the log.
fn stays_without_room(disk: &SimDisk, seed: u64) -> Offset {
    disk.restart();
    disk.set_room(Some(disk.used()));
    let (store, found) = open(disk);
    let end = found.logs[0].end;
    drop(store);
    disk.lose_power();
    let (_, found) = open(disk);
    assert_eq!((found.logs[0].end, &found.logs[0].damage), (end, &None), "seed {seed}");
    end
}

#[test]
fn recovery_without_room_keeps_records_after_a_sealed_segment() {
    let mut found_it = 0;
    for seed in 0..300 {
        let disk = killed_as_it_rolled(seed, seed % 8);
        found_it += u32::from(stays_without_room(&disk, seed) == Offset(4));
    }
    assert!(found_it > 0);
}

#[test]
fn interrupted_recovery_can_be_repeated() {
    let mut dropped = 0;
    for seed in 0..300 {
        let disk = killed_as_it_wrote_and_rolled(seed, seed % 8, 2);
        disk.lose_power();
        let whole = disk.fork();
        let (_, first) = open(&whole);
        let segments =
            |disk: &SimDisk| disk.paths().keys().filter(|path| path.ends_with(".log")).count();
        dropped += u32::from(segments(&whole) < segments(&disk));
        for step in 0..12 {
            let again = disk.fork();
            again.crash_after(step);
            let _ = try_open(&again, |_| {});
            again.calm();
            again.restart();
            let (_, second) = open(&again);
            assert_eq!(first.logs, second.logs, "seed {seed}, stopped after {step}");
        }
    }
    assert!(dropped > 0);
}

#[test]
fn truncation_undone_by_a_power_loss_is_no_damage() {
    let mut taken_back = 0;
    for seed in 0..200 {
        let disk = killed_as_it_truncated_zeros(seed);
        disk.restart();
        let (mut store, found) = open(&disk);
        let end = found.logs[0].end.0;
        let roll = StoreOp::Append { log: LOG, batches: vec![batch(end, &[9], 100)], roll: true };
        run(&mut store, vec![roll, StoreOp::Checkpoint { clean: false }]);
        let sealed = disk.contents(FIRST).expect("there").len();
        drop(store);
        disk.lose_power();
        taken_back += u32::from(disk.contents(FIRST).expect("there").len() > sealed);
        let (_, found) = open(&disk);
        assert_eq!((found.logs[0].end.0, &found.logs[0].damage), (end + 1, &None), "seed {seed}");
        assert_eq!(disk.contents(FIRST).expect("there").len(), sealed, "seed {seed}");
    }
    assert!(taken_back > 0);
}

#[test]
fn truncation_with_a_failed_sync_loses_no_other_records() {
    let mut found_it = 0;
    for seed in 0..300 {
        let disk = SimDisk::new(seed);
        let mut store = filled(&disk, 3);
        run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
        let roll = StoreOp::Append { log: LOG, batches: vec![batch(3, &[3], 100)], roll: true };
        disk.fail_next_sync();
        assert!(store.run(&mut vec![(WriteSequence(1), roll)]).is_err());
        // The process ends. The next one finds everything in the cache, where it counts as clean.
        drop(store);
        found_it += u32::from(stays_without_room(&disk, seed) == Offset(4));
    }
    assert!(found_it > 0);
}
