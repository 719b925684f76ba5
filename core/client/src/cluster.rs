//! The client's metadata cache: brokers, topics and leaders. It is refreshed when it is old or has
//! proved wrong.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_protocol::ids::{BrokerId, TopicId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::metadata::{
    MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic,
};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::address::Address;
use super::connections::Net;
use super::interface::{Failure, TopicPartition};
use super::requests::{Done, Owner, Peer, RequestId};

/// The cluster's metadata.
#[derive(Debug, Default)]
pub(crate) struct Cluster {
    controller: Option<BrokerId>,
    topics: BTreeMap<Arc<str>, Topic>,
    wanted: BTreeMap<Arc<str>, Want>,
    pending_request: Option<RequestId>,
    stale: bool,
    /// The number of recent metadata requests. It determines the back-off before the next one.
    attempts: u32,
    not_before: Instant,
    fetched: Option<Instant>,
    /// Why the last metadata request failed.
    last_error: Option<Failure>,
}

/// A topic that a role of the client uses.
#[derive(Clone, Copy, Debug)]
struct Want {
    /// When the topic was first needed. Renewed when a response describes it without an error.
    since: Instant,
    /// Whether a metadata response has contained the topic.
    asked: bool,
}

#[derive(Debug)]
struct Topic {
    id: TopicId,
    error: ErrorCode,
    leaders: BTreeMap<i32, Leader>,
}

/// The leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    pub(crate) broker: Option<BrokerId>,
    pub(crate) epoch: i32,
}

/// The state of a topic that the client needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Known {
    /// The topic exists and has this many partitions.
    Partitions(i32),
    /// The topic is not known yet, and metadata for it is being fetched.
    NotYet,
    /// The topic cannot be used.
    Never(Failure),
}

impl Cluster {
    /// Adds a topic to those for which metadata is fetched.
    pub(crate) fn want(&mut self, net: &Net, topic: &Arc<str>) {
        if !self.wanted.contains_key(topic) {
            self.wanted.insert(topic.clone(), Want { since: net.now.mono, asked: false });
            self.stale = true;
        }
    }

    /// Fetches metadata again, because a response has shown that it is out of date.
    pub(crate) fn doubt(&mut self) {
        self.stale = true;
    }

    /// Removes a broker as the leader of a partition and fetches metadata again. Nothing is sent
    /// for the partition until metadata names a leader.
    pub(crate) fn depose(&mut self, of: &TopicPartition, broker: BrokerId) {
        self.stale = true;
        let known = self.topics.get_mut(&of.topic).and_then(|t| t.leaders.get_mut(&of.partition));
        if let Some(leader) = known.filter(|l| l.broker == Some(broker)) {
            leader.broker = None;
        }
    }

    /// Stops fetching metadata for a topic that is no longer used.
    pub(crate) fn forget(&mut self, topic: &str) {
        self.wanted.remove(topic);
        self.topics.remove(topic);
    }

    /// Fetches metadata if the brokers are not known yet, even if no topic is needed.
    pub(crate) fn need(&mut self, net: &mut Net) {
        self.stale |= !self.is_known() && self.pending_request.is_none();
        self.pump(net);
    }

    /// Returns the leader of a partition and its epoch, if there is a leader.
    pub(crate) fn leader(&self, of: &TopicPartition) -> Option<(BrokerId, i32)> {
        let leader = self.topics.get(&of.topic)?.leaders.get(&of.partition)?;
        Some((leader.broker?, leader.epoch))
    }

    /// Returns the topic's id, or zero if brokers do not support topic ids.
    pub(crate) fn topic_id(&self, topic: &str) -> TopicId {
        self.topics.get(topic).map_or(TopicId::ZERO, |t| t.id)
    }

    /// Returns the partitions of a topic, or none if the topic is not known.
    pub(crate) fn partitions(&self, topic: &str) -> Vec<i32> {
        self.topics.get(topic).map(|t| t.leaders.keys().copied().collect()).unwrap_or_default()
    }

