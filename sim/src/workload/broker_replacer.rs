//! An operator who replaces a lost broker with one that has a new id. The operator unregisters the
//! old broker, removes its vote, and reassigns its partitions to the new one.

use std::collections::BTreeSet;

use quipu_client::{Event, Target};
use quipu_protocol::wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataResponse};
use quipu_protocol::wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use quipu_protocol::wire::messages::unregister_broker::UnregisterBrokerRequest;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};

/// The plan of such an operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BrokerReplacerPlan {
    /// The id of the lost broker.
    pub old: i32,
    /// The id of the broker that takes its place.
    pub new: i32,
    /// The approximate time between actions, in milliseconds.
    pub every_ms: u64,
}

/// The next step of the replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The old broker has not gone yet.
    Waits,
    Unregisters,
    TakesVote,
    Looks,
    Done,
}

/// An operator who replaces a broker.
pub struct BrokerReplacer {
    plan: BrokerReplacerPlan,
    stage: Stage,
    asked: PendingRequests<Stage>,
}

impl BrokerReplacer {
    /// Creates an operator that follows the plan.
    pub fn new(plan: BrokerReplacerPlan) -> BrokerReplacer {
        BrokerReplacer { plan, stage: Stage::Waits, asked: PendingRequests::new() }
    }

    fn do_next(&mut self, env: &mut Env<'_>) {
        let (voter_id, broker_id) = (self.plan.old, self.plan.old);
        let request: Request = match self.stage {
            Stage::Waits | Stage::Done => return,
            Stage::TakesVote => RemoveRaftVoterRequest { voter_id, ..Default::default() }.into(),
            Stage::Unregisters => UnregisterBrokerRequest { broker_id }.into(),
            Stage::Looks => MetadataRequest { topics: None, ..Default::default() }.into(),
        };
        self.asked.ask(env, self.stage, Target::Any, request);
    }

    /// Reassigns every partition that still has the lost broker as a replica.
    fn looked(&mut self, env: &mut Env<'_>, metadata: &MetadataResponse) {
        let topics: Vec<ReassignableTopic> =
            metadata.topics.iter().filter_map(|topic| moved(&self.plan, topic)).collect();
        // If the new broker is missing from the response, it cannot take over partitions yet. A
        // broker with hardly any metadata also gives such a response, and lists no partitions.
        if !metadata.brokers.iter().any(|broker| broker.node_id == self.plan.new) {
            return;
        }
        if topics.is_empty() {
            self.stage = Stage::Done;
            return;
        }
        let request =
            AlterPartitionReassignmentsRequest { timeout_ms: 5_000, topics, ..Default::default() };
        self.asked.ask(env, Stage::Waits, Target::Any, request.into());
    }
}

/// Returns the partitions of a topic that have the lost broker as a replica, with the new broker in
/// its place.
fn moved(
    plan: &BrokerReplacerPlan,
    topic: &quipu_protocol::wire::messages::metadata::MetadataResponseTopic,
) -> Option<ReassignableTopic> {
    let named =
        topic.partitions.iter().filter(|partition| partition.replica_nodes.contains(&plan.old));
    let partitions = named.map(|partition| {
        let mut seen = BTreeSet::new();
        let instead =
            partition.replica_nodes.iter().map(|id| if *id == plan.old { plan.new } else { *id });
        let replicas = instead.filter(|id| seen.insert(*id)).collect();
        ReassignablePartition {
            partition_index: partition.partition_index,
            replicas: Some(replicas),
        }
    });
    let partitions: Vec<ReassignablePartition> = partitions.collect();
    let name = topic.name.clone().filter(|_| !partitions.is_empty())?;
    Some(ReassignableTopic { name, partitions })
}

impl Workload for BrokerReplacer {
    fn kind(&self) -> &'static str {
        "operator who replaces a broker"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if self.stage == Stage::Waits && env.history.retired == Some(self.plan.old) {
            self.stage = Stage::Unregisters;
        }
        if self.asked.is_over() {
            self.do_next(env);
        }
        if self.stage != Stage::Done && (env.loading || self.stage != Stage::Waits) {
            env.tick_about_ms(self.plan.every_ms);
        }
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(stage) = self.asked.answered(tag) else { return };
        env.trace.mark(&[env.now, tag, u64::from(result.is_ok())]);
        env.say(|| format!("{stage:?} of broker {}: {result:?}", self.plan.old));
        match (stage, result) {
            (Stage::TakesVote, Ok(Response::RemoveRaftVoter(told))) => {
                if matches!(told.error_code, ErrorCode::NONE | ErrorCode::VOTER_NOT_FOUND) {
                    self.stage = Stage::Looks;
                }
            }
            (Stage::Unregisters, Ok(Response::UnregisterBroker(told))) => {
                if matches!(told.error_code, ErrorCode::NONE | ErrorCode::BROKER_ID_NOT_REGISTERED)
                {
                    self.stage = Stage::TakesVote;
                }
            }
            (Stage::Looks, Ok(Response::Metadata(metadata))) => self.looked(env, &metadata),
            _ => {}
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    fn is_at_rest(&self) -> bool {
        matches!(self.stage, Stage::Waits | Stage::Done) && self.asked.is_over()
    }

    fn waits_for(&self) -> String {
        format!("the end of {:?} of broker {}", self.stage, self.plan.old)
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::wire::messages::metadata::{
        MetadataResponsePartition, MetadataResponseTopic,
    };

    use super::*;

    #[test]
    fn new_broker_replaces_the_old_one() {
        let plan = BrokerReplacerPlan { old: 1, new: 4, every_ms: 1 };
        let partition = |partition_index: i32, replicas: &[i32]| MetadataResponsePartition {
            partition_index,
            replica_nodes: replicas.to_vec(),
            ..Default::default()
        };
        let topic = MetadataResponseTopic {
            name: Some("t".into()),
            partitions: vec![
                partition(0, &[2, 1]),
                partition(1, &[2, 3]),
                partition(2, &[1, 3, 4]),
            ],
            ..Default::default()
        };
        let replicas: Vec<_> = moved(&plan, &topic)
            .unwrap()
            .partitions
            .into_iter()
            .map(|p| (p.partition_index, p.replicas))
            .collect();
        assert_eq!(replicas, [(0, Some(vec![2, 4])), (2, Some(vec![4, 3]))]);
    }
}
