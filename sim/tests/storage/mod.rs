//! The storage on simulated disks: how it handles faults, a full disk, and a power loss at any
//! point.

mod append_journal;
mod compaction;
mod compaction_history;
mod consumer_view;
mod election;
mod emptied_logs;
mod faults;
mod full;
mod gaps;
mod kept;
mod lanes;
mod log_dirs;
mod lookups;
mod many_logs;
mod migrate;
mod outdated;
mod overlapping_rounds;
mod power_loss;
mod raised_offsets;
mod removed;
mod restart;
mod salvage;
mod sealed;
mod stray_segments;
mod synced_ends;
mod transactions;
mod truncated_tails;
mod unrecorded_logs;
mod written;
mod written_rounds;

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, LogRange, Offset, TopicId, WriteSequence};
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::Timestamp;
use quipu_sim::disk::SimDisk;
use quipu_sim::rng::Rng;
use quipu_storage::disk::Disk;
use quipu_storage::ops::{Found, Lookup, Recovered, StoreOp, Stored};
use quipu_storage::{FreshIdentity, ReadError, Store, StoreOptions};

const LOG: LogId = LogId { topic: TopicId([5; 16]), partition: 3 };
const ELECTION: &str = "quorum-state";
const FIRST: &str = "orders-3-BQUFBQUFBQUFBQUFBQUFBQ/00000000000000000000.log";

fn fresh() -> FreshIdentity {
    FreshIdentity {
        cluster_id: None,
        new_cluster_id: "sim".into(),
        node_id: 1,
        directory_id: [3; 16],
    }
}

fn try_open(
    disk: &SimDisk,
    change: impl Fn(&mut StoreOptions),
) -> Result<(Store<SimDisk>, Recovered), String> {
    let mut options = StoreOptions {
        max_open_files: 8,
        // Tests damage segments, which a start would restore from the journal.
        ahead_bytes: 0,
        journal_bytes: 4000,
        ..StoreOptions::default()
    };
    change(&mut options);
    Store::open(disk.clone(), options, &fresh(), Timestamp(1000)).map_err(|e| e.to_string())
}

fn open(disk: &SimDisk) -> (Store<SimDisk>, Recovered) {
    try_open(disk, |_| {}).expect("starts")
}

/// Writes a file into the directory of a log, as an operator would.
fn put(disk: &SimDisk, path: &str, bytes: &[u8]) {
    let (dir, _) = path.split_once('/').expect("a directory");
    disk.create_dir(dir).expect("there is room");

    let file = disk.create(path).expect("there is room");
    disk.write_at(&file, 0, &[Bytes::copy_from_slice(bytes)]).expect("there is room");
    disk.sync(&[file], &["", dir]).expect("the disk works");
}

/// Moves a file into the directory of a log, later than anything that the broker has written.
fn move_in(disk: &SimDisk, path: &str, bytes: &[u8]) {
    put(disk, path, bytes);
    disk.mark_moved(path, Timestamp(i64::MAX));
}

/// Returns whether any file on the disk contains these bytes.
fn is_anywhere(disk: &SimDisk, bytes: &[u8]) -> bool {
    let mut files = disk.paths().into_keys().filter_map(|path| disk.contents(&path));
    files.any(|file| file.windows(bytes.len()).any(|window| window == bytes))
}

/// Returns the segments that a start has set aside.
fn strays(disk: &SimDisk) -> Vec<String> {
    disk.paths().into_keys().filter(|path| path.ends_with(".stray")).collect()
}

fn run(store: &mut Store<SimDisk>, ops: Vec<StoreOp>) -> Stored {
    store
        .run(&mut ops.into_iter().map(|op| (WriteSequence(1), op)).collect())
        .expect("the disk works")
}

fn create(log: LogId) -> StoreOp {
    StoreOp::Create {
        log,
        name: "orders".into(),
        index_interval_bytes: 200,
        known_at: (Offset(0), LeaderEpoch(0)),
    }
}

fn batch(at: i64, times: &[i64], bytes: usize) -> Batch {
    let mut builder = BatchBuilder::new();
    times.iter().for_each(|t| builder.push(Timestamp(*t), None, Some(&vec![b'v'; bytes])));
    let mut batch = builder.build();
    batch.stamp(Offset(at), LeaderEpoch(0));
    batch
}

fn append(at: i64, bytes: usize) -> StoreOp {
    StoreOp::Append { log: LOG, batches: vec![batch(at, &[at], bytes)], roll: false }
}

fn all(from: i64, below: i64) -> LogRange {
    LogRange {
        log: LOG,
        from: Offset(from),
        below: Offset(below),
        max_bytes: 1 << 20,
        at_least_one: true,
    }
}

/// Returns a log with so many batches of one record each.
fn filled(disk: &SimDisk, batches: i64) -> Store<SimDisk> {
    let (mut store, _) = open(disk);
    run(&mut store, vec![create(LOG)]);
    for at in 0..batches {
        run(&mut store, vec![append(at, 100)]);
    }
    store
}
