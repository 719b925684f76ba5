//! Power loss at every operation of random histories of a log directory: what was acknowledged is
//! there, and nothing else.

use bytes::Bytes;
use quipu_protocol::ids::{
    LeaderEpoch, LogId, LogRange, Offset, ProducerId, TopicId, WriteSequence,
};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::Timestamp;
use quipu_sim::disk::SimDisk;
use quipu_sim::rng::Rng;
use quipu_storage::early_sync::EarlySync;
use quipu_storage::ops::{EpochStart, Recovered, RecoveredLog, StoreOp};
use quipu_storage::{FreshIdentity, Store, StoreOptions};

use super::transactions;

const NOW: Timestamp = Timestamp(1_000_000);

/// The expected state of a log.
#[derive(Clone, Debug, Default)]
struct Model {
    /// How often the log was restarted, and at which offset it was restarted last.
    begun: u32,
    base: i64,
    /// The leader epoch of the records before `base`, if the restart named it.
    base_epoch: Option<i32>,
    start: i64,
    /// The offset for which the producer state was last stored.
    kept: i64,
    /// True if the log was truncated below `kept`, which a broker never does to committed records.
    /// A trim may then have removed records from which an earlier producer state would be rebuilt.
    cut_below: bool,
    batches: Vec<Batch>,
    epoch: i32,
    sequence: i32,
    /// Whether the log copies one that is compacted, so that offsets are missing between some
    /// batches.
    gaps: bool,
    /// Whether some producers write in transactions.
    transactional: bool,
}

impl Model {
    fn end(&self) -> i64 {
        self.batches.last().map_or(self.base, |b| b.header().next_offset().0)
    }

    /// Restarts the log at some offset: nothing that was in it counts any more.
    fn restart(&mut self, rng: &mut Rng) -> (Offset, Option<LeaderEpoch>) {
        let places: Vec<i64> = self.batches.iter().map(|b| b.header().base_offset.0).collect();
        let at = match rng.below(4) {
            // The start of an earlier batch, which is often the start of a segment.
            0 | 1 if !places.is_empty() => places[rng.below(places.len() as u64) as usize],
            2 => self.end(),
            _ => rng.below(self.end() as u64 + 20) as i64,
        };
        let epoch = rng.percent(50).then_some(self.epoch);
        self.epoch += rng.below(2) as i32;
        *self = Model {
            begun: self.begun + 1,
            base: at,
            base_epoch: epoch,
            start: at,
            kept: at,
            epoch: self.epoch,
            sequence: self.sequence,
            gaps: self.gaps,
            transactional: self.transactional,
            ..Model::default()
        };
        (Offset(at), epoch.map(LeaderEpoch))
    }

    fn producers(&self) -> ProducerTable {
        transactions::replay(&self.batches)
    }

    fn epochs(&self, start: i64) -> Vec<EpochStart> {
        let before =
            self.base_epoch.map(|e| EpochStart { epoch: LeaderEpoch(e), start: Offset(self.base) });
        let mut out: Vec<EpochStart> = before.into_iter().collect();
        for h in self.batches.iter().map(|b| *b.header()) {
            if out.last().is_none_or(|e| e.epoch < h.leader_epoch) {
                out.push(EpochStart { epoch: h.leader_epoch, start: h.base_offset });
            }
        }
        let below = out.iter().filter(|e| e.start.0 <= start).count();
        out.drain(..below.saturating_sub(1));
        if below > 0 {
            out[0].start = Offset(start);
        }
        out
    }

