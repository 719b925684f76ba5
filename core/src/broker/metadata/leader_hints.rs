//! Leader hints (KIP-951): a client that asks the wrong broker is told the leader and its address,
//! and need not request metadata first.

use std::collections::BTreeSet;

use crate::broker::metadata::endpoints::Reached;
use crate::broker::metadata::hinted_clients::LeaderHints;
use crate::broker::metadata::state::Metadata;
use crate::caller::Client;
use crate::ids::{BrokerId, ConnId, LogId, TopicId};
use crate::wire::messages::{fetch, produce};
use crate::wire::{ErrorCode, Response};

impl Metadata {
    /// Returns the leader of a partition and its epoch, if they should be added to this error code.
    pub(crate) fn hint(
        &self,
        code: ErrorCode,
        topic: impl Fn() -> Option<TopicId>,
        partition: i32,
    ) -> Option<(Option<BrokerId>, i32)> {
        let elsewhere = code == ErrorCode::NOT_LEADER_OR_FOLLOWER;
        if !elsewhere && code != ErrorCode::FENCED_LEADER_EPOCH {
            return None;
        }

        let state = self.image().partition(LogId { topic: topic()?, partition })?;
        // A leader that has just been deposed may not know its successor yet.
        let unknown = elsewhere && state.leader == Some(self.me);
        (!unknown).then_some((state.leader, state.leader_epoch.0))
    }

    /// Adds the current leaders to a response, for partitions that this broker does not lead.
    #[inline]
    pub(crate) fn add_hints(&self, hints: &LeaderHints, conn: ConnId, response: &mut Response) {
        let Some(from) = hints.clients.get(&conn) else { return };

        match response {
            Response::Produce(response) => self.hint_produce(from, response),
            Response::Fetch(response) => self.hint_fetch(from, response),
            _ => {}
        }
    }

    fn hint_produce(&self, from: &Client, response: &mut produce::ProduceResponse) {
        let mut leaders = BTreeSet::new();
        for topic in &mut response.responses {
            let id = || self.image().topic(&topic.name).map(|topic| topic.id);
            for partition in &mut topic.partition_responses {
                let code = partition.error_code;
                if let Some((leader, epoch)) = self.hint(code, id, partition.index) {
                    let leader_id = leader.map_or(-1, |leader| leader.0);
                    partition.current_leader =
                        produce::LeaderIdAndEpoch { leader_id, leader_epoch: epoch };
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

        response.node_endpoints = self.found_at(from, &leaders).map(node).collect();
    }

    fn hint_fetch(&self, from: &Client, response: &mut fetch::FetchResponse) {
        let mut leaders = BTreeSet::new();
        for topic in &mut response.responses {
            let named = || self.image().topic(&topic.topic).map(|topic| topic.id);
            let id = || if topic.topic_id.is_zero() { named() } else { Some(topic.topic_id) };
            for partition in &mut topic.partitions {
                let code = partition.error_code;
                if let Some((leader, epoch)) = self.hint(code, id, partition.partition_index) {
                    let leader_id = leader.map_or(-1, |leader| leader.0);
                    partition.current_leader =
                        fetch::LeaderIdAndEpoch { leader_id, leader_epoch: epoch };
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

        response.node_endpoints = self.found_at(from, &leaders).map(node).collect();
    }
}
