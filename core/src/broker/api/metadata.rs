//! Metadata: where clients find brokers, topics and leaders.

use quipu_base::topic_names;
use quipu_controller::ActiveController;
use quipu_membership::Membership;
use quipu_metadata::Metadata;
use quipu_metadata::cache::endpoints::Reached;
use quipu_metadata::cluster::image::Topic;
use quipu_protocol::ids::{BrokerId, LogId, TopicId};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseBroker,
    MetadataResponsePartition, MetadataResponseTopic,
};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_replicas::Replicas;
use quipu_step::peer::message::TopicShape;
use quipu_step::request_context::RequestContext;

use crate::broker::router::node_view;

/// All operations on a cluster: create, alter, describe, cluster action, describe and alter
/// configs, idempotent write.
pub(crate) const CLUSTER_OPERATIONS: i32 = bits(&[5, 7, 8, 9, 10, 11, 12]);

/// All operations on a topic: read, write, create, delete, alter, describe, describe and alter
/// configs.
pub(crate) const TOPIC_OPERATIONS: i32 = bits(&[3, 4, 5, 6, 7, 8, 10, 11]);

/// What a request asks for besides the topics that it names.
#[derive(Clone, Copy)]
struct Options {
    /// Whether missing topics are created.
    creates_topics: bool,
    /// The value of `topic_authorized_operations`, before ACLs narrow it.
    topic_operations: i32,
}

/// Handles a metadata request; may create topics.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    replicas: &Replicas,
    controller: &mut ActiveController,
    membership: &Membership,
    request: MetadataRequest,
) {
    let options = Options {
        creates_topics: request.allow_auto_topic_creation && metadata.config().auto_create_topics,
        topic_operations: granted(request.include_topic_authorized_operations, TOPIC_OPERATIONS),
    };
    let node = node_view(membership, replicas);
    let mut additions = quipu_controller::additions(metadata, node);
    let mut topics: Vec<MetadataResponseTopic> = if asks_for_all(&request, context.version_flags) {
        let topics = metadata.image().topics();
        topics.map(|t| topic_entry(metadata, replicas, t, options.topic_operations)).collect()
    } else if let Some(refused) = refuse_ids(&request, context.version_flags) {
        refused
    } else {
        let mut create = |name: &str| {
            context.step.audit().ask_first(name, context.client);
            let shape = TopicShape::of(metadata);
            controller.auto_create(metadata, node, context.step, name, shape, &mut additions)
        };

        let asked = request.topics.unwrap_or_default();
        asked
            .iter()
            .map(|topic| asked_topic(metadata, replicas, topic, options, &mut create))
            .collect()
    };
    if context.version_flags.metadata_omits_offline_replicas {
        topics.iter_mut().flat_map(|topic| &mut topic.partitions).for_each(omit_offline_replicas);
    }

    let broker = |(BrokerId(node_id), host, port, rack): Reached| {
        let port = i32::from(port);
        MetadataResponseBroker { node_id, host, port, rack }
    };
    let response = MetadataResponse {
        brokers: membership
            .listed_brokers(metadata, context.step.now.mono, context.client)
            .into_iter()
            .map(broker)
            .collect(),
        cluster_id: Some(membership.lifecycle().identity().cluster_id.clone()),
        controller_id: membership.advertised_controller(metadata).0,
        topics,
        cluster_authorized_operations: granted(
            request.include_cluster_authorized_operations,
            CLUSTER_OPERATIONS,
        ),
        ..Default::default()
    };
    if let Some(why) = additions.memory_refusal() {
        context.step.warn(format!("a topic is not created on first use: {why}"));
    }

    // The response waits for the topics that are decided here. Those that the controller is asked
    // for get LEADER_NOT_AVAILABLE, and the next request finds them.
    controller.decide_and_answer(context, metadata, additions.into_records(), response.into());
}

/// Describes the topics in a response that has waited for their creation.
pub(crate) fn add_created_topics(
    metadata: &Metadata,
    replicas: &Replicas,
    response: &mut MetadataResponse,
) {
    for entry in &mut response.topics {
        let is_awaited = entry.error_code == ErrorCode::LEADER_NOT_AVAILABLE;
        let created = entry.name.as_deref().and_then(|name| metadata.image().topic(name));

        if let Some(topic) = created.filter(|_| is_awaited) {
            *entry = topic_entry(metadata, replicas, topic, entry.topic_authorized_operations);
        }
    }
}

