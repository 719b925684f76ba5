//! A start tells the logs that an operator has put into a directory from those that were written
//! there.

use super::*;

fn is_unrecorded(disk: &SimDisk) -> bool {
    open(disk).1.logs[0].is_unrecorded
}

/// Returns a disk on which a log was removed, and then put back.
fn put_back(seed: u64, clean: bool) -> SimDisk {
    let disk = SimDisk::new(seed);
    let mut store = filled(&disk, 3);
    run(&mut store, vec![StoreOp::Checkpoint { clean: false }]);
    let bytes = disk.contents(FIRST).expect("the segment");

    run(&mut store, vec![StoreOp::Remove { log: LOG }]);
    if clean {
        run(&mut store, vec![StoreOp::Checkpoint { clean }]);
    }

    put(&disk, FIRST, &bytes);
    disk
}

#[test]
fn log_that_was_written_here_is_recorded() {
    for clean in [false, true] {
        let disk = SimDisk::new(1);
        let mut store = filled(&disk, 3);
        if clean {
            run(&mut store, vec![StoreOp::Checkpoint { clean }]);
        }

        assert!(!is_unrecorded(&disk) && !is_unrecorded(&disk), "clean: {clean}");
    }
}

#[test]
fn log_that_was_put_back_stays_unrecorded_whenever_the_power_fails() {
    for seed in 0..80 {
        let disk = put_back(seed, seed % 2 == 0);

        disk.crash_after(seed / 2);
        drop(try_open(&disk, |_| {}));
        disk.calm();
        disk.lose_power();

        assert!(is_unrecorded(&disk) && is_unrecorded(&disk), "seed {seed}");
    }
}

#[test]
fn log_is_recorded_once_it_has_grown() {
    let disk = put_back(1, true);
    run(&mut open(&disk).0, vec![append(3, 100)]);

    assert!(!is_unrecorded(&disk));
    assert!(disk.paths().keys().all(|path| !path.ends_with(".unrecorded")));
}

#[test]
fn tail_is_unrecorded_if_it_is_older_than_the_last_run() {
    for (written, expected) in [(1_000, true), (3_000, false)] {
        let disk = SimDisk::new(1);
        disk.renew_identities();
        run(&mut filled(&disk, 3), vec![StoreOp::Checkpoint { clean: true }]);
        disk.set_clock(Timestamp(2_000));
        drop(open(&disk));

        let mut longer = disk.contents(FIRST).expect("the segment");
        longer.extend(batch(3, &[3], 100).to_bytes());
        disk.set_clock(Timestamp(written));
        put(&disk, FIRST, &longer);

        disk.set_clock(Timestamp(4_000));
        assert_eq!([is_unrecorded(&disk), is_unrecorded(&disk)], [expected; 2]);
    }
}

#[test]
fn tail_is_unrecorded_if_it_was_moved_after_the_recovery_point() {
    let (dir, _) = FIRST.split_once('/').expect("a directory");

    for path in [FIRST, dir] {
        for (moved, expected) in [(3_000, true), (1_000, false)] {
            let disk = SimDisk::new(1);
            disk.set_clock(Timestamp(2_000));
            drop(filled(&disk, 3));
            disk.mark_moved(path, Timestamp(moved));

            disk.set_clock(Timestamp(4_000));
            assert_eq!([is_unrecorded(&disk), is_unrecorded(&disk)], [expected; 2], "{path}");
        }
    }
}
