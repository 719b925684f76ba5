//! Several lanes in one log directory, and the files that they share.

use quipu_storage::disk::Disk;
use quipu_storage::lanes::METADATA_DIR;
use quipu_storage::log_dirs::LogDirs;

use super::*;

const METADATA: LogId = LogId::METADATA;
const OTHER: LogId = LogId { partition: 4, ..LOG };

fn append_to(log: LogId, at: i64) -> StoreOp {
    StoreOp::Append { log, batches: vec![batch(at, &[at], 100)], roll: false }
}

/// Returns the stores of the records and of the metadata. Each log has one record below the
/// recovery point, and the metadata's synced end lies between the others.
fn two_lanes(disk: &SimDisk) -> [Store<SimDisk>; 2] {
    let (mut store, _) = open(disk);
    for log in [LOG, METADATA, OTHER] {
        run(&mut store, vec![create(log), append_to(log, 0)]);
    }
    drop(store);

    let Ok(stores) = lanes(open(disk).0, false).try_into() else { panic!("not two lanes") };
    stores
}

fn lanes(store: Store<SimDisk>, is_alone: bool) -> Vec<Store<SimDisk>> {
    let dirs = LogDirs::from(store);
    let layout = dirs.layout(is_alone);

    dirs.into_parts(layout).lanes
}

fn ends(found: &Recovered) -> [Option<i64>; 3] {
    assert!(
        found.logs.iter().all(|log| log.damage.is_none()) && found.lost_ends.is_empty(),
        "{found:?}"
    );

    [LOG, METADATA, OTHER]
        .map(|id| found.logs.iter().find(|log| log.log == id).map(|log| log.end.0))
}

#[test]
fn checkpoint_keeps_the_entries_of_the_other_lane() {
    let disk = SimDisk::new(0);
    let [mut records, mut metadata] = two_lanes(&disk);

    run(&mut metadata, vec![append_to(METADATA, 1), StoreOp::Checkpoint { clean: false }]);
    run(&mut metadata, vec![append_to(METADATA, 2)]);
    run(&mut records, vec![StoreOp::ForgetCrash, StoreOp::Checkpoint { clean: false }]);
    drop((records, metadata));
    disk.lose_power();

    let (_, found) = open(&disk);
    assert_eq!(ends(&found), [Some(1), Some(3), Some(1)]);
    assert_eq!(found.crash.and_then(|crash| crash.checkpoint), Some((LeaderEpoch(0), Offset(2))));
}

#[test]
fn stop_is_orderly_only_after_both_lanes() {
    for closed in [1, 2] {
        let disk = SimDisk::new(0);
        for mut store in two_lanes(&disk).into_iter().take(closed) {
            run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
        }

        assert_eq!(open(&disk).1.clean, closed == 2);
    }
}

#[test]
fn late_sync_of_records_does_not_restore_the_synced_end_of_the_metadata() {
    let disk = SimDisk::new(0);
    let [mut records, mut metadata] = two_lanes(&disk);

    let written = records.write(&mut vec![
        (WriteSequence(1), append_to(LOG, 1)),
        (WriteSequence(2), append_to(OTHER, 1)),
    ]);
    run(&mut metadata, vec![StoreOp::Truncate { log: METADATA, to: Offset(0) }]);
    written.expect("the disk works").sync().expect("the disk works");
    drop((records, metadata));

    assert_eq!(ends(&open(&disk).1), [Some(2), Some(0), Some(2)]);
}

#[test]
fn removals_survive_a_checkpoint_of_either_lane() {
    for lane in [0, 1] {
        let disk = SimDisk::new(0);
        let mut stores = two_lanes(&disk);

        run(&mut stores[1], vec![StoreOp::SetAside { log: METADATA }]);
        run(&mut stores[0], vec![StoreOp::Remove { log: LOG }]);
        run(&mut stores[lane], vec![StoreOp::Checkpoint { clean: false }]);
        drop(stores);
        disk.lose_power();

        assert_eq!(ends(&open(&disk).1), [None, None, Some(1)]);
    }
}

#[test]
fn journals_of_any_number_of_lanes_are_replayed_by_any_other_number() {
    let logs: Vec<LogId> = (0..12).map(|partition| LogId { partition, ..LOG }).collect();
    let disk = SimDisk::new(0);
    run(
        &mut open(&disk).0,
        logs.iter().flat_map(|log| [create(*log), append_to(*log, 0)]).collect(),
    );

    for (at, count) in (1..).zip([4, 1, 3, 2, 4, 1]) {
        let change = |options: &mut StoreOptions| {
            options.lanes = count;
            options.journal_bytes = 1 << 20;
            options.max_open_files = 64;
        };
        let (store, found) = try_open(&disk, change).expect("starts");
        assert!(found.logs.iter().all(|log| log.end == Offset(at)), "{found:?}");

        let dirs = LogDirs::from(store);
        let layout = dirs.layout(true);
        for (lane, mut store) in layout.lanes().zip(dirs.into_parts(layout).lanes) {
            let own = logs.iter().filter(|log| layout.of_log(METADATA_DIR, **log) == lane);
            run(&mut store, own.map(|log| append_to(*log, at)).collect());
        }

        let journals = disk.list("").expect("readable");
        let journals = journals.iter().filter(|(name, _)| name.starts_with("append-journal"));
        assert_eq!(journals.count(), count as usize);
        disk.lose_power();
    }
}
