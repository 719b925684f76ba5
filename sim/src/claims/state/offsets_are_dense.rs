//! S11: the batches of a log follow each other without gaps or overlaps, and their record counts
//! match their offsets.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::LogId;
use quipu_step::interface::Effect;
use quipu_storage::ops::StoreOp;

use crate::batch::Written;
use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
#[derive(Default)]
pub struct OffsetsAreDense {
    /// The logs that may have lost committed records. One epoch may then have two histories.
    lost: BTreeSet<LogId>,
    /// By log: the offset below which some broker has compacted it. Followers copy the gaps.
    compacted: BTreeMap<LogId, i64>,
}

impl Claim for OffsetsAreDense {
    fn id(&self) -> &'static str {
        "S11"
    }

    fn says(&self) -> &'static str {
        "offsets have no gaps, and are assigned once"
    }

    fn lost(&mut self, log: LogId) {
        self.lost.insert(log);
    }

    fn told(&mut self, scene: &Scene<'_>, before: &BrokerModel, effect: &Effect) -> Verdict {
        if let Effect::Store { op: StoreOp::Truncate { log, to }, .. } = effect
            && !scene.is_damaged(before, *log)
            && [*log, LogId::METADATA].iter().all(|log| !self.lost.contains(log))
            && before.logs.get(log).is_some_and(|known| known.parts_batch(to.0))
        {
            return Err(format!("{log:?} is truncated to {to}, inside a batch"));
        }
        if let Effect::Store { op: StoreOp::Replace { log, with }, .. } = effect {
            let below = self.compacted.entry(*log).or_default();
            *below = with.end.0.max(*below);
        }
        let Effect::Store { op: StoreOp::Append { log, batches, .. }, .. } = effect else {
            return Ok(());
        };
        let mut last =
            before.logs.get(log).filter(|g| !g.has_hole).and_then(|g| g.batches.last().copied());
        if scene.written.len() != batches.len() {
            return Err("what is written is no batch".into());
        }
        for batch in scene.written {
            // No checksum covers the leader epoch of a batch, so a damaged disk may return any.
            let last_epoch = last.map(|l| l.epoch).filter(|_| !scene.is_damaged(before, *log));
            let batch = match self.compacted.get(log).is_some_and(|below| batch.base <= *below) {
                true => &without_gap(last.as_ref(), batch),
                false => batch,
            };
            follows(last.as_ref(), last_epoch, batch).map_err(|why| format!("{log:?}: {why}"))?;
            last = Some(*batch);
        }
        Ok(())
    }
}

/// Returns a batch as if compaction had removed nothing before it or in it.
fn without_gap(last: Option<&Written>, batch: &Written) -> Written {
    let base = last.map_or(batch.base, |last| last.next.min(batch.base));
    Written { base, count: (batch.next - base) as i32, ..*batch }
}

/// Checks that a batch may follow the last one of a log. `last_epoch` is the epoch of the last one,
/// if it can be relied on.
fn follows(last: Option<&Written>, last_epoch: Option<i32>, batch: &Written) -> Verdict {
    if batch.next - batch.base != i64::from(batch.count) {
        return Err(format!(
            "{batch:?} has {} records over {} offsets",
            batch.count,
            batch.next - batch.base
        ));
    }
    match last {
        Some(last) if last.next != batch.base => Err(format!("{batch:?} follows {last:?}")),
        Some(last) if last_epoch.is_some_and(|epoch| epoch > batch.epoch) => {
            Err(format!("{batch:?} follows the epoch of {last:?}"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(base: i64, count: i32, epoch: i32) -> Written {
        Written { next: base + 2, count, ..Written::one(base, epoch, 0) }
    }

    #[test]
    fn gaps_and_overlaps_of_offsets_break_the_claim() {
        let last = batch(4, 2, 3);
        assert!(follows(Some(&last), Some(last.epoch), &batch(7, 2, 3)).is_err());
        assert!(follows(Some(&last), Some(last.epoch), &batch(5, 2, 3)).is_err());
        assert!(follows(Some(&last), Some(last.epoch), &batch(6, 2, 2)).is_err());
        assert!(follows(Some(&last), Some(last.epoch), &batch(6, 1, 3)).is_err());
    }

    #[test]
    fn next_offset_may_be_of_a_newer_epoch() {
        let last = batch(4, 2, 3);
        assert!(follows(Some(&last), Some(last.epoch), &batch(6, 2, 3)).is_ok());
        assert!(follows(Some(&last), Some(last.epoch), &batch(6, 2, 7)).is_ok());
        assert!(follows(Some(&last), None, &batch(6, 2, 2)).is_ok(), "its epoch may be damaged");
        assert!(follows(None, None, &batch(9, 2, 0)).is_ok());
    }
}
