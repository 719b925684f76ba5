//! Consumers get no batches without records, and no headers of markers. Replicas get both.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::control::{Ends, Marker, Outcome};
use quipu_protocol::record::filter::{Filtered, Unpacked};

use super::*;

fn empty(at: i64) -> Batch {
    Batch::filler(Offset(at), Offset(at + 1), LeaderEpoch(0))
}

/// Returns a batch with three offsets, of which only the first has a record.
fn thinned(at: i64) -> Batch {
    let whole = Unpacked::open(&batch(at, &[1, 2, 3], 10)).expect("readable");
    match whole.retain(None, |record| record.offset_delta == 0) {
        Ok(Filtered::Other(part)) => part,
        other => panic!("{other:?}"),
    }
}

/// Returns a log with a segment for each group of batches.
fn log_of(segments: Vec<Vec<Batch>>) -> Store<SimDisk> {
    let (mut store, _) = open(&SimDisk::new(1));
    run(&mut store, vec![create(LOG)]);

    for batches in segments {
        run(&mut store, vec![StoreOp::Append { log: LOG, batches, roll: true }]);
    }
    store
}

/// Returns the base offsets of the batches that a consumer gets.
fn sent(store: &Store<SimDisk>, range: LogRange) -> Vec<i64> {
    let bytes = store.reader().read(range).expect("readable").bytes.concat();
    quipu_sim::batch::read_all(&bytes).iter().map(|batch| batch.base).collect()
}

/// Returns a log with records at the offsets 2, 4 and 9, which ends at 10.
fn compacted() -> Store<SimDisk> {
    log_of(vec![
        vec![empty(0), empty(1), batch(2, &[1], 10), empty(3), thinned(4), empty(7)],
        vec![empty(8)],
        vec![batch(9, &[1], 10)],
    ])
}

#[test]
fn batches_without_wanted_records_are_left_out() {
    let store = compacted();

    assert_eq!(sent(&store, all(0, 10)), [2, 4, 9]);
    assert_eq!(sent(&store, all(4, 10)), [4, 9]);
    assert_eq!(sent(&store, all(5, 10)), [9]);
    assert_eq!(store.reader().batches(all(0, 10)).expect("readable").len(), 8);
}

#[test]
fn smallest_fetch_gets_the_next_record() {
    let store = compacted();

    for (from, base) in (0..).zip([2, 2, 2, 4, 4, 9, 9, 9, 9, 9]) {
        assert_eq!(sent(&store, LogRange { max_bytes: 1, ..all(from, 10) }), [base]);
    }
}

#[test]
fn empty_batch_is_sent_only_if_no_record_follows() {
    let store = compacted();
    let without_room = LogRange { max_bytes: empty(0).size(), at_least_one: false, ..all(7, 10) };

    assert_eq!(sent(&store, all(5, 9)), [8]);
    assert_eq!(sent(&store, without_room), [0; 0]);
}

#[test]
fn marker_is_sent_without_headers_and_still_aborts() {
    let marker = |ends| {
        let producer_id = ProducerId(7);
        let outcome = Outcome::Abort;
        let marker = Marker { producer_id, producer_epoch: 0, coordinator_epoch: 1, outcome, ends };
        let mut batch = marker.build(Timestamp(1));
        batch.stamp(Offset(1), LeaderEpoch(0));
        batch
    };
    let around = |marker| vec![batch(0, &[1], 10), marker, batch(2, &[1], 10)];
    let ends = Ends { first_offset: Offset(0), last_stable_offset: Offset(2) };

    let read = log_of(vec![around(marker(Some(ends)))]).reader().read(all(0, 3)).expect("readable");
    let plain: Vec<_> = around(marker(None)).iter().map(Batch::to_bytes).collect();

    assert_eq!(read.bytes.concat(), plain.concat());
    assert_eq!(read.aborted.len(), 1);
}
