//! This broker as a member of its cluster: its identity, its current run, and what it has heard
//! from the others (Kafka: `BrokerLifecycleManager`).

pub(crate) mod clock_check;
pub(crate) mod cluster_id;
pub(crate) mod controller_responses;
pub(crate) mod cordon;
pub(crate) mod cut_off;
pub(crate) mod failure;
pub(crate) mod handshakes;
pub(crate) mod heartbeats;
pub(crate) mod incarnations;
pub(crate) mod own_pauses;
pub(crate) mod self_fencing;
pub(crate) mod shutdown;

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_base::config::BrokerConfig;
use quipu_base::config::cluster::RACK;
use quipu_log::replica::messages::Incarnation;
use quipu_metadata::cluster::broker_registration::RegistrationRequest;
use quipu_metadata::cluster::clock_check::ClockVerdict;
use quipu_metadata::cluster::registered_broker::{DirectoryId, PeerAddress, incarnation};
use quipu_metadata::cluster::remembered_settings::REMEMBERING_LEVEL;
use quipu_metadata::quorum::ElectionState;
use quipu_metadata::{Metadata, peer_address};
use quipu_protocol::ids::ConnId;
use quipu_protocol::mix::mix;
use quipu_protocol::time::{Instant, Now};
use quipu_step::peer::known_peers::KnownPeers;
use quipu_storage::ops::{Identity, Recovered};

use crate::lifecycle::incarnations::Marks;

/// The state of this broker's membership in its cluster.
#[derive(Debug)]
pub struct Lifecycle {
    pub(crate) identity: Identity,
    /// True if this broker belongs to the cluster that `identity` names. Until then that is only
    /// the id of the cluster that it would form.
    pub(crate) belongs: bool,
    /// The new id of the data directory, while it is being written: the directory is an older copy
    /// of another one.
    pub(crate) next_directory: Option<DirectoryId>,
    pub(crate) peer_address: PeerAddress,

    /// The runs in this directory that the cluster may know.
    pub(crate) runs: Vec<u64>,
    /// The marks of the data directory.
    pub(crate) marks: Marks,
    /// How often the election state was written to this directory. It is the number of the next
    /// run.
    pub(crate) writes: u32,
    /// True if the logs may lack records that an earlier run acknowledged before they were synced.
    pub(crate) lost_tail: bool,

    /// False for a standalone broker, which has no controller to send heartbeats to.
    pub(crate) sends_heartbeats: bool,
    pub(crate) next_beat: Option<Instant>,
    /// The deadline of the hand-over before a shutdown.
    pub(crate) leaves_by: Option<Instant>,
    /// The run that was unregistered while it was running.
    pub(crate) taken_out: Option<Incarnation>,
    /// The run whose settings the committed metadata has.
    pub(crate) settings_recorded: Option<Incarnation>,
    /// The last logged reason why this broker could not register.
    pub(crate) refused: String,
    /// True if the controller has said that this broker is fenced, while its disk takes no writes.
    pub(crate) has_withdrawn: bool,
    /// The latest verdict on this broker's wall clock.
    pub(crate) clock: Option<ReceivedVerdict>,
    /// The time on which most brokers last agreed, or the best guess at the start. A standalone
    /// broker has none.
    pub(crate) agreed: Option<Now>,

    pub(crate) peers: KnownPeers,
    /// When the active controller last changed, or sent a message.
    pub(crate) controller_heard: Option<Instant>,
    /// When the active controller last answered a heartbeat, or the broker became ready.
    pub(crate) answered_at: Option<Instant>,
    /// The first heartbeat of a start.
    pub(crate) starting_since: Option<Instant>,
    /// The connections that have asked for metadata since this broker was cut off, and when.
    pub(crate) stale_askers: BTreeMap<ConnId, Instant>,
}

