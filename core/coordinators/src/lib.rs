//! The coordinators of groups, transactions and share state, and the delivery of records to share groups.
//!
//! [`group`], [`transaction`] and [`share`] decide records and answers. `runtime` appends those to
//! the coordinators' logs, and replays the logs that this broker begins to lead. What only the
//! active controller can do leaves as an [`Event`].

#![forbid(unsafe_code)]

mod api;
pub mod coordinator;
pub mod group;
mod peer_requests;
mod runtime;
pub mod share;
mod share_partitions;
pub mod transaction;

pub use share_partitions::Shares;

use std::collections::{BTreeMap, VecDeque};

use quipu_base::config::BrokerConfig;
use quipu_base::topic_names::SHARE_STATE;
use quipu_metadata::Metadata;
use quipu_metadata::cache::delta::MetadataDelta;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_protocol::ids::{BrokerId, ConnId, LogId, Offset};
use quipu_protocol::time::Instant;
use quipu_replicas::CoordinatorLogs;
use quipu_step::interface::HeldRequest;
use quipu_step::peer::message::ToController;
use quipu_step::pending_replies::ReceivedRequest;
use quipu_step::share::snapshot::Verdict;
use quipu_step::step_context::{StepContext, earliest};

use crate::group::{GroupConfig, Groups};
use crate::peer_requests::broker_requests::BrokerRequests;
use crate::runtime::commit_queues::CommitQueues;
use crate::runtime::concurrent_transactions::ConcurrentTransactions;
use crate::runtime::listings::Listings;
use crate::runtime::node::Node;
use crate::runtime::producer_ids::ProducerIds;
use crate::runtime::streams_topics::TopicCreations;
use crate::runtime::unverified_writes::UnverifiedWrites;
use crate::share::coordinator::ShareCoordinator;
use crate::transaction::{Markers, TransactionConfig, Transactions};

/// The coordinators on this broker.
pub struct Coordinators {
    /// The shards led here whose logs were not completely on disk when this broker began to lead,
    /// with their log end offsets at that time.
    shards_behind: BTreeMap<LogId, Offset>,
    groups: Groups,
    transactions: Transactions,
    concurrent_transactions: ConcurrentTransactions,
    listings: Listings,
    /// The markers that wait until the decision about their transaction is committed.
    undecided_markers: CommitQueues<Markers>,
    share_state: ShareCoordinator,
    /// The share coordinator's answers that wait until a log is committed up to an offset.
    share_verdicts: CommitQueues<(ReceivedRequest, Verdict)>,
    topic_creations: TopicCreations,
    /// The seed of the ids that the group coordinator draws.
    seed: u64,
    producer_ids: ProducerIds,
    /// The shards whose replay has failed, and when it begins again.
    shard_retries: BTreeMap<LogId, Instant>,
    unverified: UnverifiedWrites,
    /// The share groups that read partitions which this broker leads.
    shares: Shares,
    requests: BrokerRequests,
    events: VecDeque<Event>,
}

/// What the coordinators need from the rest of the broker.
#[derive(Debug)]
pub enum Event {
    /// The active controller must get this message. It may be this broker.
    ToController(Box<ToController>),
    /// `__share_group_state` must be created, unless it exists.
    NeedsShareStateTopic,
    /// This CreateTopics request must be served, on behalf of a group's member.
    /// [`Coordinators::topics_created`] gets the response.
    CreateTopics(Box<HeldRequest>),
    /// A broker has not answered a request in time.
    TimedOut(BrokerId),
}

impl Coordinators {
    /// Creates the coordinators of a broker that has read nothing yet.
    pub fn new(config: &BrokerConfig, seed: u64) -> Coordinators {
        Coordinators {
            groups: Groups::new(GroupConfig::new(config, seed), config.groups.offsets_partitions),
            transactions: Transactions::new(
                TransactionConfig::new(config),
                config.transactions.partitions,
            ),
            concurrent_transactions: ConcurrentTransactions::default(),
            listings: Listings::default(),
            undecided_markers: CommitQueues::new(),
            share_state: ShareCoordinator::new(config.groups.share.partitions),
            share_verdicts: CommitQueues::new(),
            shard_retries: BTreeMap::new(),
            unverified: UnverifiedWrites::default(),
            shares: Shares::default(),
            requests: BrokerRequests::default(),
            events: VecDeque::new(),
            topic_creations: TopicCreations::default(),
            seed,
            shards_behind: BTreeMap::new(),
            producer_ids: ProducerIds::default(),
        }
    }

