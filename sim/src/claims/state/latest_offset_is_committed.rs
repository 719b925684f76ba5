//! S24: the latest offset that a leader returns for ListOffsets is not below what is committed
//! (KIP-207). With `read_committed`, it is not below the first record of an open transaction.

use quipu_base::caller::Caller;
use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::messages::list_offsets::ListOffsetsRequest;
use quipu_protocol::wire::{self, ErrorCode, Response};
use quipu_step::interface::{Effect, Input, Request};

use super::last_stable_offset::last_stable;
use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_partitions::{CommittedPartition, epoch_of};
use crate::scene::Scene;

/// The timestamp in ListOffsets requests that stands for the latest offset.
const LATEST: i64 = -1;
const READ_COMMITTED: i8 = 1;

/// The claim.
#[derive(Default)]
pub struct LatestOffsetIsCommitted {
    /// The request that arrived in this step, and the partitions whose latest offset it asks for.
    asked: Option<(Caller, Vec<(String, i32)>)>,
    is_read_committed: bool,
}

impl Claim for LatestOffsetIsCommitted {
    fn id(&self) -> &'static str {
        "S24"
    }

    fn says(&self) -> &'static str {
        "a reported latest offset is not below the committed records"
    }

    fn asking(&mut self, _: usize, _: &Broker, input: &Input) {
        self.asked = match input {
            Input::Request {
                to, request: Request::Api(wire::Request::ListOffsets(asked)), ..
            } => {
                self.is_read_committed = asked.isolation_level == READ_COMMITTED;
                Some((*to, ends_asked(asked)))
            }
            _ => None,
        };
    }

    fn told_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        let Effect::Reply { to, response: Response::ListOffsets(told) } = effect else {
            return Ok(());
        };
        let Some((_, asked)) = self.asked.as_ref().filter(|(asked, _)| asked == to) else {
            return Ok(());
        };
        for topic in &told.topics {
            let Some(known) = scene.broker.image().topic(&topic.name) else { continue };
            for part in topic.partitions.iter().filter(|part| part.error_code == ErrorCode::NONE) {
                let id = LogId { topic: known.id, partition: part.partition_index };
                let partition = cluster.partitions.get(id).zip(epoch_of(scene, id));
                let is_end =
                    asked.iter().any(|(t, p)| *t == topic.name && *p == part.partition_index);
                let is_damaged = scene.is_damaged(&cluster.models[scene.server], id);
                if let Some((partition, epoch)) = partition.filter(|_| is_end && !is_damaged) {
                    not_below(partition, epoch, part.offset, self.is_read_committed)
                        .map_err(|why| format!("{}-{}: {why}", topic.name, part.partition_index))?;
                }
            }
        }
        Ok(())
    }
}

fn ends_asked(asked: &ListOffsetsRequest) -> Vec<(String, i32)> {
    let all = asked.topics.iter().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p)));
    all.filter(|(_, p)| p.timestamp == LATEST)
        .map(|(topic, p)| (topic, p.partition_index))
        .collect()
}

/// Checks that a returned offset is not below the committed records. A leader that was deposed and
/// does not know it yet may return an outdated offset.
fn not_below(
    partition: &CommittedPartition,
    epoch: i32,
    told: i64,
    is_read_committed: bool,
) -> Verdict {
    if partition.is_past(epoch) || told >= partition.end() {
        return Ok(());
    }

    let batches = Vec::from_iter(partition.committed.iter().map(|(batch, _)| *batch));
    let end = partition.end();
    let owed = if is_read_committed { last_stable(&batches, end).min(end) } else { end };

    match told >= owed {
        true => Ok(()),
        false => Err(format!(
            "the leader of epoch {epoch} returns {told} as the latest offset, but {owed} is committed"
        )),
    }
}

#[cfg(test)]
mod tests {
    use quipu_metadata::cluster::partition::PartitionState;
    use quipu_protocol::ids::{BrokerId, LeaderEpoch};

    use super::*;
    use crate::batch::Written;

    #[test]
    fn latest_offset_below_the_committed_end_breaks_the_claim() {
        let batch = Written { next: 5, count: 5, ..Written::one(0, 1, 5) };
        let state = PartitionState {
            leader_epoch: LeaderEpoch(2),
            ..PartitionState::new(&[BrokerId(1)], |_| true)
        };
        let partition = CommittedPartition {
            committed: vec![(batch, 1)],
            state: Some(state),
            ..CommittedPartition::default()
        };
        assert!(not_below(&partition, 2, 4, false).is_err());
        assert!(not_below(&partition, 2, 4, true).is_err());
        assert!(not_below(&partition, 2, 5, false).is_ok());
        assert!(not_below(&partition, 1, 4, false).is_ok());

        let open = Written { is_transactional: true, producer: 7, ..batch };
        let partition = CommittedPartition { committed: vec![(open, 1)], ..partition };
        assert!(not_below(&partition, 2, 0, true).is_ok());
        assert!(not_below(&partition, 2, 0, false).is_err());
    }
}
