//! Metadata and DescribeCluster: where clients find brokers, topics and leaders.

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Caller, Client};
use crate::broker::logs::Logs;
use crate::broker::membership::endpoints::Reached;
use crate::broker::step_context::StepContext;
use crate::cluster::creation_limits::Additions;
use crate::cluster::image::Topic;
use crate::cluster::topic_names;
use crate::ids::{BrokerId, LogId, TopicId};
use crate::wire::error::ErrorCode;
use crate::wire::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use crate::wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use crate::wire::version_flags::VersionFlags;

/// DescribeCluster's endpoint type for brokers.
const BROKERS: i8 = 1;
/// All operations on a cluster: create, alter, describe, cluster action, describe and alter
/// configs, idempotent write.
const CLUSTER_OPERATIONS: i32 = bits(&[5, 7, 8, 9, 10, 11, 12]);
/// All operations on a topic: read, write, create, delete, alter, describe, describe and alter
/// configs.
pub(crate) const TOPIC_OPERATIONS: i32 = bits(&[3, 4, 5, 6, 7, 8, 10, 11]);

const fn bits(operations: &[u8]) -> i32 {
    let mut out = 0;
    let mut i = 0;
    while i < operations.len() {
        out |= 1 << operations[i];
        i += 1;
    }
    out
}

impl Cluster {
    /// Handles DescribeCluster.
    pub(crate) fn describe_cluster(
        &mut self,
        step: &mut StepContext,
        to: Caller,
        from: &Client,
        request: DescribeClusterRequest,
    ) {
        let mut response = DescribeClusterResponse {
            endpoint_type: request.endpoint_type,
            cluster_id: self.identity.cluster_id.clone(),
            controller_id: self.controller_told(),
            cluster_authorized_operations: granted(
                request.include_cluster_authorized_operations,
                CLUSTER_OPERATIONS,
            ),
            ..Default::default()
        };
        if request.endpoint_type == BROKERS {
            response.brokers =
                self.reached_by(from).into_iter().map(|at| described(at, false)).collect();
            if request.include_fenced_brokers {
                response
                    .brokers
                    .extend(self.fenced(from).into_iter().map(|at| described(at, true)));
            }
        } else {
            response.error_code = ErrorCode::MISMATCHED_ENDPOINT_TYPE;
            response.error_message = Some(
                "this listener belongs to a broker; controllers have no listeners for clients"
                    .into(),
            );
        }
        step.reply(to, response.into());
    }

    fn topic_entry(&self, logs: &Logs, topic: &Topic, operations: bool) -> MetadataResponseTopic {
        MetadataResponseTopic {
            name: Some(topic.name.clone()),
            topic_id: topic.id,
            is_internal: topic_names::is_internal(&topic.name),
            partitions: (0..topic.partitions.len())
                .map(|index| self.partition_entry(logs, topic, index))
                .collect(),
            topic_authorized_operations: granted(operations, TOPIC_OPERATIONS),
            ..Default::default()
        }
    }

    /// Returns the metadata of a partition, as clients get it.
    pub(crate) fn partition_entry(
        &self,
        logs: &Logs,
        topic: &Topic,
        index: usize,
    ) -> MetadataResponsePartition {
        let state = &topic.partitions[index];
        let (error_code, offline_replicas) = self.partition_health(logs, topic.id, index as i32);
        MetadataResponsePartition {
            error_code,
            partition_index: index as i32,
            leader_id: state
                .leader
                .filter(|_| error_code == ErrorCode::NONE)
                .map_or(-1, |leader| leader.0),
            leader_epoch: state.leader_epoch.0,
            replica_nodes: state.replicas.iter().map(|b| b.0).collect(),
            isr_nodes: state.isr.iter().map(|b| b.0).collect(),
            offline_replicas,
        }
    }

    /// Returns an error code if the partition has no leader that can serve, and the ids of its
    /// offline replicas.
    fn partition_health(
        &self,
        logs: &Logs,
        topic: TopicId,
        partition: i32,
    ) -> (ErrorCode, Vec<i32>) {
        let log = LogId { topic, partition };
        let state = self.image().partition(log);
        let brokers = self.image().brokers();
        let gone = |id: &BrokerId| !self.is_alone() && brokers.get(id).is_none_or(|r| r.fenced);
        let mut offline: Vec<i32> =
            state.iter().flat_map(|s| &s.replicas).filter(|id| gone(id)).map(|id| id.0).collect();
        let mine = state.is_some_and(|s| s.leader == Some(self.me)) || self.is_alone();
        if mine && logs.usable(self, log).is_err() {
            offline.push(self.me.0);
        } else if state.is_some_and(|s| s.leader.is_some()) {
            return (ErrorCode::NONE, offline);
        }
        (ErrorCode::LEADER_NOT_AVAILABLE, offline)
    }
}

