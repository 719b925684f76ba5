//! S3: an offset holds the same batch on all replicas of a partition, if the leader epoch of the
//! batch is the same.

use std::collections::BTreeMap;

use quipu_protocol::ids::LogId;
use quipu_step::interface::Effect;
use quipu_storage::ops::StoreOp;

use crate::batch::Written;
use crate::claims::{Claim, Cluster, Verdict};
use crate::scene::Scene;

/// The claim.
#[derive(Default)]
pub struct ReplicasMatch {
    /// The first batch written at each offset in each leader epoch, and the brokers that have not
    /// truncated it since, one bit each.
    first: BTreeMap<LogId, Known>,
    /// By log: the offset below which some broker has compacted it.
    compacted: BTreeMap<LogId, i64>,
}

type Known = BTreeMap<(i64, i32), (Written, u32)>;

impl Claim for ReplicasMatch {
    fn id(&self) -> &'static str {
        "S3"
    }

    fn says(&self) -> &'static str {
        "all replicas have the same batch at the same offset of an epoch"
    }

    fn told_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        let Effect::Store { op, .. } = effect else { return Ok(()) };
        let server = scene.server;
        match op {
            // No checksum covers the leader epoch of a batch, so a damaged disk may return any.
            StoreOp::Append { log, .. }
                if !scene.is_damaged(&cluster.models[server], *log)
                    && !cluster.partitions.forgot
                    && *log != LogId::METADATA =>
            {
                let known = self.first.entry(*log).or_default();
                let below = self.compacted.get(log).copied().unwrap_or(0);
                scene
                    .written
                    .iter()
                    .try_for_each(|batch| matches(known, server, *batch, batch.next <= below))
            }
            StoreOp::Replace { log, with } => {
                let below = self.compacted.entry(*log).or_default();
                *below = with.end.0.max(*below);
                Ok(())
            }
            StoreOp::Truncate { log, to } => self.cut(server, *log, to.0),
            StoreOp::Restart { log, .. }
            | StoreOp::Remove { log }
            | StoreOp::SetAside { log }
            | StoreOp::BeginCopy { log } => self.cut(server, *log, 0),
            _ => Ok(()),
        }
    }
}

impl ReplicasMatch {
    fn cut(&mut self, server: usize, log: LogId, to: i64) -> Verdict {
        if let Some(known) = self.first.get_mut(&log) {
            cut(known, server, to);
        }
        Ok(())
    }
}

fn matches(known: &mut Known, server: usize, batch: Written, compacted: bool) -> Verdict {
    let (first, holders) = known.entry((batch.base, batch.epoch)).or_insert((batch, 0));
    *holders |= 1 << server;
    if *first == batch || compacted && (batch.is_left_of(first) || first.is_left_of(&batch)) {
        return Ok(());
    }
    Err(format!("{batch:?} is written here, but {first:?} elsewhere"))
}

/// Takes note that a broker has truncated its log. Once no broker has a batch, another one may be
/// written in its place.
fn cut(known: &mut Known, server: usize, to: i64) {
    known.retain(|(base, _), (_, holders)| {
        *holders &= if *base >= to { !(1 << server) } else { u32::MAX };
        *holders != 0
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(base: i64, epoch: i32, hash: u64) -> Written {
        Written::one(base, epoch, hash)
    }

    #[test]
    fn different_batch_in_the_same_epoch_breaks_the_claim() {
        let mut known = BTreeMap::new();
        assert!(
            matches(&mut known, 0, batch(0, 1, 7), false).is_ok()
                && matches(&mut known, 1, batch(0, 1, 7), false).is_ok()
        );
        assert!(matches(&mut known, 2, batch(0, 2, 8), false).is_ok());
        assert!(matches(&mut known, 2, batch(0, 1, 8), false).is_err());
        let emptied = Written { count: 0, ..batch(0, 1, 8) };
        assert!(matches(&mut known, 2, emptied, false).is_err(), "the log is not compacted there");
        assert!(matches(&mut known, 2, emptied, true).is_ok());
    }

    #[test]
    fn only_an_unreplicated_batch_may_be_replaced() {
        let mut known = BTreeMap::new();
        assert!(matches(&mut known, 0, batch(4, 1, 7), false).is_ok());
        cut(&mut known, 0, 4);
        assert!(
            matches(&mut known, 0, batch(4, 1, 8), false).is_ok()
                && matches(&mut known, 1, batch(4, 1, 8), false).is_ok()
        );
        cut(&mut known, 0, 4);
        assert!(matches(&mut known, 0, batch(4, 1, 9), false).is_err());
    }
}
