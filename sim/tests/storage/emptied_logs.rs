//! A log whose records are all deleted keeps none of them in any file.

use quipu_protocol::producer_state::ProducerTable;

use super::*;

const RECORDS: i64 = 5;
const CHECKPOINT: StoreOp = StoreOp::Checkpoint { clean: false };

/// Returns a store whose appends have passed the journal. The last is in the leader epoch 7.
fn written(disk: &SimDisk) -> Store<SimDisk> {
    let (mut store, _) = try_open(disk, |options| options.ahead_bytes = 1024).expect("starts");
    run(&mut store, vec![create(LOG), append(0, 100), CHECKPOINT]);

    for at in 1..RECORDS {
        let mut batch = batch(at, &[at], 100);
        batch.stamp(Offset(at), LeaderEpoch(7));
        run(&mut store, vec![StoreOp::Append { log: LOG, batches: vec![batch], roll: false }]);
    }
    store
}

fn delete_all() -> Vec<StoreOp> {
    let end = Offset(RECORDS);

    vec![
        StoreOp::Producers { log: LOG, at: end, table: ProducerTable::default() },
        StoreOp::Trim { log: LOG, start: end },
    ]
}

fn has_records(disk: &SimDisk) -> bool {
    is_anywhere(disk, &[b'v'; 100])
}

#[test]
fn checkpoint_removes_the_records_from_the_last_segment_and_the_journal() {
    let disk = SimDisk::new(1);
    let mut store = written(&disk);
    assert!(disk.paths().keys().any(|path| path.starts_with("append-journal")));

    run(&mut store, delete_all());
    run(&mut store, vec![CHECKPOINT]);
    assert!(!has_records(&disk), "{:?}", disk.paths());

    let mut next = batch(RECORDS, &[1], 10);
    next.stamp(Offset(RECORDS), LeaderEpoch(7));
    run(&mut store, vec![StoreOp::Append { log: LOG, batches: vec![next], roll: true }]);
    drop(store);
    disk.lose_power();

    let (store, found) = open(&disk);
    assert_eq!((found.logs[0].start.0, found.logs[0].end.0), (RECORDS, RECORDS + 1));
    assert_eq!(store.reader().batches(all(RECORDS, RECORDS + 1)).expect("readable").len(), 1);
}

#[test]
fn next_run_frees_a_log_that_was_emptied_just_before_the_stop() {
    let disk = SimDisk::new(2);
    let mut store = written(&disk);
    run(&mut store, [delete_all(), vec![StoreOp::Checkpoint { clean: true }]].concat());
    drop(store);

    let (mut store, _) = open(&disk);
    run(&mut store, [delete_all(), vec![CHECKPOINT]].concat());
    assert!(!has_records(&disk), "{:?}", disk.paths());
}

#[test]
fn power_loss_at_any_point_keeps_the_end_and_its_epoch() {
    for (seed, operations) in (0..4).flat_map(|seed| (0..60).map(move |count| (seed, count))) {
        let disk = SimDisk::new(seed);
        let mut store = written(&disk);

        disk.crash_after(operations);
        let ops = [delete_all(), vec![CHECKPOINT]].concat();
        let _ = store.run(&mut ops.into_iter().map(|op| (WriteSequence(1), op)).collect());
        drop(store);
        disk.calm();
        disk.lose_power();

        let log = open(&disk).1.logs.remove(0);
        let epoch = log.epochs.last().map(|last| last.epoch);
        let found = (log.damage, log.truncated, log.end.0, epoch);
        assert_eq!(found, (None, None, RECORDS, Some(LeaderEpoch(7))), "{seed}, {operations}");
    }
}