/// Returns the metadata of a partition, as clients get it.
pub(crate) fn partition_entry(
    metadata: &Metadata,
    replicas: &Replicas,
    topic: &Topic,
    index: usize,
) -> MetadataResponsePartition {
    let state = &topic.partitions[index];
    let is_gone = |id: &&BrokerId| metadata.image().brokers().get(id).is_none_or(|it| it.fenced);
    let mut offline_replicas: Vec<i32> =
        state.replicas.iter().filter(is_gone).map(|id| id.0).collect();

    let mut leader = state.leader;
    let log = LogId { topic: topic.id, partition: index as i32 };
    if leader == Some(metadata.me()) && replicas.usable(metadata, log).is_err() {
        offline_replicas.push(metadata.me().0);
        leader = None;
    }

    MetadataResponsePartition {
        error_code: if leader.is_some() {
            ErrorCode::NONE
        } else {
            ErrorCode::LEADER_NOT_AVAILABLE
        },
        partition_index: log.partition,
        leader_id: leader.map_or(-1, |leader| leader.0),
        leader_epoch: state.leader_epoch.0,
        replica_nodes: state.replicas.iter().map(|b| b.0).collect(),
        isr_nodes: state.isr.iter().map(|b| b.0).collect(),
        offline_replicas,
    }
}

/// Leaves out the replicas that are offline. Clients of version 0 expect to find each replica among
/// the brokers of the response.
fn omit_offline_replicas(partition: &mut MetadataResponsePartition) {
    let offline = std::mem::take(&mut partition.offline_replicas);
    partition.replica_nodes.retain(|id| !offline.contains(id));
    partition.isr_nodes.retain(|id| !offline.contains(id));

    if !offline.is_empty() && partition.error_code == ErrorCode::NONE {
        partition.error_code = ErrorCode::REPLICA_NOT_AVAILABLE;
    }
}

/// Returns the authorized operations, if the request asks for them. ACLs narrow them later.
pub(crate) fn granted(asked: bool, operations: i32) -> i32 {
    if asked { operations } else { i32::MIN }
}

const fn bits(operations: &[u8]) -> i32 {
    let mut out = 0;
    let mut i = 0;
    while i < operations.len() {
        out |= 1 << operations[i];
        i += 1;
    }
    out
}

fn topic_entry(
    metadata: &Metadata,
    replicas: &Replicas,
    topic: &Topic,
    topic_authorized_operations: i32,
) -> MetadataResponseTopic {
    MetadataResponseTopic {
        name: Some(topic.name.clone()),
        topic_id: topic.id,
        is_internal: topic_names::stores_state(&topic.name, &topic.configs),
        partitions: (0..topic.partitions.len())
            .map(|index| partition_entry(metadata, replicas, topic, index))
            .collect(),
        topic_authorized_operations,
        ..Default::default()
    }
}

fn asked_topic(
    metadata: &Metadata,
    replicas: &Replicas,
    asked: &MetadataRequestTopic,
    options: Options,
    create: &mut dyn FnMut(&str) -> ErrorCode,
) -> MetadataResponseTopic {
    let image = metadata.image();
    let Some(name) = asked.name.as_deref().filter(|_| asked.topic_id.is_zero()) else {
        return match image.topic_by_id(asked.topic_id) {
            Some(topic) => topic_entry(metadata, replicas, topic, options.topic_operations),
            None => no_topic(None, asked.topic_id, ErrorCode::UNKNOWN_TOPIC_ID),
        };
    };
    if let Some(topic) = image.topic(name) {
        return topic_entry(metadata, replicas, topic, options.topic_operations);
    }

    let code = if topic_names::refuse(name).is_some() {
        ErrorCode::INVALID_TOPIC_EXCEPTION
    } else if options.creates_topics {
        create(name)
    } else {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    };

    let topic_authorized_operations = options.topic_operations;
    MetadataResponseTopic {
        topic_authorized_operations,
        ..no_topic(Some(name.to_string()), TopicId::ZERO, code)
    }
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
