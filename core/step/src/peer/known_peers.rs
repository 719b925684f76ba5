//! What this broker has heard from the others: their newest handshakes, and who is absent.

use std::collections::{BTreeMap, BTreeSet};

use quipu_metadata::Metadata;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;

use crate::peer::handshake::PeerIdentity;
use crate::peer::message::PeerMessage;
use crate::step_context::StepContext;

/// The most handshakes that are remembered. No cluster has more brokers than this.
pub const MAX_REMEMBERED: usize = 10_000;

/// The other brokers, as far as this one has heard from them.
#[derive(Debug, Default)]
pub struct KnownPeers {
    /// The newest handshake of each.
    newest: BTreeMap<BrokerId, PeerIdentity>,
    /// The brokers whose addresses refuse connections and that have sent nothing since.
    absent: BTreeSet<BrokerId>,
    /// The brokers that run a release before 1.0.0.
    too_old: BTreeSet<BrokerId>,
    /// The last leader of the metadata quorum other than this broker, and when its last message arrived.
    led_by: Option<(BrokerId, Instant)>,
    /// Until when other brokers are not blamed for their silence, after this process was paused.
    grace_until: Option<Instant>,
}

impl KnownPeers {
    /// Notes a handshake. Returns false if too many brokers are known already.
    pub fn remember(&mut self, peer: PeerIdentity) -> bool {
        self.too_old.remove(&peer.id);

        let has_room = self.newest.contains_key(&peer.id) || self.newest.len() < MAX_REMEMBERED;
        if has_room {
            self.newest.insert(peer.id, peer);
        }
        has_room
    }

    /// Returns the newest handshake of a broker.
    pub fn get(&self, broker: BrokerId) -> Option<&PeerIdentity> {
        self.newest.get(&broker)
    }

    /// Tells a broker that its directory is an older copy, and which run it lacks.
    pub fn report_later_run(&self, metadata: &Metadata, step: &mut StepContext, broker: BrokerId) {
        let mark = metadata.draft().newest_mark(broker);

        if let Some((directory, incarnation)) = self.directory_of(broker).zip(mark) {
            step.send(broker, PeerMessage::OlderCopy { directory, incarnation });
        }
    }

    /// Notes when the active controller, or the one before it, was last heard from.
    pub fn heard_from(&mut self, broker: BrokerId, is_controller: bool, now: Instant) {
        if is_controller || self.led_by.is_some_and(|(last, _)| last == broker) {
            self.led_by = Some((broker, now));
        }
    }

    /// Begins a time of grace, unless one is under way.
    pub fn begin_grace(&mut self, until: Instant) {
        self.grace_until.get_or_insert(until);
    }

    /// Returns when the time of grace ends.
    pub fn grace_until(&self) -> Option<Instant> {
        self.grace_until
    }

    /// Returns whether a broker runs on an older copy of its directory. Such a directory lacks the
    /// broker's latest votes and acknowledged records, so the broker's messages do not count.
    pub fn is_older_copy(&self, metadata: &Metadata, broker: BrokerId) -> bool {
        self.newest.get(&broker).is_some_and(|peer| {
            let PeerIdentity { directory, incarnation, runs, .. } = peer;
            metadata.draft().is_older_copy(broker, *directory, *incarnation, runs)
        })
    }

    /// Returns the data directory in a broker's last handshake.
    pub fn directory_of(&self, broker: BrokerId) -> Option<DirectoryId> {
        self.newest.get(&broker).map(|peer| peer.directory)
    }

    /// Returns the run in a broker's last handshake.
    pub fn run_of(&self, broker: BrokerId) -> Option<u64> {
        self.newest.get(&broker).map(|peer| peer.incarnation)
    }

    /// Notes that the address of a broker refuses connections.
    pub fn mark_absent(&mut self, broker: BrokerId) {
        self.absent.insert(broker);
        self.too_old.remove(&broker);
    }

    /// Notes that a broker runs a release before 1.0.0.
    pub fn mark_too_old(&mut self, broker: BrokerId) {
        self.too_old.insert(broker);
    }

    /// Notes that a message of a broker has arrived.
    pub fn mark_present(&mut self, broker: BrokerId) {
        self.absent.remove(&broker);
    }

    /// Returns the brokers whose addresses refuse connections and that have sent nothing since.
    pub fn absent(&self) -> impl Iterator<Item = BrokerId> {
        self.absent.iter().copied()
    }

    /// Returns whether the address of a broker refuses connections.
    pub fn is_absent(&self, broker: BrokerId) -> bool {
        self.absent.contains(&broker)
    }

    /// Returns the last active controller other than this broker, and when its last message
    /// arrived.
    pub fn previous_controller(&self) -> Option<(BrokerId, Instant)> {
        self.led_by
    }

    /// Ends the time of grace if it is over.
    pub fn end_grace(&mut self, now: Instant) {
        self.grace_until.take_if(|until| *until <= now);
    }

    /// Returns a deadline for the silence of other brokers, or the end of the time of grace if that
    /// is later.
    pub fn after_grace(&self, deadline: Instant) -> Instant {
        self.grace_until.map_or(deadline, |until| deadline.max(until))
    }

    /// Returns the brokers that have shaken hands.
    pub fn ids(&self) -> impl Iterator<Item = BrokerId> {
        self.newest.keys().copied()
    }

    /// Returns a broker that has shaken hands, and belongs to this cluster.
    pub fn first_of(&self, cluster: &str) -> Option<BrokerId> {
        self.newest
            .values()
            .find(|peer| peer.cluster.as_deref() == Some(cluster))
            .map(|peer| peer.id)
    }

    /// Returns the brokers whose release is known not to support a feature level.
    pub fn below(&self, level: FeatureLevel) -> impl Iterator<Item = BrokerId> {
        let protocol = level.oldest_protocol();
        let older = self.newest.values().filter(move |peer| peer.protocol < protocol);

        older.map(|peer| peer.id).chain(self.too_old.iter().copied())
    }
}