    /// Returns the state of a topic that was added with [`Cluster::want`].
    pub(crate) fn known(&self, net: &Net, topic: &str) -> Known {
        let waited =
            self.wanted.get(topic).map_or(0, |w| net.now.mono.since(w.since).as_millis() as i64);
        let patient = waited < net.settings.unknown_topic_timeout_ms;

        match self.topics.get(topic) {
            Some(t) if !t.leaders.is_empty() => {
                Known::Partitions(t.leaders.keys().next_back().map_or(0, |last| last + 1))
            }
            Some(t) if t.error.is_err() && !(t.error.retriable() && patient) => {
                Known::Never(Failure::broker(t.error, format_args!("topic {topic}")))
            }
            None if !patient && self.wanted.get(topic).is_some_and(|w| !w.asked) => {
                let text = format!("topic {topic}: no broker answered the metadata request");
                Known::Never(self.last_error.clone().unwrap_or_else(|| Failure::local(text)))
            }
            _ => Known::NotYet,
        }
    }

    /// Returns when the client stops waiting for an unknown topic.
    pub(crate) fn patience_ends(&self, net: &Net, topic: &str) -> Option<Instant> {
        self.wanted.get(topic).map(|w| w.since.after_ms(net.settings.unknown_topic_timeout_ms))
    }

    /// Applies a broker's hint about the current leader of a partition (KIP-951). `addr` is the
    /// leader's address, if the hint contains it.
    pub(crate) fn hint(
        &mut self,
        net: &mut Net,
        of: &TopicPartition,
        leader: (i32, i32),
        addr: Option<Address>,
    ) {
        let broker = BrokerId(leader.0);
        let epoch = leader.1;
        if broker.0 < 0 || epoch < 0 {
            return;
        }

        if let Some(addr) = addr {
            net.add_address(broker, addr);
        }

        let position =
            self.topics.get_mut(&of.topic).and_then(|t| t.leaders.get_mut(&of.partition));
        if let Some(known) = position
            && known.epoch < epoch
            && net.knows(broker)
        {
            *known = Leader { broker: Some(broker), epoch };
        }
    }

    /// Sends a metadata request if one is due.
    pub(crate) fn pump(&mut self, net: &mut Net) {
        if self.pending_request.is_some() {
            return;
        }

        let leaderless = self.wanted.keys().any(|t| self.lacks_leader(t));
        let fresh_until = self.fetched.map(|at| at.after_ms(net.settings.metadata_max_age_ms));
        let old = !self.wanted.is_empty() && fresh_until.is_some_and(|at| net.due(at));
        if !(self.stale || leaderless || old) {
            return;
        }

        if net.due(self.not_before) {
            let topics = self
                .wanted
                .keys()
                .map(|t| MetadataRequestTopic { name: Some(t.to_string()), ..Default::default() });
            let request = MetadataRequest {
                topics: Some(topics.collect()),
                allow_auto_topic_creation: net.settings.auto_create_topics,
                ..Default::default()
            };

            let peer = net.any();
            self.stale = false;
            self.pending_request = Some(net.send_on_main(peer, Owner::Cluster, request.into()));
        }
    }

    fn lacks_leader(&self, topic: &str) -> bool {
        match self.topics.get(topic) {
            Some(t) => t.error.retriable() || t.leaders.values().any(|l| l.broker.is_none()),
            None => false,
        }
    }

    /// Handles the response to a metadata request, or its loss.
    pub(crate) fn answered(&mut self, net: &mut Net, done: Done) {
        if self.pending_request != Some(done.request_id) {
            return;
        }

        self.pending_request = None;
        match done.result {
            Ok(Response::Metadata(r)) if r.error_code.is_none() => {
                self.last_error = None;
                self.learn(net, r);
            }
            Ok(Response::Metadata(r)) => self.failed(Failure::broker(r.error_code, "metadata")),
            Ok(_) => self
                .failed(Failure::local("a broker sent the wrong response to a metadata request")),
            Err(lost) => self.failed(lost.failure()),
        }

        // Each request waits longer than the one before. A period without requests resets the
        // back-off.
        let wait = net.backoff().wait_ms(self.attempts);
        let peace = self.fetched.is_some_and(|at| {
            net.now.mono.since(at).as_millis() as i64 > 10 * net.settings.retry_backoff_max_ms
        });

        self.attempts = if peace { 0 } else { self.attempts.saturating_add(1) };
        self.fetched = Some(net.now.mono);
        self.not_before = net.now.mono.after_ms(wait);
    }

