//! This broker as a member of its cluster: its identity, its current run, and what it has heard
//! from the others (Kafka: `BrokerLifecycleManager`).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::broker::lifecycle::clock_verdict::ReceivedVerdict;
use crate::broker::lifecycle::peer_identities::PeerIdentities;
use crate::broker::lifecycle::stored_runs;
use crate::broker::lifecycle::stored_runs::Marks;
use crate::broker::metadata::state::peer_address;
use crate::cluster::registered_broker::{DirectoryId, PeerAddress, incarnation};
use crate::config::BrokerConfig;
use crate::ids::{BrokerId, ConnId};
use crate::mix::mix;
use crate::quorum::ElectionState;
use crate::replica::messages::Incarnation;
use crate::storage::ops::{Identity, Recovered};
use crate::time::{Instant, Now};

/// The state of this broker's membership in its cluster.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    pub(super) identity: Identity,
    /// True if this broker belongs to the cluster that `identity` names. Until then that is only
    /// the id of the cluster that it would form.
    pub(super) belongs: bool,
    /// The new id of the data directory, while it is being written: the directory is an older copy
    /// of another one.
    pub(super) next_directory: Option<DirectoryId>,
    pub(super) peer_address: PeerAddress,

    /// The incarnation of the current run.
    pub(super) run: Incarnation,
    /// The runs in this directory that the cluster may know.
    pub(super) runs: Vec<u64>,
    /// The marks of the data directory.
    pub(super) marks: Marks,
    /// How often the election state was written to this directory. It is the number of the next
    /// run.
    pub(super) writes: u32,
    /// True if the logs may lack records that an earlier run acknowledged before they were synced.
    pub(super) lost_tail: bool,

    /// False for a standalone broker, which has no controller to send heartbeats to.
    pub(super) sends_heartbeats: bool,
    pub(super) next_beat: Option<Instant>,
    /// The deadline of the hand-over before a shutdown.
    pub(super) leaves_by: Option<Instant>,
    /// The run that was unregistered while it was running.
    pub(super) taken_out: Option<Incarnation>,
    /// The run whose settings the committed metadata has.
    pub(super) settings_recorded: Option<Incarnation>,
    /// The last logged reason why this broker could not register.
    pub(super) refused: String,
    /// True if the controller has said that this broker is fenced, while its disk takes no writes.
    pub(super) has_withdrawn: bool,
    /// The earliest time for the next request that other replicas lead.
    pub(super) next_hand_over: Instant,
    /// The latest verdict on this broker's wall clock.
    pub(super) clock: Option<ReceivedVerdict>,
    /// The time on which most brokers last agreed, or the best guess at the start. A standalone
    /// broker has none.
    pub(super) agreed: Option<Now>,

    pub(crate) peers: PeerIdentities,
    /// The brokers whose addresses refuse connections and that have sent nothing since.
    pub(super) absent: BTreeSet<BrokerId>,
    /// The last leader of the metadata quorum other than this broker, and when its last message
    /// arrived.
    led_by: Option<(BrokerId, Instant)>,
    /// When the active controller last changed, or sent a message.
    pub(super) controller_heard: Option<Instant>,
    /// When the active controller last answered a heartbeat, or the broker became ready.
    pub(super) answered_at: Option<Instant>,
    /// The first heartbeat of a start.
    pub(super) starting_since: Option<Instant>,
    /// The connections that have asked for metadata since this broker was cut off, and when.
    pub(super) stale_askers: BTreeMap<ConnId, Instant>,
    /// Until when other brokers are not blamed for their silence, after this process was paused.
    pub(super) grace_until: Option<Instant>,
}

/// The role of a broker whose message has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sender {
    Controller,
    Other,
}

impl Lifecycle {
    /// Returns a member that the cluster does not know yet.
    pub(crate) fn new(found: &Recovered, config: &BrokerConfig, seed: u64) -> Lifecycle {
        // The same as `StepContext::draw` with a count of 0, which it never uses.
        let run = Incarnation(incarnation(found.run, mix(seed ^ mix(0))));

        Lifecycle {
            identity: found.identity.clone(),
            belongs: false,
            next_directory: None,
            peer_address: peer_address(config),
            sends_heartbeats: !config.is_alone(),
            run,
            runs: stored_runs::decode(&found.election),
            marks: Marks::new(run.0),
            writes: found.run,
            lost_tail: found.lost_tail,
            next_beat: None,
            leaves_by: None,
            taken_out: None,
            settings_recorded: None,
            refused: String::new(),
            has_withdrawn: false,
            next_hand_over: Instant::default(),
            clock: None,
            agreed: None,
            peers: PeerIdentities::default(),
            absent: BTreeSet::new(),
            led_by: None,
            controller_heard: None,
            answered_at: None,
            starting_since: None,
            stale_askers: BTreeMap::new(),
            grace_until: None,
        }
    }

    /// Returns the identity of the data directory.
    pub(crate) fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the incarnation of the current run.
    pub(crate) fn run(&self) -> Incarnation {
        self.run
    }

    /// Returns the runs in this directory that the cluster may know.
    pub(crate) fn runs(&self) -> &[u64] {
        &self.runs
    }

    /// Returns whether the logs may lack records that an earlier run acknowledged before they were
    /// synced.
    pub(crate) fn lost_tail(&self) -> bool {
        self.lost_tail
    }

    /// Returns the last reason why this broker could not register, or an empty string.
    pub(crate) fn refused(&self) -> &str {
        &self.refused
    }

    /// Returns what the other brokers have said of themselves.
    pub(crate) fn peers(&self) -> &PeerIdentities {
        &self.peers
    }

    /// Returns the contents of the next write of the election state, which stores the runs too.
    pub(crate) fn next_election_file(&mut self, election: &ElectionState) -> Bytes {
        self.writes = self.writes.saturating_add(1);
        stored_runs::encode(election, &self.runs)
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
        [self.next_beat, self.leaves_by, self.grace_until].into_iter().flatten().min()
    }

    /// Notes that the address of a broker refuses connections.
    pub(crate) fn mark_absent(&mut self, broker: BrokerId) {
        self.absent.insert(broker);
    }

    /// Notes that a message of a broker has arrived.
    pub(crate) fn mark_present(&mut self, broker: BrokerId) {
        self.absent.remove(&broker);
    }

    /// Returns the brokers whose addresses refuse connections and that have sent nothing since.
    pub(crate) fn absent(&self) -> impl Iterator<Item = BrokerId> {
        self.absent.iter().copied()
    }

    pub(crate) fn is_absent(&self, broker: BrokerId) -> bool {
        self.absent.contains(&broker)
    }

    /// Notes when the active controller, or the one before it, was last heard from.
    pub(crate) fn heard_from(&mut self, broker: BrokerId, sender: Sender, now: Instant) {
        if sender == Sender::Controller {
            self.controller_heard = Some(now);
        }

        if sender == Sender::Controller || self.led_by.is_some_and(|(last, _)| last == broker) {
            self.led_by = Some((broker, now));
        }
    }

    /// Forgets a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.stale_askers.remove(&conn);
    }

    /// Notes that another broker, or none, is the active controller now.
    pub(crate) fn controller_changed(&mut self, now: Instant) {
        self.controller_heard = Some(now);
    }

    /// Returns the last active controller other than this broker, and when its last message
    /// arrived.
    pub(crate) fn previous_controller(&self) -> Option<(BrokerId, Instant)> {
        self.led_by
    }
}