impl Broker {
    /// Handles a metadata request; may create topics.
    pub(crate) fn metadata(
        &mut self,
        step: &mut StepContext,
        to: Caller,
        (from, version_flags): (&Client, VersionFlags),
        request: MetadataRequest,
    ) {
        let creates = request.allow_auto_topic_creation && self.cluster.config.auto_create_topics;
        let operations = request.include_topic_authorized_operations;
        let mut additions = self.cluster.additions(&self.logs);
        let topics = if asks_for_all(&request, version_flags) {
            let topics = self.cluster.image().topics();
            topics.map(|t| self.cluster.topic_entry(&self.logs, t, operations)).collect()
        } else if let Some(refused) = refuse_ids(&request, version_flags) {
            refused
        } else {
            let asked = request.topics.unwrap_or_default();
            asked
                .iter()
                .map(|t| self.asked_topic(t, (from, creates, operations), &mut additions))
                .collect()
        };
        let broker = |(BrokerId(node_id), host, port, rack): Reached| {
            let port = i32::from(port);
            MetadataResponseBroker { node_id, host, port, rack }
        };
        let response = MetadataResponse {
            brokers: self.listed(step.now.mono, from).into_iter().map(broker).collect(),
            cluster_id: Some(self.cluster.identity.cluster_id.clone()),
            controller_id: self.cluster.controller_told(),
            topics,
            cluster_authorized_operations: granted(
                request.include_cluster_authorized_operations,
                CLUSTER_OPERATIONS,
            ),
            ..Default::default()
        };
        if let Some(why) = additions.memory_refusal() {
            step.warn(format!("a topic is not created on first use: {why}"));
        }

        self.cluster.ask_for_topics(step);
        // Topics that are being created are answered with LEADER_NOT_AVAILABLE, once they exist:
        // the next request finds them.
        self.cluster.decide_and_answer(
            &mut self.logs,
            step,
            additions.into_records(),
            to,
            response.into(),
        );
    }

    fn asked_topic(
        &mut self,
        asked: &MetadataRequestTopic,
        (from, creates, operations): (&Client, bool, bool),
        additions: &mut Additions,
    ) -> MetadataResponseTopic {
        let image = self.cluster.image();
        let Some(name) = asked.name.as_deref().filter(|_| asked.topic_id.is_zero()) else {
            return match image.topic_by_id(asked.topic_id) {
                Some(topic) => self.cluster.topic_entry(&self.logs, topic, operations),
                None => no_topic(None, asked.topic_id, ErrorCode::UNKNOWN_TOPIC_ID),
            };
        };
        if let Some(topic) = image.topic(name) {
            return self.cluster.topic_entry(&self.logs, topic, operations);
        }
        let code = if topic_names::refuse(name).is_some() {
            ErrorCode::INVALID_TOPIC_EXCEPTION
        } else if creates {
            self.audit_log.ask_first(name, from);
            self.cluster.auto_create(name, self.cluster.topic_shape(), additions)
        } else {
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
        };
        let topic_authorized_operations = granted(operations, TOPIC_OPERATIONS);
        MetadataResponseTopic {
            topic_authorized_operations,
            ..no_topic(Some(name.to_string()), TopicId::ZERO, code)
        }
    }
}

fn described((id, host, port, rack): Reached, is_fenced: bool) -> DescribeClusterBroker {
    DescribeClusterBroker { broker_id: id.0, host, port: i32::from(port), rack, is_fenced }
}

fn asks_for_all(request: &MetadataRequest, version_flags: VersionFlags) -> bool {
    request
        .topics
        .as_ref()
        .is_none_or(|topics| topics.is_empty() && version_flags.metadata_empty_means_all)
}

/// Refuses the whole request if it names a topic by id in a version without ids, as Kafka does. A
/// name that cannot be null in the response is empty.
fn refuse_ids(
    request: &MetadataRequest,
    version_flags: VersionFlags,
) -> Option<Vec<MetadataResponseTopic>> {
    let asked = request.topics.iter().flatten();
    if version_flags.metadata_topic_ids
        || asked.clone().all(|t| t.topic_id.is_zero() && t.name.is_some())
    {
        return None;
    }
    let refused = |t: &MetadataRequestTopic| {
        no_topic(Some(t.name.clone().unwrap_or_default()), t.topic_id, ErrorCode::INVALID_REQUEST)
    };
    Some(asked.map(refused).collect())
}

fn no_topic(
    name: Option<String>,
    topic_id: TopicId,
    error_code: ErrorCode,
) -> MetadataResponseTopic {
    MetadataResponseTopic { error_code, name, topic_id, ..Default::default() }
}

/// Returns the authorized operations, if the request asks for them. ACLs narrow them later.
fn granted(asked: bool, operations: i32) -> i32 {
    if asked { operations } else { i32::MIN }
}
