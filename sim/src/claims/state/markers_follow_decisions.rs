//! S37: a commit marker is written only once the coordinator's decision to commit is committed.
//! Otherwise the next coordinator may abort what some partitions have committed.

use std::collections::BTreeMap;

use quipu_base::topic_names::TRANSACTION_STATE;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::record::{Batch, Records};
use quipu_step::interface::{Effect, Note};
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Cluster, Verdict};
use crate::scene::Scene;

/// `PrepareCommit` in Kafka's `TransactionLogValue`.
const PREPARE_COMMIT: u8 = 2;

/// A producer id and its epoch.
type Producer = (i64, i16);

/// The claim.
#[derive(Default)]
pub struct MarkersFollowDecisions {
    /// Where coordinators have written each producer's decisions to commit. Older producers keep
    /// their epoch from one transaction to the next, and only their first one is judged.
    decisions: BTreeMap<Producer, Vec<(LogId, i64)>>,
    /// The highest high watermark of each log, on any broker.
    committed: BTreeMap<LogId, i64>,
    /// The producers whose commit markers this step has appended.
    marked: Vec<Producer>,
    has_judged: bool,
}

impl Claim for MarkersFollowDecisions {
    fn id(&self) -> &'static str {
        "S37"
    }

    fn says(&self) -> &'static str {
        "a commit marker is written only once the decision to commit is committed"
    }

    fn has_applied(&self) -> bool {
        self.has_judged
    }

    fn told_among(&mut self, scene: &Scene<'_>, _: &Cluster<'_>, effect: &Effect) -> Verdict {
        match effect {
            Effect::Note(Note::Committed { log, high }) => {
                let committed = self.committed.entry(*log).or_default();
                *committed = high.0.max(*committed);
            }
            Effect::Store { op: StoreOp::Append { log, batches, .. }, .. }
                if scene.broker.leads(*log) =>
            {
                let topic = scene.broker.image().topic_by_id(log.topic);
                if topic.is_some_and(|topic| topic.name == TRANSACTION_STATE) {
                    batches.iter().for_each(|batch| self.note_decisions(*log, batch));
                }

                let markers = batches.iter().filter_map(Marker::read);
                let commits = markers.filter(|marker| marker.outcome == Outcome::Commit);
                self.marked.extend(commits.map(|it| (it.producer_id.0, it.producer_epoch)));
            }
            _ => {}
        }
        Ok(())
    }

    /// A step may report the commit of a decision after the markers that follow from it.
    fn stepped_among(&mut self, _: &Scene<'_>, _: &Cluster<'_>) -> Verdict {
        std::mem::take(&mut self.marked).into_iter().try_for_each(|producer| self.check(producer))
    }
}

impl MarkersFollowDecisions {
    fn note_decisions(&mut self, log: LogId, batch: &Batch) {
        for record in Records::read_all(batch, usize::MAX).unwrap_or_default() {
            if let Some(producer) = record.value.as_deref().and_then(decides_to_commit) {
                let offsets = self.decisions.entry(producer).or_default();
                offsets.push((log, record.offset.0));
            }
        }
    }

    fn check(&mut self, producer: Producer) -> Verdict {
        let Some(decisions) = self.decisions.get(&producer) else { return Ok(()) };
        self.has_judged = true;

        let is_committed = |(log, offset): &(LogId, i64)| self.committed.get(log) > Some(offset);
        if decisions.iter().any(is_committed) {
            return Ok(());
        }
        Err(format!("producer {producer:?} gets a commit marker before {decisions:?} is committed"))
    }
}

/// Returns the producer of a `TransactionLogValue`, if that is the decision to commit. The value
/// begins with its version, the producer id and epoch, the timeout and the status.
fn decides_to_commit(value: &[u8]) -> Option<Producer> {
    let id = i64::from_be_bytes(value.get(2..10)?.try_into().ok()?);
    let epoch = i16::from_be_bytes(value.get(10..12)?.try_into().ok()?);

    (*value.get(16)? == PREPARE_COMMIT).then_some((id, epoch))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quipu_protocol::ids::{LeaderEpoch, Offset};
    use quipu_protocol::record::BatchBuilder;
    use quipu_protocol::time::Timestamp;

    use super::*;

    /// Returns the verdict on a marker of producer 7, which has this status at offset 4.
    fn marked(status: u8, committed: i64) -> Verdict {
        let value = [&[0, 1][..], &7_i64.to_be_bytes(), &[0, 3], &[0; 4], &[status]].concat();
        let mut batch = BatchBuilder::plain(Timestamp(1), &[(None, Some(Bytes::from(value)))]);
        batch.stamp(Offset(4), LeaderEpoch(0));

        let mut claim = MarkersFollowDecisions::default();
        claim.note_decisions(LogId::METADATA, &batch);
        claim.committed.insert(LogId::METADATA, committed);
        claim.check((7, 3))
    }

    #[test]
    fn marker_before_its_decision_is_committed_breaks_the_claim() {
        assert!(marked(PREPARE_COMMIT, 4).is_err());
    }

    #[test]
    fn marker_may_follow_its_committed_decision() {
        assert!(marked(PREPARE_COMMIT, 5).is_ok());
        assert!(marked(1, 4).is_ok(), "the record is no decision");
    }
}