impl Lifecycle {
    /// Returns a member that the cluster does not know yet.
    pub(crate) fn new(found: &Recovered, config: &BrokerConfig, run: Incarnation) -> Lifecycle {
        Lifecycle {
            identity: found.identity.clone(),
            belongs: false,
            next_directory: None,
            peer_address: peer_address(config),
            sends_heartbeats: !config.is_alone(),
            runs: incarnations::decode(&found.election),
            marks: Marks::new(run.0),
            writes: found.run,
            lost_tail: found.lost_tail,
            next_beat: None,
            leaves_by: None,
            taken_out: None,
            settings_recorded: None,
            refused: String::new(),
            has_withdrawn: false,
            clock: None,
            agreed: None,
            peers: KnownPeers::default(),
            controller_heard: None,
            answered_at: None,
            starting_since: None,
            stale_askers: BTreeMap::new(),
        }
    }

    /// Returns the identity of the data directory.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the runs in this directory that the cluster may know.
    pub fn runs(&self) -> &[u64] {
        &self.runs
    }

    /// Returns whether the logs may lack records that an earlier run acknowledged before they were
    /// synced.
    pub fn lost_tail(&self) -> bool {
        self.lost_tail
    }

    /// Returns the last reason why this broker could not register, or an empty string.
    pub fn refused(&self) -> &str {
        &self.refused
    }

    /// Returns what the other brokers have said of themselves.
    pub fn peers(&self) -> &KnownPeers {
        &self.peers
    }

    /// Returns the request with which this run asks to be registered.
    pub fn registration(&self, metadata: &Metadata) -> RegistrationRequest {
        let config = &metadata.config().cluster;
        let rack = metadata.config().settings().given(RACK);
        let may_remove = metadata.draft().level() >= REMEMBERING_LEVEL;

        RegistrationRequest {
            cluster_id: config.id.as_ref().unwrap_or(&self.identity.cluster_id).clone(),
            broker: metadata.me(),
            incarnation: metadata.run().0,
            directory: self.identity.directory_id,
            endpoints: metadata.endpoints().to_vec(),
            peer: self.peer_address.clone(),
            rack: rack.filter(|it| may_remove || !it.is_empty()).map(str::to_owned),
            lost_tail: self.lost_tail,
        }
    }

    /// Returns the contents of the next write of the election state, which stores the runs too.
    pub(crate) fn next_election_file(&mut self, election: &ElectionState) -> Bytes {
        self.writes = self.writes.saturating_add(1);
        incarnations::encode(election, &self.runs)
    }

    /// Schedules a heartbeat at once.
    pub(crate) fn beat_at(&mut self, now: Instant) {
        self.next_beat = self.sends_heartbeats.then_some(now);
    }

    /// Returns whether the broker is waiting for others to take over its partitions, so that it can
    /// stop.
    pub(crate) fn is_leaving(&self) -> bool {
        self.leaves_by.is_some()
    }

    /// Stops sending heartbeats.
    pub(crate) fn leave(&mut self) {
        self.next_beat = None;
        self.leaves_by = None;
    }

    /// Returns when the next heartbeat is due, or the hand-over or the time of grace ends.
    pub(crate) fn next_timer(&self) -> Option<Instant> {
        [self.next_beat, self.leaves_by, self.peers.grace_until()].into_iter().flatten().min()
    }
}

/// Returns the incarnation with which a broker begins. `seed` is the entropy of the process.
pub fn first_run(found: &Recovered, seed: u64) -> Incarnation {
    // The same as `StepContext::draw` with a count of 0, which it never uses.
    Incarnation(incarnation(found.run, mix(seed ^ mix(0))))
}

/// The latest verdict on this broker's clock: when it arrived by the monotonic clock, and what the
/// wall clock showed when the broker reported it. A verdict from before a jump therefore proves
/// nothing, however late it arrives.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedVerdict {
    pub(crate) verdict: ClockVerdict,
    pub(crate) at: Now,
}

impl ReceivedVerdict {
    /// Returns whether the wall clock has moved against the monotonic clock since the verdict, as
    /// after a jump.
    pub(crate) fn has_jumped(&self, now: Now, most_ms: i64) -> bool {
        let passed = now.mono.since(self.at.mono).as_millis() as i64;
        let shown = now.wall.0.saturating_sub(self.at.wall.0);
        shown.saturating_sub(passed).saturating_abs() > most_ms
    }
}