    fn batch(&mut self, rng: &mut Rng) -> Batch {
        if self.transactional && rng.percent(70) {
            let mut batch = transactions::next(&self.batches, self.end(), rng);
            batch.stamp(Offset(self.end()), LeaderEpoch(self.epoch));
            self.batches.push(batch.clone());
            return batch;
        }
        let mut builder = BatchBuilder::new();
        let records = 1 + rng.below(3) as i32;
        if rng.percent(50) {
            builder = builder.producer(ProducerId(7), 0, self.sequence);
            self.sequence += records;
        }
        for _ in 0..records {
            let value = vec![rng.bits() as u8; rng.below(900) as usize];
            builder.push(Timestamp(rng.below(1000) as i64), None, Some(&value));
        }
        let mut batch = builder.build();
        let same_epoch = |last: &Batch| last.header().leader_epoch.0 == self.epoch;
        let gap =
            if self.gaps && self.batches.last().is_some_and(same_epoch) { rng.below(5) } else { 0 };
        batch.stamp(Offset(self.end() + gap as i64), LeaderEpoch(self.epoch));
        self.batches.push(batch.clone());
        batch
    }
}

fn log(n: usize) -> LogId {
    LogId { topic: TopicId([n as u8 + 1; 16]), partition: 0 }
}

fn open(disk: &SimDisk, synced: bool) -> Result<(Store<SimDisk>, Recovered), String> {
    let fresh = FreshIdentity {
        cluster_id: None,
        new_cluster_id: "sim".into(),
        node_id: 1,
        directory_id: [3; 16],
    };
    let mut options =
        StoreOptions { synced, max_open_files: 3, ahead_bytes: 4096, ..StoreOptions::default() };
    (options.journal_bytes, options.journal_from_segments) = (8_000, 1);
    let opened = Store::open(disk.clone(), options, &fresh, NOW).map_err(|e| e.to_string());
    opened.inspect(|(_, found)| {
        assert!(found.lost_ends.is_empty(), "a power loss keeps synced records")
    })
}

/// Draws an operation, and applies it to the model.
fn step(model: &mut Model, n: usize, rng: &mut Rng) -> StoreOp {
    let log = log(n);
    match rng.below(20) {
        0 if model.end() > model.start => {
            let at = rng.below(model.batches.len() as u64 + 1) as usize;
            let before = at.checked_sub(1).map(|last| model.batches[last].header().next_offset().0);
            let cuts = before.unwrap_or(model.base);
            let to = cuts.max(
                model
                    .batches
                    .iter()
                    .map(|b| b.header().next_offset().0)
                    .find(|o| *o >= model.start)
                    .unwrap(),
            );
            model.batches.retain(|b| b.header().base_offset.0 < to);
            model.epoch += 1;
            model.cut_below |= to < model.kept;
            StoreOp::Truncate { log, to: Offset(to) }
        }
        1 => {
            model.start += rng.below((model.end() - model.start) as u64 + 1) as i64;
            StoreOp::Trim { log, start: Offset(model.start) }
        }
        2 | 3 => {
            (model.kept, model.cut_below) = (model.end(), false);
            StoreOp::Producers { log, at: Offset(model.end()), table: model.producers() }
        }
        4 => StoreOp::Checkpoint { clean: false },
        5 => StoreOp::Tidy { logs: vec![log] },
        k => {
            let batches = (0..1 + rng.below(3)).map(|_| model.batch(rng)).collect();
            StoreOp::Append { log, batches, roll: k < 10 && model.end() > 0 }
        }
    }
}

/// The same, for a log that is restarted now and then.
fn step_or_restart(model: &mut Model, n: usize, rng: &mut Rng) -> StoreOp {
    if !rng.percent(12) {
        return step(model, n, rng);
    }
    let (at, epoch) = model.restart(rng);
    StoreOp::Restart { log: log(n), at, epoch }
}

/// The same, for logs that are copied from compacted ones.
fn step_with_gaps(model: &mut Model, n: usize, rng: &mut Rng) -> StoreOp {
    model.gaps = true;
    step_or_restart(model, n, rng)
}

/// The same, for logs with transactions.
fn step_in_transactions(model: &mut Model, n: usize, rng: &mut Rng) -> StoreOp {
    model.transactional = true;
    step_with_gaps(model, n, rng)
}

