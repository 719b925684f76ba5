//! Removes from a response what its client may not see, and the operations that it may not do.

use quipu_base::security::acl::CLUSTER;
use quipu_base::security::acl::Operation::{Describe, DescribeConfigs};
use quipu_base::security::acl::ResourceType::{Cluster, Group, Topic, TransactionalId};
use quipu_base::security::authorizer::Access;
use quipu_protocol::wire::messages::create_topics::CreatableTopicResult;
use quipu_protocol::wire::{ErrorCode, Response};

/// Reduces the response of an API with `Need::Visible`.
pub(crate) fn reduce(response: &mut Response, access: &Access<'_>) {
    let sees = |resource, name: &str| access.allows(Describe, resource, name);
    let narrow = |bits: &mut i32, id: &str| access.narrow(bits, Group, id);
    let narrow_topic = |bits: &mut i32, name: &Option<String>| {
        access.narrow(bits, Topic, name.as_deref().unwrap_or_default())
    };

    match response {
        Response::Metadata(r) => {
            r.topics.retain(|t| {
                t.error_code.is_err() || sees(Topic, t.name.as_deref().unwrap_or_default())
            });
            r.topics
                .iter_mut()
                .for_each(|t| narrow_topic(&mut t.topic_authorized_operations, &t.name));
            narrow_cluster(&mut r.cluster_authorized_operations, access);
        }
        // The handler has left out the other topics: its cursor would name them.
        Response::DescribeTopicPartitions(r) => {
            r.topics
                .iter_mut()
                .for_each(|t| narrow_topic(&mut t.topic_authorized_operations, &t.name));
        }
        Response::DescribeCluster(r) => {
            narrow_cluster(&mut r.cluster_authorized_operations, access)
        }
        Response::OffsetFetch(r) => {
            // A topic without a name is an unknown id of the request.
            r.groups
                .iter_mut()
                .for_each(|g| g.topics.retain(|t| t.name.is_empty() || sees(Topic, &t.name)));
        }
        Response::ListGroups(r) => r.groups.retain(|g| sees(Group, &g.group_id)),
        Response::CreateTopics(r) => r.topics.iter_mut().for_each(|t| hide_configs(t, access)),
        Response::DescribeTransactions(r) => {
            r.transaction_states
                .iter_mut()
                .for_each(|state| state.topics.retain(|t| sees(Topic, &t.topic)));
        }
        Response::ListTransactions(r) => {
            r.transaction_states.retain(|t| sees(TransactionalId, &t.transactional_id))
        }
        Response::DescribeGroups(r) => {
            r.groups.iter_mut().for_each(|g| narrow(&mut g.authorized_operations, &g.group_id))
        }
        Response::ConsumerGroupDescribe(r) => {
            r.groups.iter_mut().for_each(|g| narrow(&mut g.authorized_operations, &g.group_id))
        }
        Response::ShareGroupDescribe(r) => {
            r.groups.iter_mut().for_each(|g| narrow(&mut g.authorized_operations, &g.group_id))
        }
        Response::StreamsGroupDescribe(r) => {
            r.groups.iter_mut().for_each(|g| narrow(&mut g.authorized_operations, &g.group_id))
        }
        other => *other = Response::empty(other.key()),
    }
}

fn narrow_cluster(operations: &mut i32, access: &Access<'_>) {
    if *operations != i32::MIN && !access.allows_on_cluster(Describe) {
        *operations = 0;
    }
    access.narrow(operations, Cluster, CLUSTER);
}

fn hide_configs(topic: &mut CreatableTopicResult, access: &Access<'_>) {
    if topic.error_code.is_none() && !access.allows(DescribeConfigs, Topic, &topic.name) {
        (topic.num_partitions, topic.replication_factor, topic.configs) =
            (-1, -1, Some(Vec::new()));
        topic.topic_config_error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    }
}
