//! The broker state machine. `Broker` routes each input to the module that handles it.

mod api;
mod audit_log;
mod authorization;
pub mod bounds;
mod cluster;
mod coordinators;
mod counters;
pub mod interface;
mod log_limits;
mod logs;
mod membership;
mod metadata;
pub mod metrics;
mod partitions;
mod periodic_tasks;
mod replication;
mod requests;
mod shares;
mod start;
pub mod startup_checks;
mod step_context;
pub mod view;
mod waiting;

pub use api::listener_stores::StoreChange;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::api::leader_hints::LeaderHints;
use crate::broker::audit_log::AuditLog;
use crate::broker::authorization::amendments::Amendment;
use crate::broker::bounds::Bounds;
use crate::broker::cluster::Cluster;
use crate::broker::coordinators::Coordinators;
use crate::broker::interface::{Caller, Effect, Input};
use crate::broker::log_limits::Lines;
use crate::broker::logs::{Logs, Replica};
use crate::broker::partitions::lanes::Lanes;
use crate::broker::replication::state::Replication;
use crate::broker::shares::state::Shares;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::{DelayedRequests, HeldRequest};
use crate::config::BrokerConfig;
use crate::ids::{BrokerId, LeaderEpoch, LogId};
use crate::security::throttles::Throttles;
use crate::storage::lanes::LaneLayout;
use crate::storage::ops::Recovered;
use crate::time::{Instant, Now};

/// The broker state machine. See [`Broker::step`].
pub struct Broker {
    cluster: Cluster,
    logs: Logs,
    coordinators: Coordinators,
    waiting: DelayedRequests,
    replication: Replication,
    shares: Shares,
    amendments: BTreeMap<Caller, Amendment>,
    /// What clients have used of `controller_mutation_rate`.
    mutations: Throttles,
    lines: Lines,
    /// The warnings about altered configs without effect that were logged last.
    left_out: BTreeSet<String>,
    audit_log: AuditLog,
    /// The clients that are told the current leader when they ask the wrong broker.
    leader_hints: LeaderHints,
}

/// The state of a broker, for status pages and tests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// True if the broker answers clients.
    pub ready: bool,
    /// Why the log directory has failed, if it has.
    pub dead: Option<String>,
    /// The number of partitions on this broker, including the metadata log.
    pub partitions: usize,
    /// The offline partitions, each with the reason.
    pub offline: Vec<(LogId, String)>,
    /// The number of topics.
    pub topics: usize,
    /// The size in bytes of the newest records that are kept in memory.
    pub tail_bytes: usize,
    /// The cluster id, once the broker belongs to a cluster.
    pub cluster_id: Option<String>,
    /// The epoch of the metadata quorum and its leader, as far as the broker knows. `None` before
    /// it has joined the quorum.
    pub quorum: Option<(LeaderEpoch, Option<BrokerId>)>,
}

impl Broker {
    /// Creates a broker from what a start found on disk. `seed` is fresh entropy: every id that
    /// this run draws comes from it.
    pub fn new(config: BrokerConfig, seed: u64, mut found: Recovered) -> Broker {
        Broker {
            logs: Logs::new(&config, &mut found),
            coordinators: Coordinators::new(&config, seed),
            waiting: DelayedRequests::default(),
            replication: Replication::new(&config.cluster),
            shares: Shares::default(),
            amendments: BTreeMap::new(),
            mutations: Throttles::default(),
            lines: Lines::default(),
            left_out: BTreeSet::new(),
            audit_log: AuditLog::default(),
            leader_hints: LeaderHints::default(),
            cluster: Cluster::new(config, seed, found),
        }
    }

    /// Replaces the internal bounds, before the first step. For simulations.
    #[must_use]
    pub fn within(mut self, bounds: Bounds) -> Broker {
        self.cluster.bounds = bounds;
        self
    }

    /// Sets the lanes of the disk, before the first step. There is one by default.
    #[must_use]
    pub fn with_lanes(mut self, layout: LaneLayout) -> Broker {
        self.logs.lanes = Lanes::new(layout);
        self
    }

    /// Returns the lanes of the disk.
    pub fn lanes(&self) -> LaneLayout {
        self.logs.lanes.layout
    }

