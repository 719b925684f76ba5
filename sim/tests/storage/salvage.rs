//! Damage below the recovery point: a restart remembers it, and `--salvage` truncates the log
//! there.

use quipu_storage::disk::Disk;
use quipu_storage::ops::TailKind;

use super::*;

fn batch_bytes() -> u64 {
    batch(0, &[0], 100).size() as u64
}

pub(super) fn segment(base: i64) -> String {
    FIRST.replace("00000000000000000000", &format!("{base:020}"))
}

/// Returns the disk of a stopped broker. Its log has three segments of three batches, and starts at
/// offset 1.
pub(super) fn stopped(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    let mut store = filled(&disk, 0);

    for at in 0..9 {
        let batches = vec![batch(at, &[at], 100)];
        run(&mut store, vec![StoreOp::Append { log: LOG, batches, roll: at % 3 == 0 }]);
    }
    run(
        &mut store,
        vec![StoreOp::Trim { log: LOG, start: Offset(1) }, StoreOp::Checkpoint { clean: true }],
    );
    disk
}

pub(super) fn salvage(disk: &SimDisk, name: &str) -> Result<(Store<SimDisk>, Recovered), String> {
    try_open(disk, |options| options.salvage = vec![name.to_string()])
}

/// Salvages the log, checks that it takes appends and opens again, and returns the offsets that it
/// has kept.
fn salvaged_offsets(disk: &SimDisk) -> std::ops::Range<i64> {
    let (mut store, found) = salvage(disk, "orders-3").expect("starts");
    let kept = found.logs[0].start.0..found.logs[0].end.0;
    assert!(found.crash.is_some());
    assert_eq!(found.lost_ends.get(&LOG).map(|synced| synced.end.0), (kept.end < 9).then_some(9));

    run(&mut store, vec![append(kept.end, 100), StoreOp::Checkpoint { clean: true }]);
    let batches =
        open(disk).0.reader().batches(all(kept.start, kept.end + 1)).expect("no damage is left");
    assert_eq!(batches.len(), kept.clone().count() + 1);

    kept
}

#[test]
fn log_ends_at_its_first_damage() {
    let after = |damage: &dyn Fn(&SimDisk)| {
        let disk = stopped(1);
        damage(&disk);
        salvaged_offsets(&disk)
    };

    assert_eq!(after(&|_| {}), 1..9);
    assert_eq!(after(&|disk| disk.lose_from(&segment(6), batch_bytes(), false)), 1..7);
    assert_eq!(after(&|disk| disk.flip(&segment(3), batch_bytes() + 80, 0)), 1..4);
    assert_eq!(after(&|disk| disk.remove(&segment(3)).expect("the segment")), 1..3);
}

/// Returns a disk on which a rescan has found damage in the second batch of the segment at offset 3.
fn rescanned(start: i64) -> SimDisk {
    let disk = stopped(1);
    let trim = StoreOp::Trim { log: LOG, start: Offset(start) };
    run(&mut open(&disk).0, vec![trim, StoreOp::Checkpoint { clean: true }]);
    drop(open(&disk));

    disk.remove("recovery-point").expect("the file");
    disk.flip(&segment(3), batch_bytes() + 80, 0);
    let (_, found) = try_open(&disk, |options| options.rescan = true).expect("starts");
    assert!(found.logs[0].damage.is_some());

    disk.lose_power();
    disk
}

#[test]
fn log_stays_offline_after_a_rescan_until_it_is_restored() {
    for start in [1, 3] {
        let disk = rescanned(start);
        for clean in [false, true, false] {
            let (mut store, found) = open(&disk);
            assert!(found.logs[0].damage.as_ref().is_some_and(|why| why.contains(&segment(3))));
            run(&mut store, vec![StoreOp::Checkpoint { clean }]);
        }

        disk.flip(&segment(3), batch_bytes() + 80, 0);
        for _ in 0..2 {
            let (store, _) = open(&disk);
            assert_eq!(store.reader().batches(all(3, 9)).expect("no damage is left").len(), 6);
            assert!(disk.paths().keys().all(|path| !path.ends_with("needs-rescan")));
        }
    }
}

