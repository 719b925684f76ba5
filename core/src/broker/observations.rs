//! What one broker contributes to the judgement of its cluster's health ([`quipu_base::health`]).

use std::collections::BTreeMap;

use quipu_base::health::finding::Expectations;
use quipu_base::health::losses::Losses;
use quipu_base::health::observations::{BrokerView, Observations, QuorumState, QuorumView};
use quipu_base::health::problem::Problem;
use quipu_base::topic_names;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Now;
use quipu_protocol::wire::messages::metadata::{
    MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};

use crate::broker::metrics::PartitionMetrics;
use crate::broker::router::Router;
use crate::broker::{Broker, own_status};

impl Broker {
    /// Returns the problems that keep this broker from being ready.
    pub fn readiness_problems(&self) -> Vec<Problem> {
        own_status::readiness(&self.router.metadata, &self.router.replicas, &self.router.membership)
    }

    /// Returns the losses that no operator has acknowledged.
    pub fn losses(&self) -> Option<Losses> {
        self.router.replicas.losses()
    }

    /// Returns its own status, and what it knows of the other brokers and of the quorum.
    pub fn observations(&self, now: Now) -> Observations {
        let Router { metadata, replicas, membership, .. } = &self.router;
        let quorum = match membership.quorum() {
            Some(quorum) if quorum.is_leader() => {
                let state = membership.describe_quorum(metadata, replicas, now, quorum);

                QuorumState::Led(QuorumView { state, listeners: BTreeMap::new() })
            }
            Some(quorum) if quorum.has_leader() => QuorumState::LedElsewhere,
            _ => QuorumState::Lost(membership.leaderless_quorum(metadata)),
        };

        let registered = metadata.image().brokers().iter();
        let brokers = registered.filter_map(|(id, broker)| {
            let at = broker.endpoints.first().filter(|_| !broker.is_controller_only())?;

            Some(BrokerView {
                id: id.0,
                host: at.host.clone(),
                port: at.port.into(),
                rack: broker.rack.clone(),
                fenced: broker.fenced,
            })
        });

        Observations {
            brokers: brokers.collect(),
            quorum,
            reports: [(metadata.me().0, own_status::status(&self.router, now))].into(),
            silent: BTreeMap::new(),
            denied: Vec::new(),
        }
    }
}

/// Returns the partitions of a cluster as a tool learns them.
pub fn described(partitions: &[PartitionMetrics]) -> (MetadataResponse, Expectations) {
    let ids = |brokers: &[BrokerId]| brokers.iter().map(|id| id.0).collect::<Vec<i32>>();
    let mut metadata = MetadataResponse::default();
    let mut expected = Expectations::default();

    for of_topic in partitions.chunk_by(|a, b| a.topic.id == b.topic.id) {
        let topic = &of_topic[0].topic;
        let describe = |partition: &PartitionMetrics| MetadataResponsePartition {
            partition_index: partition.index,
            leader_id: partition.leader.map_or(-1, |id| id.0),
            replica_nodes: ids(&partition.replica_ids),
            isr_nodes: ids(&partition.isr_ids),
            ..Default::default()
        };

        metadata.topics.push(MetadataResponseTopic {
            name: Some(topic.name.clone()),
            is_internal: topic_names::is_internal(&topic.name),
            partitions: of_topic.iter().map(describe).collect(),
            ..Default::default()
        });

        expected.min_insync.insert(topic.name.clone(), topic.min_in_sync as i32);
        for moving in of_topic.iter().filter(|partition| !partition.adding_ids.is_empty()) {
            expected.adding.insert((topic.name.clone(), moving.index), ids(&moving.adding_ids));
        }
    }
    (metadata, expected)
}
