//! S15: the producer state of a partition matches its log: it has the last five batches of each
//! producer, and the producer epoch.

use std::collections::{BTreeMap, BTreeSet};

use quipu_log::log::Log;
use quipu_protocol::ids::LogId;
use quipu_protocol::producer_state::PastBatch;
use quipu_step::interface::Effect;
use quipu_storage::ops::{Recovered, StoreOp};

use crate::batch::Written;
use crate::claims::{Claim, Verdict};
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;
use crate::rng::Rng;
use crate::scene::Scene;

/// The number of batches that a client may have in flight, and that a partition remembers for each
/// producer.
const REMEMBERED: usize = 5;
/// All logs are checked in one of so many steps.
const EVERY: u64 = 64;

/// The claim.
pub struct ProducerStateMatchesLog {
    /// Decides when to check. The claim has its own random numbers, so that checking changes
    /// nothing in the run.
    rng: Rng,
    /// Logs that were checked since their process started.
    seen: Vec<BTreeSet<LogId>>,
    /// How long a producer must be silent before it may be forgotten, in milliseconds of the wall
    /// clock.
    silent_ms: i64,
    /// By broker: when it appended each batch since its process started, by its own wall clock.
    heard: Vec<Heard>,
    /// The same for earlier runs of the process. For a batch that it finds on disk, a process knows
    /// only the batch's timestamp. The run before it, however, forgot producers by the time at
    /// which it had appended their batches.
    heard_before: Vec<Heard>,
    /// By broker: the latest time that its wall clock has shown.
    latest: Vec<i64>,
}

impl ProducerStateMatchesLog {
    /// Returns the claim for `servers` brokers, which may forget producers that were silent for
    /// `silent_ms`.
    pub fn new(servers: usize, silent_ms: i64) -> ProducerStateMatchesLog {
        let seen = vec![BTreeSet::new(); servers];
        let (heard, latest) = (vec![BTreeMap::new(); servers], vec![i64::MIN; servers]);
        let heard_before = heard.clone();
        ProducerStateMatchesLog { rng: Rng::new(15), seen, silent_ms, heard, heard_before, latest }
    }
}

/// When batches were appended, by log and offset, in milliseconds.
type Heard = BTreeMap<(LogId, i64), i64>;

/// A batch of a producer: epoch, sequence of its first record, offsets of the first and after the
/// last one.
type Past = (i16, i32, i64, i64);

impl Claim for ProducerStateMatchesLog {
    fn id(&self) -> &'static str {
        "S15"
    }

    fn says(&self) -> &'static str {
        "the producer state matches the log"
    }

    fn started(
        &mut self,
        server: usize,
        _: &BrokerModel,
        _: &SimDisk,
        _: &Recovered,
        _: bool,
    ) -> Verdict {
        self.seen[server].clear();
        let heard = std::mem::take(&mut self.heard[server]);
        self.heard_before[server].extend(heard);
        Ok(())
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        if let Effect::Store { op: StoreOp::Append { log, batches, .. }, .. } = effect {
            for header in batches.iter().map(|b| b.header()).filter(|h| h.has_producer()) {
                self.heard[scene.server].insert((*log, header.base_offset.0), scene.now.wall.0);
            }
        }
        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, model: &BrokerModel) -> Verdict {
        let latest = &mut self.latest[scene.server];
        *latest = scene.now.wall.0.max(*latest);
        let silent_since = *latest - self.silent_ms;
        let (heard, before) = (&self.heard[scene.server], &self.heard_before[scene.server]);
        let all = self.rng.below(EVERY) == 0;
        let seen = &mut self.seen[scene.server];
        if scene.damaged || !all && seen.len() == model.logs.len() {
            return Ok(());
        }
        for (log, topic, offline) in scene.logs() {
            // The model has not seen the last appends of such a log yet.
            if scene.broker.is_paused(log.id()) {
                continue;
            }

            let fresh = seen.insert(log.id());
            if offline || scene.is_damaged(model, log.id()) || !(fresh || all) {
                continue;
            }
            let Some(known) = model.logs.get(&log.id()).filter(|known| !known.rewound) else {
                continue;
            };
            let found = |b: &Written| {
                before.get(&(log.id(), b.base)).map_or(i64::MAX, |at| *at).min(b.max_timestamp)
            };
            let at =
                |b: &Written| heard.get(&(log.id(), b.base)).copied().unwrap_or_else(|| found(b));
            let silent = |b: &Written| at(b) < silent_since;
            same(&told(log), &known.batches, known.compacted, silent)
                .map_err(|why| format!("{topic}-{}: {why}", log.id().partition))?;
        }
        Ok(())
    }
}

