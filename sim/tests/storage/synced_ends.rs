//! A start notices that a log has lost synced records, although it looks complete.

use quipu_sim::disk::SYNCED_ENDS;

use super::*;

/// Returns the synced end that a start misses in the log.
fn lost_end(disk: &SimDisk) -> Option<i64> {
    open(disk).1.lost_ends.get(&LOG).map(|synced| synced.end.0)
}

fn keep_batches(disk: &SimDisk, batches: u64, are_zeroed: bool) {
    disk.lose_from(FIRST, batches * batch(0, &[0], 100).size() as u64, are_zeroed);
}

/// Returns the disk of a killed broker whose log has lost three of five batches.
fn shortened() -> SimDisk {
    let disk = SimDisk::new(1);
    filled(&disk, 5);
    keep_batches(&disk, 2, false);
    disk
}

#[test]
fn truncated_and_zeroed_batches_are_missed() {
    for are_zeroed in [false, true] {
        for (kept, lost) in [(0, Some(5)), (4, Some(5)), (5, None)] {
            let disk = SimDisk::new(1);
            filled(&disk, 5);
            keep_batches(&disk, kept, are_zeroed);

            assert_eq!(lost_end(&disk), lost);
        }
    }
}

#[test]
fn log_without_files_is_missed() {
    let disk = SimDisk::new(1);
    filled(&disk, 5);
    quipu_storage::disk::Disk::remove(&disk, FIRST).expect("the segment");

    assert_eq!(lost_end(&disk), Some(5));
}

#[test]
fn large_appends_count_only_after_their_sync() {
    for (is_synced, lost) in [(false, None), (true, Some(3))] {
        let disk = SimDisk::new(1);
        let written = filled(&disk, 2)
            .write(&mut vec![(WriteSequence(2), append(2, 100))])
            .expect("the disk works");
        if is_synced {
            written.sync().expect("the disk works");
        }
        keep_batches(&disk, 2, false);

        assert_eq!(lost_end(&disk), lost);
    }
}

#[test]
fn loss_is_known_until_the_log_has_grown_back() {
    let disk = shortened();

    run(&mut open(&disk).0, vec![append(2, 100), StoreOp::Checkpoint { clean: true }]);
    disk.lose_power();
    assert_eq!(lost_end(&disk), Some(5));

    run(&mut open(&disk).0, vec![append(3, 100), append(4, 100)]);
    assert_eq!(lost_end(&disk), None);
}

#[test]
fn loss_is_forgotten_with_the_crash() {
    let disk = shortened();
    run(&mut open(&disk).0, vec![StoreOp::ForgetCrash]);
    disk.lose_power();

    assert_eq!(lost_end(&disk), None);
}

#[test]
fn shortening_a_log_on_purpose_is_no_loss() {
    let shortenings = [
        StoreOp::Truncate { log: LOG, to: Offset(2) },
        StoreOp::Restart { log: LOG, at: Offset(1), epoch: None },
        StoreOp::Remove { log: LOG },
        StoreOp::SetAside { log: LOG },
    ];

    for shortening in shortenings {
        for seed in 0..400 {
            let disk = SimDisk::new(seed);
            let mut store = filled(&disk, 5);
            disk.write_back(SYNCED_ENDS);

            disk.crash_after(seed % 40);
            drop(store.run(&mut vec![(WriteSequence(2), shortening.clone())]));
            disk.calm();
            disk.lose_power();

            assert_eq!(lost_end(&disk), None, "{shortening:?}, seed {seed}");
        }
    }
}

#[test]
fn damaged_entry_invents_no_loss() {
    for byte in 0..64 {
        let disk = SimDisk::new(1);
        filled(&disk, 5);
        disk.flip(SYNCED_ENDS, byte, 5);

        assert!(open(&disk).1.lost_ends.is_empty(), "byte {byte}");
    }
}

#[test]
fn orderly_stop_leaves_no_file_for_older_releases() {
    let disk = SimDisk::new(1);
    run(&mut filled(&disk, 5), vec![append(5, 100), StoreOp::Checkpoint { clean: true }]);

    assert_eq!(disk.contents(SYNCED_ENDS), None);
}
