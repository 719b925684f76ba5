//! Transactions on disk: whatever happened to a log, its open and aborted transactions are those of
//! its batches.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::control::{AbortedTransaction, Ends, Marker, Outcome};
use quipu_storage::disk::Disk;

use super::*;

const ABORTED: &str = "orders-3-BQUFBQUFBQUFBQUFBQUFBQ/00000000000000000000.txnindex";

/// Returns the producers according to these batches.
pub(super) fn replay(batches: &[Batch]) -> ProducerTable {
    let mut table = ProducerTable::default();
    for batch in batches {
        let header = batch.header();
        match Marker::read(batch) {
            Some(marker) => {
                table.end_transaction(&marker, header.base_offset, header.max_timestamp)
            }
            None => table.append(header, header.max_timestamp),
        }
    }
    table
}

/// Returns a batch for the end of a log with these batches: a transactional one, or a marker.
pub(super) fn next(batches: &[Batch], end: i64, rng: &mut Rng) -> Batch {
    let id = ProducerId(20 + rng.below(3) as i64);
    let table = replay(batches);
    let open = table.transactions().open_of(id);
    if open.is_some() && rng.percent(40) || rng.percent(5) {
        let others = table.transactions().open().filter(|(other, _)| *other != id);
        let stable = others.map(|(_, began)| began.first_offset).min().unwrap_or(Offset(end + 1));
        let marker = Marker {
            producer_id: id,
            producer_epoch: 0,
            coordinator_epoch: 1,
            outcome: if rng.percent(60) { Outcome::Abort } else { Outcome::Commit },
            ends: open
                .map(|began| Ends { first_offset: began.first_offset, last_stable_offset: stable }),
        };
        return marker.build(Timestamp(rng.below(1000) as i64));
    }
    let mut builder = BatchBuilder::new().producer(id, 0, 0).transactional();
    (0..1 + rng.below(3))
        .for_each(|_| builder.push(Timestamp(rng.below(1000) as i64), None, Some(&[7; 50])));
    builder.build()
}

/// Checks the aborted transactions of a log with these batches, for ranges that end below its last
/// stable offset.
pub(super) fn check(
    store: &Store<SimDisk>,
    (log, start, end): (LogId, Offset, Offset),
    producers: &ProducerTable,
    batches: &[Bytes],
) {
    let batches: Vec<Batch> =
        batches.iter().map(|b| Batch::take(&mut b.clone()).expect("a batch")).collect();
    let markers = batches.iter().filter_map(|b| Marker::read(b)?.aborted(b.header().base_offset));
    let markers: Vec<AbortedTransaction> = markers.collect();
    let open = producers.transactions().open().map(|(_, began)| began.first_offset);
    let stable = open.min().unwrap_or(end).max(start);
    let bounds: Vec<Offset> =
        batches.iter().map(|b| b.header().base_offset.clamp(start, stable)).collect();
    for (i, from) in bounds.iter().enumerate() {
        for below in bounds[i..].iter().step_by(3).chain([&stable]) {
            let mut wanted = markers.clone();
            wanted.retain(|aborted| aborted.last_offset >= *from && aborted.first_offset < *below);
            wanted.sort_by_key(|aborted| aborted.first_offset);
            let got = store.reader().aborted(log, *from, *below).expect("readable");
            assert_eq!(got, wanted, "from {from} to {below}, stable {stable}");
        }
    }
}

/// Returns a log with several segments of transactional batches, and its batches.
fn filled_with_transactions(disk: &SimDisk, seed: u64) -> (Store<SimDisk>, Vec<Batch>) {
    let (mut store, _) = open(disk);
    run(&mut store, vec![create(LOG)]);
    let (mut rng, mut batches, mut end) = (Rng::new(seed), Vec::new(), 0);
    for n in 0..60 {
        let mut batch = next(&batches, end, &mut rng);
        batch.stamp(Offset(end), LeaderEpoch(0));
        end = batch.header().next_offset().0;
        batches.push(batch.clone());
        run(
            &mut store,
            vec![StoreOp::Append { log: LOG, batches: vec![batch], roll: n % 25 == 24 }],
        );
    }
    (store, batches)
}

fn check_all(store: &Store<SimDisk>, batches: &[Batch]) {
    let bytes: Vec<Bytes> = batches.iter().map(Batch::to_bytes).collect();
    let end = batches.last().map_or(Offset(0), |last| last.header().next_offset());
    check(store, (LOG, Offset(0), end), &replay(batches), &bytes);
}

#[test]
fn damaged_or_missing_index_of_aborted_transactions_is_rebuilt() {
    for (seed, damage) in (0..10).flat_map(|seed| [(seed, false), (seed, true)]) {
        let disk = SimDisk::new(seed);
        let (mut store, batches) = filled_with_transactions(&disk, seed);
        run(&mut store, vec![StoreOp::Checkpoint { clean: true }]);
        drop(store);
        let good = disk.contents(ABORTED).expect("written at the orderly stop");
        if damage {
            disk.flip(ABORTED, good.len() as u64 - 1, 3);
        } else {
            disk.remove(ABORTED).expect("there");
        }
        let (store, found) = open(&disk);
        assert!(found.clean);
        assert_eq!(found.logs[0].producers, replay(&batches));
        check_all(&store, &batches);
    }
}

#[test]
fn damaged_producer_id_opens_no_transaction() {
    const LAST_BYTE_OF_PRODUCER_ID: u64 = 50;

    let disk = SimDisk::new(1);
    let (mut store, _) = open(&disk);
    let transactional = |at| {
        let mut builder = BatchBuilder::new().producer(ProducerId(20), 0, at).transactional();
        builder.push(Timestamp(1), None, Some(b"v"));
        let mut batch = builder.build();
        batch.stamp(Offset(at.into()), LeaderEpoch(0));
        batch
    };

    let append =
        StoreOp::Append { log: LOG, batches: [0, 1].map(transactional).into(), roll: false };
    run(&mut store, vec![create(LOG), append, StoreOp::Checkpoint { clean: false }]);
    drop(store);
    disk.flip(FIRST, LAST_BYTE_OF_PRODUCER_ID, 0);

    let found = open(&disk).1.logs.remove(0);
    assert_eq!((found.end, found.damage), (Offset(2), None));
    assert_eq!(found.producers, replay(&[transactional(1)]));
    assert!(found.unreadable.is_some_and(|why| why.contains("(offset 0)")));
}

#[test]
fn truncation_takes_aborted_transactions_back() {
    for seed in 0..20 {
        let disk = SimDisk::new(seed);
        let (mut store, mut batches) = filled_with_transactions(&disk, seed);
        if seed % 2 == 0 {
            run(
                &mut store,
                vec![StoreOp::Tidy { logs: vec![LOG] }, StoreOp::Checkpoint { clean: false }],
            );
        }
        batches.truncate(5 + 2 * seed as usize);
        let to = batches.last().expect("some stay").header().next_offset();
        run(&mut store, vec![StoreOp::Truncate { log: LOG, to }]);
        for reopened in [false, true] {
            if reopened {
                drop(store);
                store = open(&disk).0;
            }
            assert_eq!(
                store.reader().batches(all(0, to.0)).expect("readable").len(),
                batches.len()
            );
            check_all(&store, &batches);
        }
    }
}
