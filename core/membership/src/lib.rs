//! This node as a member of its cluster: it replicates the metadata log with the quorum, registers,
//! sends heartbeats, forwards requests to the active controller, and stops in order (Kafka:
//! `KafkaRaftManager`, `BrokerLifecycleManager` and `ForwardingManager`).
//!
//! It decides nothing about the metadata. What the controller and the coordinators must learn
//! leaves as an [`Event`].

#![forbid(unsafe_code)]

mod admission;
mod decided_answers;
mod delayed_metadata;
mod describe_quorum;
mod forwarding;
mod lifecycle;
mod metadata_log;
mod peer_links;
mod silent_peers;

pub use forwarding::asks_for_balancer;
pub use lifecycle::{Lifecycle, first_run};
pub use metadata_log::start_options::{FoundBucket, StartOptions};

use std::collections::{BTreeMap, VecDeque};

use quipu_base::config::BrokerConfig;
use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cache::delta::MetadataDelta;
use quipu_metadata::cache::phase::Phase;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::{BrokerId, ConnId, LeaderEpoch, LogId, Offset};
use quipu_protocol::time::Instant;
use quipu_replicas::MetadataStore;
use quipu_step::interface::{Effect, HeldRequest};
use quipu_step::peer::message::{PeerMessage, ToController};
use quipu_step::step_context::{StepContext, earliest};
use quipu_storage::ops::Recovered;

use crate::decided_answers::DecidedAnswers;
use crate::delayed_metadata::DelayedMetadata;
use crate::forwarding::Forwards;
use crate::lifecycle::{cluster_id, self_fencing, shutdown};
use crate::metadata_log::driver::{self, drive_quorum};
use crate::metadata_log::{MetadataLog, current_voters, replay};
use crate::silent_peers::SilentPeers;

/// This node's part in its cluster.
pub struct Membership {
    lifecycle: Lifecycle,
    metadata_log: MetadataLog,
    silent: SilentPeers,

    forwards: Forwards,
    decided_answers: DecidedAnswers,
    /// The requests that arrived before the broker was ready.
    held: VecDeque<HeldRequest>,
    delayed_metadata: DelayedMetadata,

    events: VecDeque<Event>,
}

/// A change of this node's place in the cluster that another part of the broker must learn.
#[derive(Debug)]
pub enum Event {
    /// The node has replayed its metadata log, and joined the quorum.
    Joined {
        /// The end of that log, if it has a registration of this data directory.
        registered_until: Option<Offset>,
    },
    /// It leads the quorum, and must open the epoch before anything else is appended.
    Elected {
        /// The epoch.
        epoch: LeaderEpoch,
        /// The first voters, if it forms the cluster.
        forms: Option<BTreeMap<BrokerId, DirectoryId>>,
    },
    /// It does not lead the quorum, or no longer.
    Deposed,
    /// An interval between heartbeats has passed, whether or not one can be sent.
    Tick,
    /// A heartbeat was sent. Requests to the active controller are repeated with it.
    HeartbeatSent,
    /// A block of producer ids that was requested will not arrive.
    NoProducerIds,
    /// Other brokers may lead these partitions by now. The list replaces the one before.
    InDoubt(Vec<LogId>),
}

impl Membership {
    /// Returns a member that the cluster does not know yet.
    pub fn new(found: Recovered, config: &BrokerConfig, run: Incarnation) -> Membership {
        Membership {
            lifecycle: Lifecycle::new(&found, config, run),
            metadata_log: MetadataLog::new(found),
            silent: SilentPeers::default(),
            forwards: Forwards::default(),
            decided_answers: DecidedAnswers::default(),
            held: VecDeque::new(),
            delayed_metadata: DelayedMetadata::default(),
            events: VecDeque::new(),
        }
    }

    /// Sets the operator's options, before the first step.
    pub fn set_options(&mut self, options: StartOptions) {
        self.metadata_log.options = options;
    }

    /// Takes the oldest event.
    #[inline]
    pub fn next_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Returns this node's identity and runs.
    pub fn lifecycle(&self) -> &Lifecycle {
        &self.lifecycle
    }

    /// Returns the quorum, while this node takes part in it.
    #[inline]
    pub fn quorum(&self) -> Option<&Quorum> {
        self.metadata_log.quorum()
    }

    /// Returns the cause and the way out, if no leader can be elected without an operator.
    pub fn lost_votes(&self) -> Option<&str> {
        self.metadata_log.lost_votes.report.as_deref()
    }