    /// Takes the oldest event.
    #[inline]
    pub fn next_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Returns the group coordinator.
    pub fn groups(&self) -> &Groups {
        &self.groups
    }

    /// Returns the share coordinator.
    pub fn share_state(&self) -> &ShareCoordinator {
        &self.share_state
    }

    /// Returns the share groups that read partitions which this broker leads.
    pub fn shares(&self) -> &Shares {
        &self.shares
    }

    /// Follows a change of the committed metadata. The logs of deleted topics are closed by now, and
    /// those of new ones are not open yet.
    pub fn apply(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        delta: &MetadataDelta,
    ) {
        let node = &mut Node { metadata, replicas, step };

        // Groups drop their offsets in a deleted topic, unless `__consumer_offsets` is gone as well.
        for (_, name) in &delta.deleted_topics {
            if let Some(name) =
                name.as_ref().filter(|_| metadata.shard_log(StateTopic::GroupOffsets, 0).is_some())
            {
                self.group_topic_deleted(node, name);
            }
        }

        let has_share_state = || {
            metadata
                .shard_log(StateTopic::ShareState, 0)
                .is_some_and(|log| !node.replicas.logs_of(log.topic).is_empty())
        };
        if !delta.deleted_topics.is_empty() && has_share_state() {
            self.prune_share_state(node, None);
        }

        for topic in &delta.new_state_topics {
            self.count_shards(metadata, *topic);
        }
        if let Some(topic) =
            metadata.image().topic(SHARE_STATE).filter(|_| delta.has_other_share_state)
        {
            self.share_state_topic_changed(node, topic.id);
        }

        if let Some(block) = &delta.producer_ids {
            self.producer_ids_granted(node, block.start, block.end);
        }
    }

    /// Handles a new high watermark of a partition.
    #[inline]
    pub fn committed(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        log: LogId,
        high_watermark: Offset,
    ) {
        let node = &mut Node { metadata, replicas, step };
        self.shard_committed(node.replicas, log, high_watermark);
        self.decisions_committed(node, log, high_watermark);
        self.share_state_committed(node.step, log, high_watermark);
        self.shares.log_changed(log);
    }

    /// Handles a partition that this broker no longer serves. `shard_of` is its topic, if a coordinator has that.
    pub fn resigned(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        log: LogId,
        shard_of: Option<StateTopic>,
    ) {
        self.shares.log_changed(log);

        if let Some(topic) = shard_of {
            self.resign_shard(&mut Node { metadata, replicas, step }, topic, log);
        }
    }

    /// Does the work of one share partition that has changed. Returns false if there is none.
    #[inline]
    pub fn settle_next_share(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
    ) -> bool {
        let Some(key) = self.shares.touched.pop_first() else { return false };

        self.settle_share(&mut Node { metadata, replicas, step }, &key);
        true
    }

    /// Returns when [`Coordinators::wake`] is needed next.
    #[inline]
    pub fn next_deadline(&self, metadata: &Metadata) -> Option<Instant> {
        let at_any_time =
            earliest([self.shard_retries.values().copied().min(), self.shares.alarms.next()]);
        if !metadata.is_ready() {
            return at_any_time;
        }

        earliest([
            at_any_time,
            self.groups.next_deadline(),
            self.transactions.next_deadline(),
            self.concurrent_transactions.next_deadline(),
            self.listings.next_deadline(),
            self.requests.first_deadline(),
            self.unverified.next_retry(),
        ])
    }

    /// Handles what is due.
    pub fn wake(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
    ) {
        let node = &mut Node { metadata, replicas, step };
        self.retry_shard_loads(node);
        self.wake_shares(node);

        if metadata.is_ready() {
            self.wake_groups(node);
            self.wake_transactions(node);
            self.wake_listings(node);
            self.wake_broker_requests(node);
            self.wake_unverified_writes(node);
        }
    }

    /// Drops the requests and sessions of a closed connection.
    pub fn connection_closed(&mut self, metadata: &Metadata, now: Instant, conn: ConnId) {
        self.shares.gone(metadata, now, conn);
        self.groups.gone(conn);
        self.transactions.gone(conn);
        self.concurrent_transactions.gone(conn);
        self.producer_ids.gone(conn);
        self.listings.gone(conn);
        self.unverified.gone(conn);
    }

    fn ask_controller(&mut self, message: ToController) {
        self.events.push_back(Event::ToController(Box::new(message)));
    }
}
