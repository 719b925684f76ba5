//! Leader hints (KIP-951): a client that asks the wrong broker is told the leader and its address,
//! and need not request metadata first.

use std::collections::BTreeSet;

use quipu_base::caller::Client;
use quipu_metadata::Metadata;
use quipu_metadata::cache::endpoints::Reached;
use quipu_protocol::ids::{BrokerId, LogId, TopicId};
use quipu_protocol::wire::messages::{fetch, produce};
use quipu_protocol::wire::{ErrorCode, Response};

/// Returns the leader of a partition and its epoch, if they should be added to this error code.
pub fn hint(
    metadata: &Metadata,
    code: ErrorCode,
    topic: impl Fn() -> Option<TopicId>,
    partition: i32,
) -> Option<(Option<BrokerId>, i32)> {
    let elsewhere = code == ErrorCode::NOT_LEADER_OR_FOLLOWER;
    if !elsewhere && code != ErrorCode::FENCED_LEADER_EPOCH {
        return None;
    }

    let state = metadata.image().partition(LogId { topic: topic()?, partition })?;
    // A leader that has just been deposed may not know its successor yet.
    let unknown = elsewhere && state.leader == Some(metadata.me());
    (!unknown).then_some((state.leader, state.leader_epoch.0))
}

/// Adds the current leaders to a response, for partitions that this broker does not lead.
#[inline]
pub(crate) fn add_hints(metadata: &Metadata, from: &Client, response: &mut Response) {
    match response {
        Response::Produce(response) => hint_produce(metadata, from, response),
        Response::Fetch(response) => hint_fetch(metadata, from, response),
        _ => {}
    }
}

fn hint_produce(metadata: &Metadata, from: &Client, response: &mut produce::ProduceResponse) {
    let mut leaders = BTreeSet::new();
    for topic in &mut response.responses {
        let id = || metadata.image().topic(&topic.name).map(|topic| topic.id);
        for partition in &mut topic.partition_responses {
            let code = partition.error_code;
            if let Some((leader, leader_epoch)) = hint(metadata, code, id, partition.index) {
                let leader_id = leader.map_or(-1, |leader| leader.0);
                partition.current_leader = produce::LeaderIdAndEpoch { leader_id, leader_epoch };
                leaders.extend(leader);
            }
        }
    }

    let node = |(id, host, port, rack): Reached| produce::NodeEndpoint {
        node_id: id.0,
        host,
        port: i32::from(port),
        rack,
    };

    response.node_endpoints = metadata.found_at(from, &leaders).map(node).collect();
}

fn hint_fetch(metadata: &Metadata, from: &Client, response: &mut fetch::FetchResponse) {
    let mut leaders = BTreeSet::new();
    for topic in &mut response.responses {
        let named = || metadata.image().topic(&topic.topic).map(|topic| topic.id);
        let id = || if topic.topic_id.is_zero() { named() } else { Some(topic.topic_id) };
        for partition in &mut topic.partitions {
            let code = partition.error_code;
            if let Some((leader, leader_epoch)) =
                hint(metadata, code, id, partition.partition_index)
            {
                let leader_id = leader.map_or(-1, |leader| leader.0);
                partition.current_leader = fetch::LeaderIdAndEpoch { leader_id, leader_epoch };
                leaders.extend(leader);
            }
        }
    }

    let node = |(id, host, port, rack): Reached| fetch::NodeEndpoint {
        node_id: id.0,
        host,
        port: i32::from(port),
        rack,
    };

    response.node_endpoints = metadata.found_at(from, &leaders).map(node).collect();
}