    /// Sets the most memory that the process may use, before the first step. New partitions must
    /// fit into it.
    #[must_use]
    pub fn with_memory(mut self, limit_bytes: Option<u64>) -> Broker {
        self.cluster.memory_bytes = limit_bytes;
        self
    }

    /// Handles one input completely: no partial state remains after a step. Appends the effects to
    /// `out`.
    pub fn step(&mut self, now: Now, input: Input, out: &mut Vec<Effect>) {
        let first = out.len();
        let step = &mut StepContext { now, out };
        self.cluster.notice_pause(now.mono);

        match input {
            Input::Request { to, from, version_flags, request } => {
                self.request(step, HeldRequest { to, from, version_flags, request });
            }
            Input::Greeted { by } => self.cluster.greeted(&self.logs, step, by),
            Input::Peer { from, message } => self.peer_message(step, from, message),
            Input::Absent { broker } => self.absent(step, broker),
            Input::Unlinked { broker } => self.peer_link_broken(step, broker),
            Input::Stored { lane, result } => self.stored(step, lane, result),
            Input::Loaded { load, result } => self.loaded(step, load, result),
            Input::Read { load, result } => self.share_read(step, load, result),
            Input::Looked { lookup, result } => self.looked(step, lookup, result),
            Input::Cleaned { result } => self.cleaned(step, result),
            Input::Damaged { log, why } => {
                self.logs.log_damaged(&mut self.cluster, step, log, &why)
            }
            Input::Unreadable { log, why } => self.logs.read_failed(&self.cluster, step, log, &why),
            Input::Gone { conn } => self.gone(step, conn),
            Input::Wake => self.wake(step),
            Input::Stop => self.stop(step),
        }
        self.settle(step);
        self.cluster.return_responses(step, first);
        while !self.cluster.to_myself.is_empty() {
            self.settle(step);
            self.cluster.return_responses(step, first);
        }
        self.test_stalled_disk(step);
        self.amend_replies(step, first);
        self.cluster.return_forwarded(step, first);
        self.hint_leaders(step, first);
        self.write_audit_log(step, first);
        self.take_creation_results(step, first);
        self.lines.drop_repeated(now.mono, step.out, first);
    }

