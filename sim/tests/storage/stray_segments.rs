//! Segments that an operator puts back beside a log that no longer has them. The broker keeps them.

use super::salvage::{salvage, segment, stopped};
use super::*;

/// Trims the log to offset 6, and puts its first two segments back. Returns their bytes.
fn trim_and_put_back(disk: &SimDisk, is_stopped: bool) -> [Vec<u8>; 2] {
    let old = [0, 3].map(|base| disk.contents(&segment(base)).expect("the segment"));

    let (mut store, _) = open(disk);
    run(&mut store, vec![StoreOp::Trim { log: LOG, start: Offset(6) }]);
    if is_stopped {
        run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
    }

    put(disk, &segment(0), &old[0]);
    put(disk, &segment(3), &old[1]);
    old
}

fn stray_bytes(disk: &SimDisk) -> Vec<Vec<u8>> {
    strays(disk).iter().filter_map(|path| disk.contents(path)).collect()
}

#[test]
fn segments_below_the_start_are_kept_and_listed_whenever_the_power_fails() {
    for seed in 0..80 {
        let disk = stopped(seed);
        let old = trim_and_put_back(&disk, seed % 2 == 0);

        disk.crash_after(seed / 2);
        drop(try_open(&disk, |_| {}));
        disk.calm();
        disk.lose_power();

        let (_, found) = open(&disk);
        let listed: Vec<String> =
            found.set_aside.into_values().flatten().map(|kept| kept.path).collect();

        assert_eq!(stray_bytes(&disk), old, "seed {seed}");
        assert_eq!(listed, strays(&disk), "seed {seed}");
        assert_eq!(found.logs[0].start..found.logs[0].end, Offset(6)..Offset(9), "seed {seed}");
    }
}

#[test]
fn rescan_keeps_segments_below_the_marker_of_a_trim() {
    let disk = stopped(1);
    let old = trim_and_put_back(&disk, false);
    disk.remove(&format!("{}.deleted", segment(0))).expect("the marker");
    disk.remove("recovery-point").expect("the file");

    try_open(&disk, |options| options.rescan = true).expect("starts");
    assert_eq!(stray_bytes(&disk), old);
}

#[test]
fn segment_between_those_of_the_log_is_kept() {
    let disk = stopped(1);
    put(&disk, &segment(4), b"from before a compaction");

    let (store, _) = open(&disk);
    assert_eq!(store.reader().batches(all(1, 9)).expect("no damage").len(), 8);

    // Other bytes of the same name replace nothing.
    put(&disk, &segment(4), b"from another backup");
    drop(open(&disk));
    assert_eq!(stray_bytes(&disk), [&b"from before a compaction"[..], b"from another backup"]);
}

#[test]
fn rescan_takes_back_a_segment_that_a_salvage_gave_up() {
    let disk = stopped(1);
    let first = disk.contents(&segment(0)).expect("the segment");
    disk.remove(&segment(0)).expect("the segment");
    salvage(&disk, "orders-3:3").expect("starts");

    put(&disk, &segment(0), &first);
    drop(open(&disk));
    disk.rename(&strays(&disk)[0], &segment(0)).expect("the stray");
    disk.remove("recovery-point").expect("the file");

    let (store, _) = try_open(&disk, |options| options.rescan = true).expect("starts");
    assert_eq!(store.reader().batches(all(0, 9)).expect("no damage").len(), 9);
}

#[test]
fn strays_outlive_their_log() {
    let disk = stopped(1);
    let old = trim_and_put_back(&disk, true);

    let (mut store, _) = open(&disk);
    run(&mut store, vec![StoreOp::Remove { log: LOG }, StoreOp::Checkpoint { clean: true }]);
    drop(open(&disk));

    assert_eq!(stray_bytes(&disk), old);
}

#[test]
fn salvage_of_a_log_without_segments_keeps_its_strays() {
    let disk = stopped(1);
    let old = trim_and_put_back(&disk, true);
    disk.remove(&segment(6)).expect("the segment");

    salvage(&disk, "orders-3").expect("starts");
    let kept = disk.paths().into_keys().filter(|path| path.ends_with(".log"));

    assert_eq!(kept.filter_map(|path| disk.contents(&path)).collect::<Vec<_>>(), old);
}

