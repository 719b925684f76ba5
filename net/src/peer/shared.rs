//! The state that all links of one broker share: its own identity, the links to other brokers, and
//! the connections from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use quipu_protocol::ids::BrokerId;
use quipu_step::peer::handshake::{self, Me, PeerIdentity};
use quipu_step::peer::message::Channel;
use quipu_transport::rt::{Clock, Notify, Spawner};
use quipu_transport::security::Security;

use crate::client_warnings::ClientWarnings;
use crate::peer::counts::PeerStats;
use crate::peer::event::{Deliver, PeerEvent};
use crate::peer::link::Link;
use crate::peer::options::{PeerLimits, PeerOptions};
use crate::phase::Phases;

/// The resources and connections that all links of one broker share.
pub(super) struct Shared {
    pub(super) limits: PeerLimits,
    pub(super) security: Security,
    pub(super) seed: u64,
    pub(super) clock: Clock,
    pub(super) spawner: Spawner,
    pub(super) warnings: ClientWarnings,
    pub(super) stats: PeerStats,
    /// Reaches [`Phase::Stopped`](crate::phase::Phase::Stopped) when the links are stopped.
    pub(super) phases: Phases,
    /// The callback for events. It is a weak reference because the callback holds the driver, which
    /// owns these links: with a strong one, neither would ever be dropped.
    deliver: Weak<Deliver>,
    table: Mutex<PeerTable>,
}

/// The brokers that this broker is connected with. One lock protects all of it, so that a broker
/// that was just removed is not accepted again.
pub(super) struct PeerTable {
    pub(super) me: Me,
    /// Brokers that speak only older versions of the protocol are refused.
    pub(super) oldest_protocol: u16,
    pub(super) links: BTreeMap<BrokerId, Arc<Link>>,
    /// The brokers without a known address. The link to such a broker uses the address in its
    /// handshake, and lasts as long as its connection.
    pub(super) guests: BTreeSet<BrokerId>,
    /// The voters with their addresses, this broker included.
    pub(super) voters: BTreeMap<BrokerId, String>,
    /// The connections on which other brokers send messages.
    pub(super) inbound: BTreeMap<(BrokerId, Channel), InboundEntry>,
}

/// The entry of an [`InboundConnection`] in the table.
pub(super) struct InboundEntry {
    /// Ends the connection.
    pub(super) end: Arc<Notify>,
    pub(super) incarnation: u64,
    /// The incarnation of the same broker whose connection was last replaced, by this connection or
    /// one before it.
    pub(super) replaced: Option<u64>,
}

/// A connection on which another broker may send messages. It ends when a newer connection of the
/// same broker is admitted.
pub(super) struct InboundConnection {
    pub(super) shared: Arc<Shared>,
    pub(super) from: BrokerId,
    pub(super) channel: Channel,
    /// The other broker's identity, from its handshake.
    pub(super) identity: PeerIdentity,
    pub(super) end: Arc<Notify>,
    /// True if this incarnation of the broker had been replaced by another one and is back: two
    /// processes have the same `node.id`.
    pub(super) is_doubled: bool,
}

impl Drop for InboundConnection {
    fn drop(&mut self) {
        let mut table = self.shared.table();
        let key = (self.from, self.channel);

        if table.inbound.get(&key).is_some_and(|entry| Arc::ptr_eq(&entry.end, &self.end)) {
            table.inbound.remove(&key);
            if self.channel == Channel::Control {
                table.forget_guest(self.from);
            }
        }
    }
}

impl PeerTable {
    /// Returns the addresses that a broker gets when it joins: those of the voters, and that of a
    /// connected broker that already has its id.
    pub(super) fn members_for(&self, id: BrokerId) -> BTreeMap<BrokerId, String> {
        let is_connected = self.inbound.contains_key(&(id, Channel::Control));
        let namesake = self.links.get(&id).filter(|_| is_connected);

        let mut members = self.voters.clone();
        members.extend(namesake.map(|link| (id, link.address.clone())));
        members
    }

    /// Ends the link to a broker without a known address.
    pub(super) fn forget_guest(&mut self, id: BrokerId) {
        if self.guests.remove(&id)
            && let Some(link) = self.links.remove(&id)
        {
            link.end.notify_one();
        }
    }
}

impl Shared {
    /// Must be called within the runtime that the links are to run in.
    pub(super) fn new(options: PeerOptions, deliver: Weak<Deliver>) -> Shared {
        let PeerOptions { me, limits, seed, security, .. } = options;
        let table = PeerTable {
            me,
            oldest_protocol: *handshake::READS.start(),
            links: BTreeMap::new(),
            guests: BTreeSet::new(),
            voters: BTreeMap::new(),
            inbound: BTreeMap::new(),
        };

        Shared {
            limits,
            security,
            seed,
            clock: Clock::start(),
            spawner: Spawner::current(),
            warnings: ClientWarnings::default(),
            stats: PeerStats::default(),
            phases: Phases::default(),
            deliver,
            table: Mutex::new(table),
        }
    }

    pub(super) fn table(&self) -> MutexGuard<'_, PeerTable> {
        self.table.lock().expect("no panic under this lock")
    }

    /// Returns the identity of this broker.
    pub(super) fn me(&self) -> Me {
        self.table().me.clone()
    }

    /// Reports that a broker has answered a handshake. The answer may come late, from a run that has
    /// ended. So the connections of another run are closed, which then sends its handshake again.
    pub(super) fn report_handshake(&self, by: PeerIdentity) {
        let PeerIdentity { id, incarnation, .. } = by;
        self.report(id, PeerEvent::Handshake(by));

        for ((from, _), entry) in &self.table().inbound {
            if *from == id && entry.incarnation != incarnation {
                entry.end.notify_one();
            }
        }
    }

    /// Reports an event about a broker.
    pub(super) fn report(&self, broker: BrokerId, what: PeerEvent) {
        if let Some(deliver) = self.deliver.upgrade() {
            deliver(broker, what);
        }
    }
}