fn told(log: &Log) -> BTreeMap<i64, Vec<Past>> {
    let past = |b: &PastBatch| (b.epoch, b.first_sequence, b.base_offset.0, b.last_offset.0 + 1);
    log.producers().batches().map(|(id, batches)| (id.0, batches.map(past).collect())).collect()
}

/// Checks that the newest batches in the state of each producer are those of the log. The state may
/// still have batches that retention has removed. A producer that was `silent` since a batch may be
/// forgotten, with all its batches up to that one. Below `compacted`, the log has only the newest
/// batches of each producer.
fn same(
    told: &BTreeMap<i64, Vec<Past>>,
    log: &[Written],
    compacted: i64,
    silent: impl Fn(&Written) -> bool,
) -> Verdict {
    let mut fold: BTreeMap<i64, Vec<&Written>> = BTreeMap::new();
    for batch in log.iter().filter(|b| b.producer >= 0 && !b.is_marker) {
        fold.entry(batch.producer).or_default().push(batch);
    }
    let past = |b: &&Written| (b.producer_epoch, b.sequence, b.base, b.next);
    let begins = log.first().map_or(i64::MAX, |b| b.base.max(compacted));
    for (producer, batches) in &fold {
        let newest: Vec<Past> =
            batches[batches.len().saturating_sub(REMEMBERED)..].iter().map(past).collect();
        let known = told.get(producer).map(Vec::as_slice).unwrap_or_default();
        let kept = &known[known.len().saturating_sub(newest.len())..];
        let forgotten = newest.len() - kept.len();
        let silent = forgotten > 0 && silent(batches[batches.len() - kept.len() - 1]);
        if kept != &newest[if silent { forgotten } else { 0 }..] {
            return Err(format!("producer {producer} has {known:?}, the log has {newest:?}"));
        }
    }
    for (producer, batches) in told {
        let of_log = fold.get(producer).map(Vec::as_slice).unwrap_or_default();
        if let Some(never) =
            batches.iter().find(|b| b.2 >= begins && !of_log.iter().any(|of| past(of) == **b))
        {
            return Err(format!("producer {producer} has {never:?}, which is not in the log"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns batches of one record each by producer 5, with sequence numbers and offsets from
    /// `from` on.
    fn log(from: i32, upto: i32) -> Vec<Written> {
        let batch = |i: i32| Written {
            producer: 5,
            producer_epoch: 1,
            sequence: i,
            ..Written::one(i64::from(i), 0, 0)
        };
        (from..upto).map(batch).collect()
    }

    fn told(sequences: &[i32]) -> BTreeMap<i64, Vec<Past>> {
        let past = |i: &i32| (1, *i, i64::from(*i), i64::from(*i) + 1);
        [(5, sequences.iter().map(past).collect())].into()
    }

    fn since(time: i64) -> impl Fn(&Written) -> bool {
        move |b| b.max_timestamp < time
    }

    #[test]
    fn wrong_producer_state_breaks_the_claim() {
        assert!(same(&BTreeMap::new(), &log(0, 2), 0, since(0)).is_err(), "forgotten");
        assert!(same(&told(&[0, 1]), &log(0, 3), 0, since(0)).is_err(), "the last one");
        assert!(same(&told(&[4, 5, 6]), &log(0, 7), 0, since(0)).is_err(), "only three of five");
        assert!(same(&told(&[0, 1, 2]), &log(0, 2), 0, since(0)).is_err(), "cut off");
        let mut other = told(&[0, 1]);
        other.get_mut(&5).unwrap()[1].0 = 2;
        assert!(same(&other, &log(0, 2), 0, since(0)).is_err(), "another epoch");
    }

    #[test]
    fn old_batches_may_be_missing_from_producer_state() {
        assert!(same(&told(&[2, 3, 4, 5, 6]), &log(0, 7), 0, since(0)).is_ok());
        assert!(same(&told(&[0, 1, 2, 3, 4, 5, 6]), &log(0, 7), 0, since(0)).is_ok());
        assert!(
            same(&told(&[2, 3, 4, 5, 6]), &log(5, 7), 0, since(0)).is_ok(),
            "the first are removed"
        );
        assert!(same(&told(&[2, 3]), &[], 0, since(0)).is_ok());
    }

    #[test]
    fn idle_producer_may_be_forgotten() {
        assert!(same(&BTreeMap::new(), &log(0, 2), 0, since(1)).is_ok());
        assert!(
            same(&BTreeMap::new(), &log(0, 2), 0, since(0)).is_err(),
            "not silent for long enough"
        );
        assert!(same(&told(&[1]), &log(0, 2), 0, since(1)).is_ok(), "and then it wrote again");
        assert!(
            same(&told(&[1]), &log(0, 2), 0, since(0)).is_err(),
            "not silent for long enough, in part"
        );
        assert!(same(&told(&[0]), &log(0, 2), 0, since(1)).is_err(), "the newest is missing");
    }
}