    /// Returns whether this node leads the quorum of a cluster, which makes it the active controller.
    fn leads_cluster(&self, metadata: &Metadata) -> bool {
        !metadata.is_alone() && self.quorum().is_some_and(Quorum::is_leader)
    }

    /// Notes a pause of the process, and tells a step how far it may trust the wall clock, and for how long the
    /// active controller has been silent. The other parts read that from the step.
    #[inline]
    pub fn prepare_step(&mut self, metadata: &Metadata, step: &mut StepContext) {
        self.lifecycle.notice_pause(metadata, step.now.mono);

        step.corrected_wall = self.lifecycle.corrected_wall(metadata, step.now);
        step.is_clock_trusted = self.lifecycle.clock_is_trusted(metadata, step.now);
        step.controller_silence = self_fencing::controller_silence(metadata, self, step.now.mono);
    }

    /// Follows a change of the committed metadata.
    pub fn apply(&mut self, metadata: &Metadata, step: &mut StepContext, delta: &MetadataDelta) {
        if let Some(cluster) = metadata.image().cluster_id()
            && self.lifecycle.cluster_id() != Some(cluster)
        {
            cluster_id::join_cluster(metadata, &mut self.lifecycle, step, cluster.to_owned());
        }
        if delta.has_new_level {
            step.emit(Effect::OldestProtocol(metadata.image().level().oldest_protocol()));
        }
        if delta.has_new_voters {
            current_voters::voters_changed(metadata, self);
        }

        // The next change of the voters waits for a heartbeat, and a fenced broker shows that it is alive.
        if delta.has_new_voters || delta.is_self_fenced {
            self.lifecycle.beat_at(step.now.mono);
        }

        // An operator who unregisters a running broker does not want it back before somebody restarts it
        // (Kafka: `BrokerLifecycleManager` registers once).
        if delta.is_self_unregistered {
            step.warn(
                "this broker was unregistered: it leaves the cluster until it is started again",
            );
            self.lifecycle.taken_out = Some(metadata.run());
        }

        for (broker, in_order) in &delta.departed {
            self.delayed_metadata.left(*broker, *in_order, step.now.mono);
        }
    }

    /// Notes that the broker has opened its partitions. Its metadata log is complete by then.
    pub fn started(&mut self) {
        if let Some(quorum) = &mut self.metadata_log.quorum {
            quorum.trust_log();
        }
    }

    /// Sends the next heartbeat at once.
    pub fn beat_soon(&mut self, metadata: &Metadata, now: Instant) {
        if !metadata.has_ended() {
            self.lifecycle.beat_at(now);
        }
    }

    /// Sends a message to the active controller. If there is none, the message is dropped, and a
    /// sender that needs an answer retries.
    pub fn send_to_controller(&self, step: &mut StepContext, message: ToController) {
        if let Some(to) = self.metadata_log.known_controller() {
            step.send(to, PeerMessage::ToController(message));
        }
    }

    /// Returns when [`Membership::wake`] is needed next.
    #[inline]
    pub fn next_deadline(&self, metadata: &Metadata) -> Option<Instant> {
        earliest([
            driver::next_quorum_deadline(metadata, self),
            self.lifecycle.next_timer(),
            self.forwards.first_deadline(),
            self.decided_answers.next_deadline(),
            self.delayed_metadata.next_deadline(),
        ])
    }

    /// Handles what is due. The first wake begins the start.
    pub fn wake(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
    ) {
        if *metadata.phase() == Phase::Found {
            return replay::begin(metadata, replicas, self, step);
        }

        self.lifecycle.peers.end_grace(step.now.mono);
        if driver::next_quorum_deadline(metadata, self).is_some_and(|at| at <= step.now.mono) {
            drive_quorum(metadata, replicas, self, step, |quorum, now, log, out| {
                quorum.tick(now, log, out)
            });
        }

        shutdown::wake_member(metadata, replicas, self, step);
        forwarding::wake_forwards(&mut self.forwards, step);
        self.decided_answers.time_out(step);
    }

    /// Drops the requests of a closed connection.
    pub fn connection_closed(&mut self, conn: ConnId) {
        self.lifecycle.stale_askers.remove(&conn);
        self.forwards.gone(conn);
        self.decided_answers.gone(conn);
        self.held.retain(|held| !held.to.is_on(conn));
        self.delayed_metadata.gone(conn);
    }
}