fn create(store: &mut Store<SimDisk>, n: usize) {
    let create = StoreOp::Create {
        log: log(n),
        name: format!("t{n}"),
        index_interval_bytes: 300,
        known_at: (Offset(0), LeaderEpoch(0)),
    };
    assert!(store.run(&mut vec![(WriteSequence(1), create)]).expect("created").failed.is_empty());
}

fn contents(store: &Store<SimDisk>, found: &RecoveredLog) -> Vec<Bytes> {
    let range = LogRange {
        log: found.log,
        from: found.start,
        below: found.end,
        max_bytes: 1 << 30,
        at_least_one: true,
    };
    store.reader().batches(range).expect("readable").iter().map(Batch::to_bytes).collect()
}

/// Checks that a recovered log is in one of the states that it may be in, and returns that state.
/// `states[0]` was acknowledged, and the operations that lead to the others were under way.
fn check(store: &Store<SimDisk>, found: &RecoveredLog, states: &[Model], what: &str) -> Model {
    assert_eq!(found.damage, None, "{what}");
    let got = contents(store, found);
    transactions::check(store, (found.log, found.start, found.end), &found.producers, &got);
    for (i, state) in states.iter().enumerate() {
        // After a restart, the log has nothing of the states before it.
        let same = |s: &&Model| s.begun == state.begun;
        let first = states.iter().find(same).unwrap();
        // A truncation that was under way may be done in part.
        let least = states.iter().take(i + 2).filter(same).map(Model::end).min().unwrap();
        let kept: Vec<Bytes> = state
            .batches
            .iter()
            .filter(|b| {
                b.header().last_offset() >= found.start && b.header().next_offset() <= found.end
            })
            .map(Batch::to_bytes)
            .collect();
        let ends = state.end() == found.end.0
            || state.batches.iter().any(|b| b.header().next_offset() == found.end)
            || found.end.0 == state.base;
        let starts = (state.base..=state.start.max(first.start)).contains(&found.start.0);
        if kept == got && ends && found.end.0 >= least && starts {
            let mut now = state.clone();
            now.batches.retain(|b| b.header().next_offset() <= found.end);
            // A log that is empty may or may not remember the epoch of its last record.
            let epochs = found.epochs == now.epochs(found.start.0);
            let forgot = found.start == found.end && (found.epochs.is_empty() || state.begun == 0);
            now.cut_below = states.iter().filter(same).any(|s| s.cut_below);
            now.kept = states.iter().filter(same).map(|s| s.kept).max().unwrap();
            let unknown = found.segments[0].base.0 != state.base && now.cut_below;
            let producers = found.producers == now.producers();
            if states.iter().any(|s| s.begun > state.begun)
                && !((epochs || forgot) && (producers || unknown))
            {
                // An empty log from before a restart and one from after it may differ only in
                // these.
                continue;
            }
            assert!(
                epochs || forgot,
                "{what}: {:?}, not {:?}",
                found.epochs,
                now.epochs(found.start.0)
            );
            if !unknown {
                assert_eq!(found.producers, now.producers(), "{what}");
            }
            if state.begun > 0 && found.epochs.is_empty() {
                now.base_epoch = None;
            }
            now.start = found.start.0;
            return now;
        }
    }
    panic!(
        "{what}: found {}..{} with {} batches, no state of {:?}",
        found.start,
        found.end,
        got.len(),
        states.iter().map(|s| (s.start, s.end())).collect::<Vec<_>>()
    );
}

fn recover(disk: &SimDisk, rng: &mut Rng) -> (Store<SimDisk>, Recovered) {
    for _ in 0..3 {
        disk.lose_power();
        disk.crash_after(rng.below(12));
        match open(disk, true) {
            Ok(opened) if !disk.is_down() => {
                drop(opened);
                break;
            }
            Ok(_) => {}
            Err(e) => assert!(disk.is_down(), "refused to start: {e}"),
        }
    }
    disk.lose_power();
    let opened = open(disk, true).expect("starts");

    assert_eq!(super::strays(disk), [""; 0], "a crash leaves none");
    opened
}