    /// Returns the moment at which [`Input::Wake`] is needed next.
    pub fn next_wake(&self) -> Option<Instant> {
        let ready = self.logs.is_ready();
        let groups = if ready { self.coordinators.groups.next_deadline() } else { None };
        let transactions =
            if ready { self.coordinators.transactions.next_deadline() } else { None };
        let quorum = self.cluster.next_quorum_deadline();
        let cluster = if self.cluster.is_alone() { None } else { self.next_of_cluster() };
        [
            self.waiting.answers.next_deadline(),
            self.waiting.fetches.next_deadline(),
            groups,
            transactions,
            if ready { self.coordinators.concurrent_transactions.next_deadline() } else { None },
            if ready { self.cluster.requests.next_deadline() } else { None },
            if ready { self.waiting.unverified.next_deadline() } else { None },
            self.shares.alarms.next(),
            self.logs.tasks.next(),
            self.logs.truncate_retries.next(),
            self.logs.compactions.next(),
            self.logs.space.next(),
            self.logs.failing.next(),
            self.coordinators.loads.next_retry(),
            self.disk_stalls_at(),
            quorum,
            cluster,
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Returns the broker's current state.
    pub fn status(&self) -> Status {
        let offline = |(log, p): (&LogId, &Replica)| p.offline.clone().map(|why| (*log, why));
        Status {
            ready: self.logs.is_ready(),
            dead: if let Phase::Dead(why) = &self.logs.phase { Some(why.clone()) } else { None },
            partitions: self.logs.partitions.len(),
            offline: self.logs.partitions.iter().filter_map(offline).collect(),
            topics: self.cluster.image().topics().count(),
            tail_bytes: self.logs.tails.used(),
            cluster_id: self.cluster.cluster_id().map(str::to_owned),
            quorum: self.cluster.quorum.as_ref().map(|quorum| (quorum.epoch(), quorum.leader())),
        }
    }

    /// Handles everything that follows from a step: answers requests that waited, and evicts
    /// records that exceed the memory limit.
    fn settle(&mut self, step: &mut StepContext) {
        self.settle_queues(step);
        while !self.cluster.is_alone() {
            if std::mem::take(&mut self.cluster.addresses_stale) {
                self.cluster.tell_addresses(step);
            }
            self.answer_delayed_metadata(step);
            self.serve_followers(step);
            self.ask_leaders(step);
            if self.cluster.to_myself.is_empty() {
                break;
            }
            self.settle_queues(step);
        }
        self.logs.keep_starts(step);
        self.logs.forget_crash_when_verified(step);
        self.cluster.checkpoint_when_much(&mut self.logs, step);
        if std::mem::take(&mut self.cluster.rules_stale) {
            self.cluster.publish_rules(step);
        }
        while let Some((log, base)) = self.logs.tails.overdue() {
            if let Some(partition) = self.logs.partitions.get_mut(&log) {
                partition.log.evict(base, &mut self.logs.tails);
            }
        }
    }

    /// Handles what the parts have queued for each other, until nothing is left.
    fn settle_queues(&mut self, step: &mut StepContext) {
        loop {
            if let Some(answer) = self.logs.answers.pop_front() {
                self.waiting.answer_once_committed(&mut self.logs, answer);
            } else if let Some(message) = self.cluster.to_myself.pop_front() {
                self.peer(step, self.cluster.me, message);
            } else if let Some(before) = self.cluster.snapshots.replaced.take() {
                self.apply_snapshot(step, &before);
            } else if std::mem::take(&mut self.logs.metadata_changed) {
                self.drive_quorum(step, |quorum, now, log, out| quorum.settle(now, log, out));
            } else if let Some(log) = self.logs.moved.pop_first() {
                self.committed(step, log);
            } else if let Some(log) = self.logs.touched.pop_first() {
                self.advance(step, log);
            } else if let Some(asker) = self.coordinators.share_askers_left.pop() {
                self.share_question_dropped(step, &asker);
            } else if let Some(key) = self.shares.touched.pop_first() {
                self.settle_share(step, &key);
            } else {
                break;
            }
        }
        if !self.logs.news.is_empty() {
            self.logs.news.drain(..).for_each(|log| self.replication.serving.changed(log));
        }
    }

    fn gone(&mut self, step: &mut StepContext, conn: crate::ids::ConnId) {
        self.waiting.answers.gone(conn);
        self.waiting.fetches.sessions.gone(conn);
        let parked = self.waiting.fetches.gone(conn);
        for id in parked {
            self.waiting.unpark(&mut self.logs, id);
        }
        self.coordinators.groups.gone(conn);
        self.shares.gone(&self.cluster, conn);
        self.coordinators.producer_ids.gone(conn);
        self.waiting.lookups.gone(conn);
        self.cluster.forwards.gone(conn);
        self.leader_hints.gone(conn);
        self.audit_log.gone(step, conn);
        self.amendments
            .extract_if(Caller { conn, seq: 0 }..=Caller { conn, seq: u64::MAX }, |_, _| true)
            .for_each(drop);
        self.waiting.held.retain(|held| held.to.conn != conn);
        self.waiting.metadata.gone(conn);
        self.waiting.unverified.gone(conn);
        self.coordinators.transactions.gone(conn);
        self.coordinators.concurrent_transactions.gone(conn);
    }

    /// Returns the next deadline of the tasks that only a cluster of several brokers has.
    fn next_of_cluster(&self) -> Option<Instant> {
        let ready = self.logs.is_ready();
        let replication = if ready { self.replication.next_deadline() } else { None };
        let doubt = self.waiting.metadata.next_deadline();
        [
            self.cluster.member.next(),
            self.cluster.next_expiry(),
            self.cluster.grace_until,
            self.cluster.forwards.next_deadline(),
            replication,
            doubt,
        ]
        .into_iter()
        .flatten()
        .min()
    }
}

/// The former name of [`interface`].
#[deprecated(note = "renamed to `interface`")]
pub mod door {
    pub use super::interface::*;
}