#[test]
fn log_stays_offline_after_a_rescan_if_it_loses_either_end() {
    let is_offline = |slip: &dyn Fn(&SimDisk), base| {
        let disk = rescanned(1);
        disk.flip(&segment(3), batch_bytes() + 80, 0);
        slip(&disk);

        let names_it = |why: &String| why.contains(&segment(base));
        (0..2).all(|_| open(&disk).1.logs[0].damage.as_ref().is_some_and(names_it))
    };
    let remove = |disk: &SimDisk, base| disk.remove(&segment(base)).expect("the segment");

    assert!(is_offline(&|disk| remove(disk, 0), 0));
    assert!(is_offline(&|disk| remove(disk, 6), 6));
    assert!(is_offline(&|disk| disk.lose_from(&segment(6), batch_bytes(), false), 6));
    assert!(is_offline(&|disk| [0, 3, 6].into_iter().for_each(|base| remove(disk, base)), 0));
}

#[test]
fn first_segment_is_given_up_only_by_its_offset_after_a_rescan() {
    let disk = rescanned(3);
    disk.remove(&segment(3)).expect("the segment");
    assert!(salvage(&disk, "orders-3").is_err_and(|why| why.contains("`--salvage orders-3:6`")));

    let (_, found) = salvage(&disk, "orders-3:6").expect("starts");
    assert_eq!(found.logs[0].start..found.logs[0].end, Offset(6)..Offset(9));
}

#[test]
fn restored_log_is_rescanned_until_a_recovery_point_has_room() {
    let disk = rescanned(3);
    disk.flip(&segment(3), batch_bytes() + 80, 0);

    disk.set_room(Some(disk.used()));
    for _ in 0..2 {
        let (_, found) = open(&disk);
        assert_eq!(found.logs[0].start..found.logs[0].end, Offset(3)..Offset(9));
        assert!(disk.paths().keys().any(|path| path.ends_with(".needs-rescan")));
    }
}

#[test]
fn log_is_salvaged_after_a_rescan() {
    let (_, found) = salvage(&rescanned(3), "orders-3").expect("starts");

    assert_eq!(found.logs[0].start..found.logs[0].end, Offset(3)..Offset(4));
    assert_eq!(found.logs[0].damage, None);
}

#[test]
fn first_segment_is_given_up_only_by_its_offset() {
    let disk = stopped(1);
    let is_refused = |name, text| salvage(&disk, name).is_err_and(|why| why.contains(text));

    disk.flip(&segment(0), 80, 0);
    assert!(is_refused("orders-3", "no record would remain"));

    disk.remove(&segment(0)).expect("the segment");
    assert!(is_refused("orders-3", "`--salvage orders-3:3` deletes those records"));
    assert!(is_refused("orders-3:6", "begins at offset 3"));
    assert!(open(&disk).1.logs[0].damage.is_some());

    salvage(&disk, "orders-3:3").expect("starts");
    assert_eq!(salvaged_offsets(&disk), 3..9);
}

#[test]
fn log_without_a_directory_begins_anew() {
    let disk = stopped(1);
    disk.remove_dir(FIRST.split_once('/').expect("a directory").0).expect("the directory");

    let (_, found) = salvage(&disk, "orders-3").expect("starts");
    assert_eq!((found.logs.len(), found.lost_ends[&LOG].end), (0, Offset(9)));
}

#[test]
fn log_that_was_made_anew_has_not_lost_the_records_of_the_removed_one() {
    let disk = stopped(1);
    let (mut store, _) = open(&disk);
    for op in [StoreOp::Remove { log: LOG }, create(LOG), append(0, 100)] {
        run(&mut store, vec![op]);
    }

    let (_, found) = salvage(&disk, "orders-3").expect("starts");
    assert_eq!((found.logs[0].end, found.lost_ends.get(&LOG)), (Offset(1), None));
}

