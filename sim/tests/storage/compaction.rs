//! Compaction under power loss: whatever happens to a log, the newest value of each key is there,
//! and only superseded records are gone.

use std::collections::BTreeMap;

use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::{Record, Records};
use quipu_storage::compaction::cleaner::Cleaner;
use quipu_storage::compaction::progress::{CleanerError, CleanerOrder, Compaction, Progress};

use super::compaction_history::{History, committed};
use super::*;

/// Opens a directory whose appends all go through the journal.
fn open(disk: &SimDisk) -> (Store<SimDisk>, Recovered) {
    try_open(disk, |options| options.journal_from_segments = 1).expect("starts")
}

type Live = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

fn live(records: &[Record]) -> Live {
    let own = |r: &Record| {
        (r.key.as_deref().expect("a key").to_vec(), r.value.as_deref().map(<[u8]>::to_vec))
    };
    let mut all: Live = records.iter().map(own).collect();
    all.retain(|_, value| value.is_some());
    all
}

/// Checks a log against its history. Returns how many records are gone.
fn check(store: &Store<SimDisk>, history: &History, what: &str) -> usize {
    let found = store.reader().batches(all(0, history.end())).expect("readable");
    let (was, is) = (history.committed(), committed(&found, history.last_stable_offset()));
    assert_eq!(live(&is), live(&was), "{what}: the newest values");
    let by_offset = |records: &[Record]| -> BTreeMap<Offset, Record> {
        records.iter().map(|record| (record.offset, record.clone())).collect()
    };
    let (all, left) = (by_offset(&was), by_offset(&is));
    assert!(
        left.iter().all(|(at, record)| all.get(at) == Some(record)),
        "{what}: a record changed"
    );
    let newest: BTreeMap<_, _> = was.iter().map(|record| (&record.key, record.offset)).collect();
    for gone in was.iter().filter(|record| !left.contains_key(&record.offset)) {
        let superseded = newest[&gone.key] > gone.offset || gone.value.is_none();
        assert!(superseded, "{what}: the record at {} is gone", gone.offset);
    }
    let rest = |batches: &[Batch]| -> Vec<_> {
        batches
            .iter()
            .filter(|b| b.header().base_offset.0 >= history.cleanable())
            .map(Batch::to_bytes)
            .collect()
    };
    assert_eq!(rest(&found), rest(&history.batches), "{what}: records that must not be compacted");
    check_times(store, &found, history.end(), what);
    was.len() - is.len()
}

/// Checks that lookups by time find the first of the remaining records.
fn check_times(store: &Store<SimDisk>, found: &[Batch], end: i64, what: &str) {
    let records: Vec<Record> =
        found.iter().flat_map(|b| Records::read_all(b, usize::MAX).expect("readable")).collect();
    let newest = records.iter().map(|record| record.timestamp).max();
    for time in (0..=newest.map_or(0, |t| t.0)).step_by(7) {
        let wanted =
            records.iter().find(|record| record.timestamp.0 >= time).map(|record| record.offset);
        let got = store
            .reader()
            .look(LOG, Lookup::AtOrAfter(Timestamp(time)), Offset(end))
            .expect("readable");
        assert_eq!(
            got.map(|found| found.offset),
            wanted,
            "{what}: the first record from time {time} on"
        );
    }
    let wanted =
        records.iter().find(|record| Some(record.timestamp) == newest).map(|record| record.offset);
    let got = store.reader().look(LOG, Lookup::MaxTimestamp, Offset(end)).expect("readable");
    assert_eq!(got.map(|found| found.offset), wanted, "{what}: the largest timestamp");
}

/// A log directory with its cleaner, while the disk works.
struct Broker {
    store: Store<SimDisk>,
    cleaner: Cleaner<SimDisk>,
    is_cleaning: bool,
    done: usize,
}

impl Broker {
    fn new(store: Store<SimDisk>) -> Broker {
        Broker { cleaner: store.cleaner(), store, is_cleaning: false, done: 0 }
    }

    /// Runs a round of operations. Returns false if the machine has stopped.
    fn run(&mut self, ops: Vec<StoreOp>) -> bool {
        let stored =
            self.store.run(&mut ops.into_iter().map(|op| (WriteSequence(1), op)).collect());
        stored.is_ok_and(|stored| {
            assert!(stored.failed.is_empty());
            true
        })
    }

    /// Lets the cleaner continue, or begin. Returns false if the machine has stopped.
    fn clean(&mut self, history: &mut History, rng: &mut Rng) -> bool {
        let order = match self.is_cleaning {
            true => CleanerOrder::Continue,
            false if history.cleanable() > history.compacted_to => {
                CleanerOrder::Begin(Box::new(history.order(rng)))
            }
            false => return true,
        };
        self.is_cleaning = true;
        match self.cleaner.run(order) {
            Ok(Progress::More { .. }) => true,
            Ok(Progress::Cleaned { segment, .. }) => {
                self.run(vec![StoreOp::Replace { log: LOG, with: segment }])
            }
            Ok(Progress::Done(summary)) => {
                (self.is_cleaning, self.done) = (false, self.done + 1);
                let kept = self.run(vec![
                    StoreOp::Compacted { log: LOG, to: summary.to },
                    StoreOp::Checkpoint { clean: false },
                ]);
                if kept {
                    history.compacted_to = summary.to.0;
                }
                kept
            }
            Err(CleanerError::Dead(_)) => false,
            Err(other) => panic!("{other:?}"),
        }
    }
}