/// Draws an operation for a log.
type Step = fn(&mut Model, usize, &mut Rng) -> StoreOp;

/// Runs several lives of a log directory, and returns how many rounds were acknowledged. In each
/// life, rounds of operations run until the power is lost after a random number of changes.
fn history(seed: u64, step: Step, restarts: &mut usize) -> usize {
    let mut rng = Rng::new(seed);
    let disk = SimDisk::new(seed ^ 0xd15c);
    let (mut store, _) = open(&disk, true).expect("a new directory");
    let mut models = [Model::default(), Model::default()];
    (0..2).for_each(|n| create(&mut store, n));
    let (mut answered, mut early, mut chance) = (0, None, Rng::new(seed));
    for life in 0..6 {
        disk.crash_after(rng.below(60));
        let mut states: Vec<Vec<Model>> = models.iter().map(|m| vec![m.clone()]).collect();
        loop {
            let mut round = Vec::new();
            for _ in 0..1 + rng.below(5) {
                let n = rng.below(2) as usize;
                round.push((WriteSequence(1), step(&mut models[n], n, &mut rng)));
                *restarts +=
                    usize::from(matches!(round.last(), Some((_, StoreOp::Restart { .. }))));
                states[n].push(models[n].clone());
            }
            let done = format!("{round:?}");
            match store.run(&mut round) {
                Ok(stored) => {
                    assert!(stored.failed.is_empty(), "{:?}", stored.failed);
                    answered += 1;
                    early.take_if(|_| chance.percent(50)).into_iter().for_each(EarlySync::run);
                    early = store.early_sync().or(early);
                    states = models.iter().map(|m| vec![m.clone()]).collect();
                }
                Err(why) => {
                    assert!(disk.is_down(), "{why}");
                    let again = store
                        .run(&mut vec![(WriteSequence(9), StoreOp::Checkpoint { clean: true })]);
                    assert_eq!(again, Err(why), "once dead, for ever dead");
                    let (next, found) = recover(&disk, &mut rng);
                    store = next;
                    for (n, states) in states.iter().enumerate() {
                        let what = format!("seed {seed}, life {life}, log {n}, in {done}");
                        match found.logs.iter().find(|l| l.log == log(n)) {
                            Some(found) => models[n] = check(&store, found, states, &what),
                            None => {
                                // A log has no files before its first batch. The broker creates it
                                // again.
                                assert_eq!((states[0].end(), states[0].begun), (0, 0), "{what}");
                                models[n] = Model::default();
                                create(&mut store, n);
                            }
                        }
                    }
                    break;
                }
            }
        }
    }
    answered
}

#[test]
fn acknowledged_records_survive_power_loss_during_recovery() {
    // The last two seeds once found bugs: a producer snapshot that came back, and a trim before the
    // next segment was durable.
    let answered: usize =
        (0..seeds()).chain([890, 971]).map(|seed| history(seed, step, &mut 0)).sum();
    assert!(answered > 1000, "only {answered} rounds were answered: this proves nothing");
}

/// Returns how many seeds to run. A change of the storage deserves more: STORAGE_SEEDS=3000.
fn seeds() -> u64 {
    std::env::var("STORAGE_SEEDS").map_or(100, |n| n.parse().expect("a number of seeds"))
}

#[test]
fn power_loss_leaves_the_old_or_the_restarted_log() {
    let mut restarts = 0;
    let answered: usize =
        (0..seeds()).map(|seed| history(seed, step_or_restart, &mut restarts)).sum();
    assert!(
        answered > 300 && restarts > 300,
        "{answered} rounds were answered, with {restarts} restarts"
    );
}

#[test]
fn compacted_log_keeps_its_gaps_after_power_loss() {
    let mut restarts = 0;
    // The last seed once found a bug: a gap at the start of a segment, behind one that was trimmed
    // with its leader epoch.
    let seeds = (0..seeds()).chain([237]);
    let answered: usize = seeds.map(|seed| history(seed, step_with_gaps, &mut restarts)).sum();
    assert!(answered > 300, "{answered} rounds were answered");
}