#[test]
fn log_that_was_just_removed_does_not_end_the_start() {
    let disk = stopped(1);
    run(&mut open(&disk).0, vec![StoreOp::Remove { log: LOG }]);

    let (_, found) = salvage(&disk, "orders-3").expect("starts");
    assert_eq!((found.logs.len(), found.lost_ends.get(&LOG)), (0, None));
}

#[test]
fn log_without_segments_keeps_its_truncated_records() {
    let disk = stopped(1);
    disk.flip(&segment(0), 2 * batch_bytes() + 80, 0);
    let tail =
        salvage(&disk, "orders-3").expect("starts").1.logs.remove(0).truncated.expect("a tail");
    disk.remove(&segment(0)).expect("the segment");

    assert!(salvage(&disk, "orders-3").is_err_and(|why| why.contains("truncated records")));
    assert!(disk.contents(&tail.file.expect("there is room")).is_some());
}

#[test]
fn later_records_stay_in_a_file_whenever_the_power_fails() {
    for seed in 0..200 {
        let disk = stopped(seed);
        disk.lose_from(&segment(3), batch_bytes() + 10, false);
        let later = disk.contents(&segment(6)).expect("the segment");

        disk.crash_after(seed % 50);
        drop(salvage(&disk, "orders-3"));
        disk.calm();
        disk.lose_power();

        let tail =
            salvage(&disk, "orders-3").expect("starts").1.logs.remove(0).truncated.expect("a tail");
        let kept = disk.contents(&tail.file.expect("there is room")).expect("the file");
        assert!(tail.kind == TailKind::Damaged && kept.ends_with(&later), "seed {seed}");
        assert_eq!(salvaged_offsets(&disk), 1..4, "seed {seed}");
    }
}

#[test]
fn wrong_name_and_full_disk_are_refused() {
    let disk = stopped(1);
    disk.flip(&segment(3), 80, 0);
    let segments = || [0, 3, 6].map(|base| disk.contents(&segment(base)));
    let before = segments();

    for name in ["orders", "orders-4", "order-3", "orders-3:x", "__cluster_metadata-0", ""] {
        assert!(salvage(&disk, name).is_err_and(|why| why.contains("TOPIC-PARTITION")), "{name}");
    }
    disk.set_room(Some(disk.used() + batch_bytes()));
    assert!(salvage(&disk, "orders-3").is_err_and(|why| why.contains("no room")));
    assert_eq!(segments(), before);
}

#[test]
fn damage_that_a_read_has_met_is_known_until_it_is_repaired() {
    let disk = stopped(1);
    let flip = || disk.flip(&segment(3), batch_bytes() + 80, 0);
    flip();

    let (mut store, found) = open(&disk);
    assert!(found.unreadable.is_empty() && store.reader().batches(all(4, 9)).is_err());
    run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);

    for _ in 0..2 {
        assert!(open(&disk).1.unreadable[&LOG].contains("offset 4"));
    }
    flip();
    assert!(open(&disk).1.unreadable.is_empty());
}

#[test]
fn read_error_at_known_damage_does_not_end_the_start() {
    let starts_despite_it = |seed| {
        let disk = stopped(seed);
        disk.flip(&segment(3), batch_bytes() + 80, 0);
        let (mut store, _) = open(&disk);
        assert!(store.reader().batches(all(4, 9)).is_err());
        run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);

        // In some seeds, only the read of the damaged batch fails.
        disk.fail_reads(8);
        try_open(&disk, |_| {})
            .is_ok_and(|(_, found)| found.unreadable[&LOG].contains("the disk failed"))
    };

    assert!((0..200).any(starts_despite_it));
}
