//! S18: the last stable offset of a log is the first offset of the oldest transaction that is open,
//! or whose marker is not committed; without one, it is the high watermark.
//!
//! As in Kafka, a restarted broker treats the markers in its log as committed, because the
//! coordinator's decision is.

use std::collections::BTreeMap;

use quipu_protocol::ids::LogId;
use quipu_step::interface::{Effect, Note};
use quipu_storage::ops::{Recovered, StoreOp};

use crate::batch::Written;
use crate::claims::{Claim, Verdict};
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;
use crate::rng::Rng;
use crate::scene::Scene;

/// All logs are checked in one of so many steps.
const EVERY: u64 = 32;
/// After a truncation, they are also checked at so many moves of that log's high watermark.
const COMMITS_AFTER_TRUNCATION: u32 = 8;

/// The claim.
pub struct LastStableOffset {
    /// Decides when to check. The claim has its own random numbers, so that checking changes
    /// nothing in the run.
    rng: Rng,
    /// By broker: the end of each log when its process started.
    found: Vec<BTreeMap<LogId, i64>>,
    /// The truncated logs of each broker, with the number of commits that are still checked.
    truncated: BTreeMap<(usize, LogId), u32>,
    /// Whether this step must be checked.
    is_due: bool,
}

impl LastStableOffset {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> LastStableOffset {
        LastStableOffset {
            rng: Rng::new(18),
            found: vec![BTreeMap::new(); servers],
            truncated: BTreeMap::new(),
            is_due: false,
        }
    }
}