#[test]
fn segment_between_those_above_the_recovery_point_keeps_its_length() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, 3);
    let batches = vec![batch(3, &[3], 100)];
    run(&mut store, vec![StoreOp::Append { log: LOG, batches, roll: true }]);

    let longer = vec![7; 5000];
    put(&disk, &segment(1), &longer);

    assert_eq!(open(&disk).1.logs[0].end, Offset(4));
    assert_eq!(stray_bytes(&disk), [longer]);
}

#[test]
fn running_broker_creates_no_segment_over_another() {
    let disk = SimDisk::new(1);
    let mut store = filled(&disk, 0);

    for (at, roll) in [(0, false), (1, true)] {
        put(&disk, &segment(at), b"put back");

        let batches = vec![batch(at, &[at], 100)];
        let stored = run(&mut store, vec![StoreOp::Append { log: LOG, batches, roll }]);
        assert_eq!(stored.set_aside.map(|kept| kept.len() as i64), Some(at + 1));
    }

    disk.lose_power();
    assert_eq!(open(&disk).0.reader().batches(all(0, 2)).expect("no damage").len(), 2);
    assert_eq!(stray_bytes(&disk), [b"put back"; 2]);
}

#[test]
fn running_broker_removes_only_the_segments_of_a_log() {
    let restart = || StoreOp::Restart { log: LOG, at: Offset(50), epoch: None };
    let cases = [
        (3, vec![StoreOp::Remove { log: LOG }]),
        (0, vec![StoreOp::Remove { log: LOG }]),
        (3, vec![restart()]),
        (0, vec![restart()]),
        (0, vec![append(0, 100)]),
        (3, vec![StoreOp::BeginCopy { log: LOG }, StoreOp::FinishCopy { log: LOG }]),
    ];

    for (case, (batches, ops)) in cases.into_iter().enumerate() {
        let disk = SimDisk::new(1);
        let mut store = filled(&disk, batches);
        put(&disk, &segment(20), b"put back");

        assert!(run(&mut store, ops).failed.is_empty());
        run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
        drop(open(&disk));

        assert_eq!(stray_bytes(&disk), [b"put back"], "case {case}");
    }
}

/// Returns each way in which a running broker removes all segments of a log.
fn removals() -> [Vec<StoreOp>; 3] {
    [
        vec![StoreOp::Remove { log: LOG }],
        vec![StoreOp::Restart { log: LOG, at: Offset(50), epoch: None }],
        vec![StoreOp::BeginCopy { log: LOG }, StoreOp::FinishCopy { log: LOG }],
    ]
}

#[test]
fn segment_is_kept_without_room_for_its_new_name() {
    for (case, ops) in removals().into_iter().enumerate() {
        let disk = SimDisk::new(1);
        let mut store = filled(&disk, 3);
        put(&disk, &segment(20), b"put back");
        disk.refuse_names(".stray");

        run(&mut store, ops);
        run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
        drop(open(&disk));

        assert!(is_anywhere(&disk, b"put back"), "case {case}");
    }
}

#[test]
fn segment_that_was_moved_to_an_offline_log_is_kept() {
    for (case, ops) in removals().into_iter().enumerate() {
        let disk = stopped(1);
        disk.remove(&segment(3)).expect("the segment");
        move_in(&disk, &segment(4), b"put back");

        let (mut store, found) = open(&disk);
        assert!(found.logs[0].damage.is_some());

        run(&mut store, ops);
        run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
        drop(open(&disk));

        assert!(is_anywhere(&disk, b"put back"), "case {case}");
    }
}

#[test]
fn start_that_finishes_a_restart_keeps_a_segment_that_was_moved_in() {
    for changes in 0..40 {
        let disk = stopped(changes);
        let (mut store, _) = open(&disk);
        let restart = StoreOp::Restart { log: LOG, at: Offset(50), epoch: None };

        disk.crash_after(changes);
        drop(store.run(&mut vec![(WriteSequence(1), restart)]));
        drop(store);
        disk.calm();
        disk.lose_power();

        move_in(&disk, &segment(4), b"put back");
        drop(open(&disk));
        assert_eq!(stray_bytes(&disk), [b"put back"], "after {changes} changes");
    }
}