#[test]
fn transactions_are_those_of_the_log_after_power_loss() {
    let mut restarts = 0;
    let answered: usize =
        (0..seeds()).map(|seed| history(seed, step_in_transactions, &mut restarts)).sum();
    assert!(answered > 300, "{answered} rounds were answered");
}

#[test]
fn start_after_a_clean_shutdown_opens_no_segment() {
    for seed in 0..40 {
        let mut rng = Rng::new(seed);
        let disk = SimDisk::new(seed);
        let (mut store, _) = open(&disk, true).expect("a new directory");
        create(&mut store, 0);
        let mut model = Model::default();
        for _ in 0..20 {
            store
                .run(&mut vec![(WriteSequence(1), step(&mut model, 0, &mut rng))])
                .expect("stored");
        }
        let producers =
            StoreOp::Producers { log: log(0), at: Offset(model.end()), table: model.producers() };
        let stop = vec![
            (WriteSequence(2), producers),
            (WriteSequence(3), StoreOp::Checkpoint { clean: true }),
        ];
        store.run(&mut stop.clone()).expect("stopped");
        drop(store);
        disk.lose_power();
        let (store, found) = open(&disk, true).expect("starts");
        assert!(found.clean);
        check(&store, &found.logs[0], std::slice::from_ref(&model), "clean");
        assert_eq!(found.logs[0].start.0, model.start);
        drop(store);
        disk.lose_power();
        let (_, found) = open(&disk, true).expect("starts");
        assert!(!found.clean, "the flag counts once");
    }
}

#[test]
fn metadata_log_is_synced_without_synced_durability() {
    let mut lost = 0;
    for seed in 0..40 {
        let disk = SimDisk::new(seed);
        let (mut store, _) = open(&disk, false).expect("a new directory");
        let logs = [LogId::METADATA, log(0)];
        let create = |log| StoreOp::Create {
            log,
            name: "orders".into(),
            index_interval_bytes: 200,
            known_at: (Offset(0), LeaderEpoch(0)),
        };
        store
            .run(&mut logs.iter().map(|log| (WriteSequence(1), create(*log))).collect())
            .expect("stored");
        for at in 0..10 {
            let append = |log| StoreOp::Append {
                log,
                batches: vec![super::batch(at, &[at], 100)],
                roll: at == 5,
            };
            store
                .run(&mut logs.iter().map(|log| (WriteSequence(1), append(*log))).collect())
                .expect("stored");
        }
        drop(store);
        disk.lose_power();
        let (_, found) = open(&disk, false).expect("starts");
        let ends: Vec<i64> = logs
            .iter()
            .map(|id| found.logs.iter().find(|l| l.log == *id).map_or(0, |l| l.end.0))
            .collect();
        assert_eq!(ends[0], 10, "seed {seed}");
        lost += 10 - ends[1];
    }
    assert!(lost > 0, "a power cut takes records that were not synced, or this proves nothing");
}

#[test]
fn unsynced_run_is_reported_after_a_kill() {
    let disk = SimDisk::new(3);
    let lost_tail = |synced| open(&disk, synced).expect("starts").1.lost_tail;
    assert!(!lost_tail(true), "a new directory");
    assert!(!lost_tail(false), "who was killed did sync");
    assert!(lost_tail(true), "and this one did not, whatever it does now");
    disk.lose_power();
    disk.set_room(Some(disk.used()));
    assert!(
        lost_tail(true),
        "nobody may have been told of it yet, and a full disk changes nothing"
    );
    disk.set_room(None);
    let (mut store, found) = open(&disk, true).expect("starts");
    assert!(found.lost_tail);
    store.run(&mut vec![(WriteSequence(1), StoreOp::Checkpoint { clean: true })]).expect("stopped");
    drop(store);
    assert!(!lost_tail(true));
}
