//! Leader hints (KIP-951): a client that asks the wrong broker is told the leader and its address,
//! and need not request metadata first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Client, Effect};
use crate::broker::membership::endpoints::Reached;
use crate::broker::step_context::StepContext;
use crate::ids::{BrokerId, ConnId, LogId, TopicId};
use crate::wire::Response;
use crate::wire::error::ErrorCode;
use crate::wire::messages::{fetch, produce};

/// The clients that may be told another leader, by connection. Their listener determines the
/// address that they are told.
#[derive(Debug, Default)]
pub(crate) struct LeaderHints {
    clients: BTreeMap<ConnId, Arc<Client>>,
}

impl LeaderHints {
    /// Remembers a client that produces or fetches.
    pub(crate) fn asked(&mut self, conn: ConnId, from: &Arc<Client>) {
        self.clients.entry(conn).or_insert_with(|| Arc::clone(from));
    }

    /// Forgets a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.clients.remove(&conn);
    }
}

impl Cluster {
    fn hint_produce(&self, from: &Client, response: &mut produce::ProduceResponse) {
        let mut leaders = BTreeSet::new();
        for topic in &mut response.responses {
            let id = || self.controller.image().topic(&topic.name).map(|topic| topic.id);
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
            let named = || self.controller.image().topic(&topic.topic).map(|topic| topic.id);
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
        let state = self.controller.image().partition(LogId { topic: topic()?, partition })?;
        // A leader that has just been deposed may not know its successor yet.
        let unknown = elsewhere && state.leader == Some(self.me);
        (!unknown).then_some((state.leader, state.leader_epoch.0))
    }

    /// Returns the addresses of these brokers, as the client reaches them.
    pub(crate) fn found_at(
        &self,
        from: &Client,
        brokers: &BTreeSet<BrokerId>,
    ) -> impl Iterator<Item = Reached> {
        let all = if brokers.is_empty() { Vec::new() } else { self.reached_by(from) };
        all.into_iter().filter(|(id, ..)| brokers.contains(id))
    }
}

impl Broker {
    /// Adds the current leaders to this step's replies, for partitions that this broker does not
    /// lead. `first` is the index of the step's first effect.
    pub(crate) fn hint_leaders(&self, step: &mut StepContext, first: usize) {
        if self.cluster.is_alone() {
            return;
        }
        for effect in &mut step.out[first..] {
            let Effect::Reply { to, response } = effect else { continue };
            let Some(from) = self.leader_hints.clients.get(&to.conn) else { continue };
            match response {
                Response::Produce(response) => self.cluster.hint_produce(from, response),
                Response::Fetch(response) => self.cluster.hint_fetch(from, response),
                _ => {}
            }
        }
    }
}