impl Broker {
    /// Compacts the log. Returns how many segments each new one replaces.
    fn merge(&mut self, history: &History) -> Vec<usize> {
        let order = Compaction {
            segment_bytes: 1 << 20,
            keys_bytes: 1 << 20,
            ..history.order(&mut Rng::new(1))
        };
        let (mut order, mut merged) = (CleanerOrder::Begin(Box::new(order)), Vec::new());
        loop {
            match self.cleaner.run(order).expect("the disk works") {
                Progress::More { .. } => {}
                Progress::Cleaned { segment, .. } => {
                    merged.push(segment.replaces.len());
                    assert!(self.run(vec![StoreOp::Replace { log: LOG, with: segment }]));
                }
                Progress::Done(_) => return merged,
            }
            order = CleanerOrder::Continue;
        }
    }
}

/// Runs several lives of a log directory. Returns how many compactions were finished, and how many
/// records are gone.
fn lives(seed: u64) -> (usize, usize) {
    let mut rng = Rng::new(seed);
    let disk = SimDisk::new(seed ^ 0xc1ea);
    let mut history = History { now: 100, ..History::default() };
    let mut broker = Broker::new(open(&disk).0);
    assert!(broker.run(vec![create(LOG)]));
    let (mut done, mut gone) = (0, 0);
    for life in 0..5 {
        disk.crash_after(20 + rng.below(150));
        let acknowledged = loop {
            let before = history.clone();
            let alive = match rng.below(10) {
                0..4 => {
                    let op = history.next(&mut rng);
                    broker.run(vec![op])
                }
                4 => broker.run(vec![StoreOp::Tidy { logs: vec![LOG] }]),
                5 if rng.percent(30) => broker.run(vec![StoreOp::Checkpoint { clean: false }]),
                _ => broker.clean(&mut history, &mut rng),
            };
            if !alive || disk.is_down() {
                break before;
            }
            if rng.percent(5) {
                check(&broker.store, &history, &format!("seed {seed}, life {life}"));
            }
        };
        done += broker.done;
        drop(broker);
        let (store, found) = restarted(&disk, &mut rng);
        if found.logs[0].end.0 != history.end() {
            history = History { now: history.now, ..acknowledged };
        }
        let what = format!("seed {seed}, after life {life}");
        assert_eq!((found.logs[0].end.0, &found.logs[0].damage), (history.end(), &None), "{what}");
        check_producers(&found.logs[0].producers, &history, &what);
        history.compacted_to = found.logs[0].compacted_to.0;
        broker = Broker::new(store);
        gone = check(&broker.store, &history, &what);
    }
    (done, gone)
}

/// Opens the directory after a power loss, sometimes after more power losses during the recovery.
fn restarted(disk: &SimDisk, rng: &mut Rng) -> (Store<SimDisk>, Recovered) {
    // Killing the process loses nothing by itself, but a later power loss still may.
    let end = |rng: &mut Rng| if rng.percent(30) { disk.restart() } else { disk.lose_power() };
    end(rng);
    while rng.percent(50) {
        disk.crash_after(rng.below(15));
        let opened = try_open(disk, |options| options.journal_from_segments = 1);
        assert!(opened.is_ok() || disk.is_down(), "{:?}", opened.err());
        drop(opened);
        end(rng);
    }
    let opened = open(disk);

    assert_eq!(super::strays(disk), [""; 0], "a crash leaves none");
    opened
}

/// Checks that the log still has what its producers are known by.
fn check_producers(found: &ProducerTable, history: &History, what: &str) {
    let batches = |table: &ProducerTable| -> Vec<_> {
        let all = table.batches().map(|(id, batches)| {
            let newest: Vec<_> = batches
                .rev()
                .take(5)
                .map(|b| (b.epoch, b.first_sequence, b.last_sequence, b.last_offset))
                .collect();
            (id, newest)
        });
        all.collect()
    };
    let wanted = &history.producers;
    assert_eq!(batches(found), batches(wanted), "{what}: the producers");
    let open = |table: &ProducerTable| -> Vec<_> {
        table.transactions().open().map(|(id, began)| (id, began.first_offset)).collect()
    };
    assert_eq!(open(found), open(wanted), "{what}: the open transactions");
}