impl Claim for LastStableOffset {
    fn id(&self) -> &'static str {
        "S18"
    }

    fn says(&self) -> &'static str {
        "the last stable offset ends before the first undecided record"
    }

    fn started(
        &mut self,
        server: usize,
        _: &BrokerModel,
        _: &SimDisk,
        found: &Recovered,
        _: bool,
    ) -> Verdict {
        self.found[server] = found.logs.iter().map(|found| (found.log, found.end.0)).collect();
        Ok(())
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        match effect {
            Effect::Store { op: StoreOp::Truncate { log, .. }, .. } if *log != LogId::METADATA => {
                self.truncated.insert((scene.server, *log), COMMITS_AFTER_TRUNCATION);
                self.is_due = true;
            }
            Effect::Note(Note::Committed { log, .. }) => {
                if let Some(left @ 1..) = self.truncated.get_mut(&(scene.server, *log)) {
                    *left -= 1;
                    self.is_due = true;
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, model: &BrokerModel) -> Verdict {
        let is_due = std::mem::take(&mut self.is_due);
        if scene.damaged || self.rng.below(EVERY) != 0 && !is_due {
            return Ok(());
        }
        for (log, topic, offline) in scene.logs() {
            let known = model.logs.get(&log.id()).filter(|known| !known.rewound && !known.has_hole);
            let Some(known) = known.filter(|_| !offline && !scene.is_damaged(model, log.id()))
            else {
                continue;
            };
            // A move between disks holds back the operations that the model follows.
            if scene.broker.is_paused(log.id()) {
                continue;
            }
            // The first offset of a transaction may have been deleted.
            if log.start().0 > 0
                || !known.batches.iter().any(|batch| batch.is_marker || batch.is_transactional)
            {
                continue;
            }
            knows_open(&known.batches, log.first_unstable_offset().map(|first| first.0))
                .map_err(|why| format!("{topic}-{}: {why}", log.id().partition))?;

            let found = self.found[scene.server].get(&log.id()).copied().unwrap_or(0);
            let high = log.high_watermark().0;
            let [least, most] =
                [0, found].map(|found| last_stable(&known.batches, high.max(found)).min(high));
            let least = least.min(first_awaiting_marker(&known.batches, high, known.compacted));
            if !(least..=most).contains(&log.last_stable_offset().0) {
                let (at, told) = (log.id().partition, log.last_stable_offset());
                return Err(format!(
                    "{topic}-{at}: the last stable offset is {told}, and should be {least}"
                ));
            }
        }
        Ok(())
    }
}

/// Checks that a log knows of its oldest open transaction, even above the high watermark.
fn knows_open(log: &[Written], first_unstable: Option<i64>) -> Verdict {
    let open = last_stable(log, i64::MAX);

    if first_unstable.unwrap_or(i64::MAX) > open {
        return Err(format!("a transaction is open from {open}, not from {first_unstable:?}"));
    }
    Ok(())
}

/// Returns the last stable offset of a log with these batches, if everything below `high` is
/// committed.
pub(super) fn last_stable(log: &[Written], high: i64) -> i64 {
    let mut open: BTreeMap<i64, i64> = BTreeMap::new();
    let mut undecided = high;
    // What compaction has left without records begins no transaction.
    for batch in log.iter().filter(|batch| batch.is_transactional && batch.count > 0) {
        if !batch.is_marker {
            open.entry(batch.producer).or_insert(batch.base);
        } else if let Some(first) = open.remove(&batch.producer)
            && batch.base >= high
        {
            undecided = undecided.min(first);
        }
    }
    open.into_values().fold(undecided, i64::min)
}

/// Returns the least offset at which a transaction may begin whose marker is not below `high`, or
/// else `high`. After a restart, the high watermark may lie below markers that were committed.
/// Compaction may then have emptied or removed batches below `compacted` that the broker still
/// remembers.
fn first_awaiting_marker(log: &[Written], high: i64, compacted: i64) -> i64 {
    if high < compacted {
        return 0;
    }

    let mut open: BTreeMap<i64, i64> = BTreeMap::new();
    let mut ended: BTreeMap<i64, i64> = BTreeMap::new();
    let mut oldest = high;

    for batch in log.iter().filter(|batch| batch.is_transactional) {
        if !batch.is_marker {
            open.entry(batch.producer).or_insert(batch.base);
            continue;
        }

        let earliest = ended.insert(batch.producer, batch.next).unwrap_or(0);
        let first = open.remove(&batch.producer);
        if batch.base >= high {
            oldest =
                oldest.min(if earliest < compacted { earliest } else { first.unwrap_or(high) });
        }
    }
    oldest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(base: i64, producer: i64, is_marker: bool) -> Written {
        Written { producer, is_transactional: true, is_marker, ..Written::one(base, 0, 0) }
    }

    #[test]
    fn undecided_transactions_hold_back_the_last_stable_offset() {
        let log = [batch(0, 1, false), batch(1, 2, false), batch(2, 1, true), batch(3, 1, false)];
        assert_eq!(last_stable(&log, 4), 1, "producer 2 has an open transaction");
        assert_eq!(last_stable(&log[..3], 2), 0, "the marker is not committed");
        assert_eq!(last_stable(&[log[0], log[2]], 3), 3);
    }

    #[test]
    fn an_emptied_transaction_may_wait_only_for_a_marker_that_exists() {
        let log = [Written { count: 0, ..batch(0, 1, false) }, batch(1, 1, true)];
        assert_eq!(first_awaiting_marker(&log, 1, 0), 0);
        assert_eq!(first_awaiting_marker(&log, 2, 0), 2, "the marker is committed");
        assert_eq!(first_awaiting_marker(&log[..1], 1, 0), 1, "there is no marker");
    }

    #[test]
    fn a_removed_transaction_begins_after_the_previous_marker() {
        let log = [batch(1, 1, true), batch(6, 1, true)];

        assert_eq!(first_awaiting_marker(&log, 5, 4), 2);
        assert_eq!(first_awaiting_marker(&log, 5, 2), 5, "nothing after that marker was compacted");
        assert_eq!(first_awaiting_marker(&log, 7, 4), 7, "the marker is committed");
    }

    #[test]
    fn forgotten_open_transaction_breaks_the_claim() {
        let open = [Written { is_transactional: true, ..Written::one(4, 1, 7) }];

        assert!(knows_open(&open, None).is_err() && knows_open(&open, Some(5)).is_err());
        assert!(knows_open(&open, Some(4)).is_ok() && knows_open(&[], None).is_ok());
    }
}