#[test]
fn segment_that_was_moved_into_an_unfinished_copy_is_kept_and_listed() {
    for is_restarted in [false, true] {
        let disk = SimDisk::new(1);
        let mut store = filled(&disk, 3);
        run(&mut store, vec![StoreOp::BeginCopy { log: LOG }, append(0, 50)]);
        move_in(&disk, &segment(20), b"put back");

        if !is_restarted {
            run(&mut store, vec![StoreOp::AbandonCopy { log: LOG }]);
        }
        let (_, found) = open(&disk);

        assert!(is_anywhere(&disk, b"put back"), "restarted: {is_restarted}");
        assert_eq!(found.set_aside.into_values().flatten().count(), 1);
        assert_eq!(found.logs[0].end, Offset(3));
    }
}

#[test]
fn start_notices_another_segment_of_the_same_name_and_length() {
    let bytes = |base: i64, later_by: [i64; 3]| -> Vec<u8> {
        let times = (base..).zip(later_by).map(|(at, later)| (at, at + later));
        times.flat_map(|(at, time)| batch(at, &[time], 100).to_bytes()).collect()
    };
    let cases = [(3, [0, 0, 0], false), (3, [1, 0, 0], true), (6, [0, 0, 1], true)];
    let (dir, _) = FIRST.split_once('/').expect("a directory");

    for (base, later_by, is_other) in cases {
        for moved in [&segment(base), dir] {
            let disk = stopped(1);
            put(&disk, &segment(base), &bytes(base, later_by));
            disk.mark_moved(moved, Timestamp(i64::MAX));

            for start in ["first", "second"] {
                let (mut store, mut found) = open(&disk);
                let damage = found.logs.remove(0).damage;
                assert_eq!(damage.is_some(), is_other, "{start} start, {moved}, {later_by:?}");

                // The move is older than the next recovery point.
                disk.mark_moved(moved, Timestamp(i64::MIN));
                run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
            }
        }
    }
}

#[test]
fn segment_that_was_moved_over_one_of_a_running_broker_is_kept() {
    for (case, ops) in removals().into_iter().enumerate() {
        for (time, is_other) in [(3, false), (4, true)] {
            let disk = stopped(1);
            let (mut store, _) = open(&disk);
            let bytes = batch(3, &[time], 100).to_bytes();
            move_in(&disk, &segment(3), &bytes);

            run(&mut store, ops.clone());
            run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
            drop(open(&disk));

            assert_eq!(is_anywhere(&disk, &bytes), is_other, "case {case}");
        }
    }
}

#[test]
fn restart_of_the_metadata_log_waits_for_room_to_keep_a_segment() {
    let log = LogId::METADATA;
    let append = |at| StoreOp::Append { log, batches: vec![batch(at, &[at], 100)], roll: false };

    for is_restarted in [false, true] {
        let disk = SimDisk::new(1);
        let (mut store, _) = open(&disk);
        run(&mut store, vec![create(log), append(0)]);

        let first = disk.paths().into_keys().find(|path| path.ends_with("00.log"));
        let stray = first.expect("the segment").replace("00.log", "20.log");
        put(&disk, &stray, b"put back");
        disk.mark_moved(&stray, Timestamp(i64::MIN));
        disk.refuse_names(".stray");

        let stored = run(&mut store, vec![StoreOp::Restart { log, at: Offset(50), epoch: None }]);
        assert!(matches!(&stored.failed[..], [failure] if failure.full), "{:?}", stored.failed);

        if is_restarted {
            drop(store);
            drop(open(&disk));
            store = open(&disk).0;
        }
        disk.refuse_names(".none");
        let again = StoreOp::Truncate { log, to: Offset(50) };

        assert!(run(&mut store, vec![again, append(50)]).failed.is_empty());
        assert_eq!(stray_bytes(&disk), [b"put back"], "restarted: {is_restarted}");
    }
}