#[test]
fn newest_value_of_each_key_survives_compaction_and_power_loss() {
    let seeds =
        std::env::var("STORAGE_SEEDS").map_or(60, |n| n.parse().expect("a number of seeds"));
    let (mut done, mut gone) = (0, 0);
    for seed in 0..seeds {
        let (compactions, records) = lives(seed);
        (done, gone) = (done + compactions, gone + records);
    }
    assert!(
        done > 100 && gone > 1000,
        "{done} compactions, {gone} records are gone: this proves nothing"
    );
}

/// Returns a log of segments with one large record each, and the order to merge them.
fn large_log(disk: &SimDisk) -> (Broker, Compaction) {
    let mut broker = Broker::new(open(disk).0);
    assert!(broker.run(vec![create(LOG)]));

    let mut history = History::default();
    for key in 0..5_i64 {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(key), Some(&key.to_be_bytes()), Some(&vec![0; 600_000]));
        let mut batch = builder.build();
        batch.stamp(Offset(key), LeaderEpoch(0));
        history.rolls.push(key);
        assert!(broker.run(vec![StoreOp::Append {
            log: LOG,
            batches: vec![batch.clone()],
            roll: key > 0
        }]));
        history.batches.push(batch);
    }

    let order = history.order(&mut Rng::new(1));
    (
        broker,
        Compaction { segment_bytes: 1 << 30, keys_bytes: 1 << 20, reserve_bytes: 8 << 20, ..order },
    )
}

/// Runs the cleaner until it has a segment or gives up. `between` is called after each step.
fn first_segment(
    broker: &mut Broker,
    order: Compaction,
    between: impl Fn(),
) -> Result<(), CleanerError> {
    let mut order = CleanerOrder::Begin(Box::new(order));
    while matches!(broker.cleaner.run(order)?, Progress::More { .. }) {
        between();
        order = CleanerOrder::Continue;
    }
    Ok(())
}

#[test]
fn cleaner_leaves_the_reserve_to_producers() {
    // The new segment has 2.4 MB, and the reserve is 8 MiB.
    for (free_mib, fits) in [(12, true), (10, false), (7, true), (4, false)] {
        let disk = SimDisk::new(1);
        let (mut broker, order) = large_log(&disk);
        let used = disk.used();
        disk.set_room(Some(used + (free_mib << 20)));

        let result = first_segment(&mut broker, order, || {});
        assert_eq!(result.is_ok(), fits, "{free_mib} MiB are free: {result:?}");
        assert_eq!(disk.used() > used, fits, "a segment that does not fit takes no space");
    }
}

#[test]
fn cleaner_gives_its_space_back_when_producers_need_it() {
    let disk = SimDisk::new(1);
    let (mut broker, order) = large_log(&disk);
    let used = disk.used();
    disk.set_room(Some(used + (20 << 20)));

    let fill_the_disk = || {
        if disk.used() > used {
            disk.set_room(Some(disk.used() + order.reserve_bytes));
        }
    };
    let result = first_segment(&mut broker, order.clone(), fill_the_disk);
    assert!(
        matches!(&result, Err(CleanerError::Failed(why)) if why.contains("no room")),
        "{result:?}"
    );
    assert_eq!(disk.used(), used);
}

#[test]
fn small_segments_are_merged_although_all_records_stay() {
    let disk = SimDisk::new(1);
    let mut broker = Broker::new(open(&disk).0);
    assert!(broker.run(vec![create(LOG)]));
    let mut history = History::default();
    for key in 0..10_i64 {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(key), Some(&key.to_be_bytes()), Some(b"value"));
        let mut batch = builder.build();
        batch.stamp(Offset(key), LeaderEpoch(0));
        history.rolls.push(key);
        history.batches.push(batch.clone());
        assert!(broker.run(vec![StoreOp::Append {
            log: LOG,
            batches: vec![batch],
            roll: key > 0
        }]));
    }
    assert_eq!(broker.merge(&history), [9], "all but the active segment");
    assert_eq!(broker.merge(&history), [0; 0], "one segment stays as it is");
    assert_eq!(check(&broker.store, &history, "after merging"), 0);
}

#[test]
fn start_that_finishes_a_compaction_keeps_a_segment_that_was_moved_in() {
    for changes in 0..40 {
        let mut rng = Rng::new(1);
        let disk = SimDisk::new(changes);
        let mut history = History { now: 100, ..History::default() };
        let mut broker = Broker::new(open(&disk).0);

        assert!(broker.run(vec![create(LOG)]));
        for _ in 0..40 {
            assert!(broker.run(vec![history.next(&mut rng)]));
        }
        assert!(broker.run(vec![StoreOp::Checkpoint { clean: false }]));
        assert!(broker.merge(&history)[0] > 1);

        disk.crash_after(changes);
        broker.run(vec![StoreOp::Checkpoint { clean: false }]);
        drop(broker);
        disk.calm();
        disk.lose_power();

        let inside = (1..).find(|base| !history.rolls.contains(base)).expect("a free offset");
        move_in(&disk, &super::salvage::segment(inside), b"put back");

        drop(open(&disk));
        assert_eq!(strays(&disk).len(), 1, "after {changes} changes");
    }
}