    fn failed(&mut self, why: Failure) {
        self.last_error = Some(why);
        self.stale = true;
    }

    fn learn(&mut self, net: &mut Net, r: MetadataResponse) {
        let brokers: BTreeMap<BrokerId, Address> = r
            .brokers
            .into_iter()
            .filter_map(|b| Some((BrokerId(b.node_id), Address::of(&b.host, b.port)?)))
            .collect();

        self.controller = (r.controller_id >= 0).then_some(BrokerId(r.controller_id));
        if !brokers.is_empty() {
            net.set_addresses(brokers);
        }

        for topic in r.topics {
            if let Some(name) = topic.name.clone().filter(|n| self.wanted.contains_key(n.as_str()))
            {
                self.learn_topic(net, name.into(), topic);
            }
        }

        self.attempts =
            if self.wanted.keys().any(|t| self.lacks_leader(t)) { self.attempts } else { 0 };
    }

    fn learn_topic(&mut self, net: &Net, name: Arc<str>, found: MetadataResponseTopic) {
        if let Some(want) = self.wanted.get_mut(&name) {
            want.asked = true;
            if found.error_code.is_none() {
                want.since = net.now.mono;
            }
        }

        let old = self.topics.remove(&name).filter(|t| t.id == found.topic_id);
        // While a topic is being created or its leaders are elected, responses may carry an error
        // for a moment. The previous metadata stays in use.
        let keep = found.error_code.retriable()
            && found.partitions.is_empty()
            && old.as_ref().is_some_and(|t| t.error.is_none());
        if keep && let Some(topic) = old {
            self.topics.insert(name, Topic { error: found.error_code, ..topic });
            return;
        }

        let leaders = found.partitions.iter().filter(|p| p.partition_index >= 0).map(|p| {
            let broker =
                (p.leader_id >= 0).then_some(BrokerId(p.leader_id)).filter(|b| net.knows(*b));
            let new = Leader { broker, epoch: p.leader_epoch };

            // Brokers may send outdated metadata. Within the same topic, a leader epoch never goes
            // back.
            let known = old.as_ref().and_then(|t| t.leaders.get(&p.partition_index));
            (
                p.partition_index,
                known.filter(|k| k.epoch > new.epoch && new.epoch >= 0).copied().unwrap_or(new),
            )
        });

        let topic =
            Topic { id: found.topic_id, error: found.error_code, leaders: leaders.collect() };
        self.topics.insert(name, topic);
    }

    /// Returns the controller, or any broker while the controller is not known.
    pub(crate) fn controller_peer(&self, net: &Net) -> Peer {
        match self.controller {
            Some(id) if net.knows(id) => Peer::Broker(id),
            _ => net.any(),
        }
    }

    /// Returns why the last metadata request failed, if it did.
    pub(crate) fn last_error(&self) -> Option<&Failure> {
        self.last_error.as_ref()
    }

    /// Returns true if the last metadata request succeeded.
    pub(crate) fn is_known(&self) -> bool {
        self.fetched.is_some() && self.last_error.is_none()
    }
}

/// Returns a metadata request for these topics, or for all topics if `None`.
pub fn metadata_of(topics: Option<&[String]>) -> Request {
    let named = |t: &String| MetadataRequestTopic { name: Some(t.clone()), ..Default::default() };
    let request = MetadataRequest {
        topics: topics.map(|list| list.iter().map(named).collect()),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    request.into()
}
