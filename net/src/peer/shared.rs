//! The state that all links of one broker share: its own identity, the links to other brokers, and
//! the connections from them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use bytes::Bytes;
use quipu_core::ids::BrokerId;
use quipu_core::peer::handshake::{self, Hello, Me, PeerIdentity};
use quipu_core::peer::message::Channel;

use crate::client_warnings::Complaints;
use crate::peer::counts::PeerStats;
use crate::peer::dialer;
use crate::peer::link::{Link, LinkStatus};
use crate::peer::queue::Queue;
use crate::peer::{Deliver, Heard, PeerLimits};
use crate::phase::Phases;
use crate::rt::{Clock, Notify, Spawner};
use crate::security::Security;
use crate::stats::add;

/// The resources and connections that all links of one broker share.
pub(super) struct Shared {
    pub(super) limits: PeerLimits,
    pub(super) security: Security,
    pub(super) seed: u64,
    pub(super) clock: Clock,
    pub(super) spawner: Spawner,
    pub(super) complaints: Complaints,
    pub(super) stats: PeerStats,
    /// Reaches [`Phase::Stopped`](crate::phase::Phase::Stopped) when the links are stopped.
    pub(super) phases: Phases,
    /// The callback for events. It is a weak reference because the callback holds the driver, which
    /// owns these links: with a strong one, neither would ever be dropped.
    deliver: Weak<Deliver>,
    around: Mutex<Around>,
}

/// The brokers that this broker is connected with. One lock protects all of it, so that a broker
/// that was just removed is not accepted again.
struct Around {
    me: Me,
    /// Brokers that speak only older versions of the protocol are refused.
    oldest_protocol: u16,
    links: BTreeMap<BrokerId, Arc<Link>>,
    /// The brokers without a known address. The link to such a broker uses the address in its
    /// greeting, and lasts as long as its connection.
    guests: BTreeSet<BrokerId>,
    /// The connections on which other brokers send messages.
    voices: BTreeMap<(BrokerId, Channel), Voice>,
}

/// The connection on which another broker sends messages.
struct Voice {
    /// Ends the connection.
    end: Arc<Notify>,
    incarnation: u64,
    /// The incarnation of the same broker whose connection was last replaced, by this connection or
    /// one before it.
    replaced: Option<u64>,
}

/// The permission to deliver messages as a certain broker. It ends when another connection of the
/// same broker gets it.
pub(super) struct Ear {
    shared: Arc<Shared>,
    pub(super) from: BrokerId,
    channel: Channel,
    /// The other broker's identity, from its greeting.
    pub(super) speaker: PeerIdentity,
    pub(super) end: Arc<Notify>,
    /// True if this incarnation of the broker had been replaced by another one and is back: two
    /// processes have the same `node.id`.
    pub(super) is_doubled: bool,
}

impl Drop for Ear {
    fn drop(&mut self) {
        let mut around = self.shared.around();
        let key = (self.from, self.channel);

        if around.voices.get(&key).is_some_and(|voice| Arc::ptr_eq(&voice.end, &self.end)) {
            around.voices.remove(&key);
            if self.channel == Channel::Control {
                around.forget_guest(self.from);
            }
        }
    }
}

impl Around {
    /// Ends the link to a broker without a known address.
    fn forget_guest(&mut self, id: BrokerId) {
        if self.guests.remove(&id)
            && let Some(link) = self.links.remove(&id)
        {
            link.end.notify_one();
        }
    }
}

impl Shared {
    /// Must be called within the runtime that the links are to run in.
    pub(super) fn new(
        (me, limits, seed): (Me, PeerLimits, u64),
        security: Security,
        deliver: Weak<Deliver>,
    ) -> Shared {
        let around = Around {
            me,
            oldest_protocol: *handshake::READS.start(),
            links: BTreeMap::new(),
            guests: BTreeSet::new(),
            voices: BTreeMap::new(),
        };
        Shared {
            limits,
            security,
            seed,
            clock: Clock::new(),
            spawner: Spawner::current(),
            complaints: Complaints::default(),
            stats: PeerStats::default(),
            phases: Phases::default(),
            deliver,
            around: Mutex::new(around),
        }
    }

    fn around(&self) -> MutexGuard<'_, Around> {
        self.around.lock().expect("no panic under this lock")
    }

    /// Returns the identity of this broker.
    pub(super) fn me(&self) -> Me {
        self.around().me.clone()
    }

    /// Reports that the host of a broker refuses connections at its address.
    pub(super) fn is_absent(&self, broker: BrokerId) {
        self.found(broker, Heard::Absent);
    }

    /// Reports that a broker has answered a greeting.
    pub(super) fn is_greeted(&self, by: PeerIdentity) {
        self.found(by.id, Heard::Greeted(by));
    }

    /// Reports that the link to a broker broke.
    pub(super) fn is_unlinked(&self, broker: BrokerId) {
        self.found(broker, Heard::Unlinked);
    }

    fn found(&self, broker: BrokerId, what: Heard) {
        if let Some(deliver) = self.deliver.upgrade() {
            deliver(broker, what);
        }
    }

    /// Queues an encoded message.
    pub(super) fn send(&self, to: BrokerId, channel: Channel, pieces: Vec<Bytes>, protocol: u16) {
        let now = self.clock.mono();
        let dropped = match self.around().links.get(&to) {
            Some(link) => link.channel(channel).push(pieces, now, protocol),
            None => 1,
        };
        if dropped > 0 {
            add(&self.stats.dropped, dropped);
        }
    }

    /// See [`crate::peer::Peers::set_addresses`].
    pub(super) fn set_addresses(self: &Arc<Shared>, mut addresses: BTreeMap<BrokerId, String>) {
        let mut around = self.around();
        addresses.remove(&around.me.id);
        let Around { links, guests, voices, .. } = &mut *around;
        guests.retain(|guest| !addresses.contains_key(guest));
        let stays = |id: &BrokerId| addresses.contains_key(id) || guests.contains(id);
        links.extract_if(.., |to, _| !stays(to)).for_each(|(_, link)| link.end.notify_one());
        voices
            .extract_if(.., |(from, _), _| !stays(from))
            .for_each(|(_, voice)| voice.end.notify_one());
        for (to, address) in addresses {
            let is_same = around.links.get(&to).is_some_and(|link| link.address == address);
            if !is_same {
                self.begin(&mut around, to, address);
            }
        }
    }

    /// See [`crate::peer::Peers::set_cluster`].
    pub(super) fn set_cluster(self: &Arc<Shared>, cluster: &str) {
        let mut around = self.around();
        if around.me.cluster.as_deref() == Some(cluster) {
            return;
        }
        around.me.cluster = Some(cluster.to_owned());
        self.begin_all(&mut around);
    }

    /// See [`crate::peer::Peers::set_identity`].
    pub(super) fn set_identity(
        self: &Arc<Shared>,
        directory: [u8; 16],
        incarnation: u64,
        runs: Vec<u64>,
    ) {
        let mut around = self.around();
        around.me = Me { directory, incarnation, runs, ..around.me.clone() };
        self.begin_all(&mut around);
    }

    /// See [`crate::peer::Peers::set_oldest_protocol`].
    pub(super) fn set_oldest_protocol(&self, oldest: u16) {
        self.around().oldest_protocol = oldest;
    }

    /// Reconnects all links, because this broker's greeting has changed and other brokers may
    /// answer it differently.
    fn begin_all(self: &Arc<Shared>, around: &mut Around) {
        for voice in std::mem::take(&mut around.voices).into_values() {
            voice.end.notify_one();
        }
        for guest in around.guests.clone() {
            around.forget_guest(guest);
        }
        let all: Vec<(BrokerId, String)> =
            around.links.iter().map(|(to, link)| (*to, link.address.clone())).collect();
        for (to, address) in all {
            self.begin(around, to, address);
        }
    }

    /// Starts a link, and ends the one that it replaces, if any.
    fn begin(self: &Arc<Shared>, around: &mut Around, to: BrokerId, address: String) {
        let old = around.links.get(&to).inspect(|old| old.end.notify_one());
        let queue = |channel| match old {
            Some(old) => old.channel(channel).take_queue(),
            None => Queue::new(self.limits.bounds()),
        };

        let link = Arc::new(Link::new(to, address, queue));
        around.links.insert(to, Arc::clone(&link));
        self.spawner.spawn(dialer::keep(Arc::clone(self), link));
    }

    /// Accepts the connection of a broker that has greeted, in place of its older connection.
    ///
    /// # Errors
    /// Returns the reason for a refusal: see [`hello::judge`].
    pub(super) fn admit(self: &Arc<Shared>, hello: &Hello) -> Result<Ear, String> {
        let mut around = self.around();
        let expected: BTreeSet<BrokerId> = around.links.keys().copied().collect();
        handshake::judge(hello, &around.me, &expected)?;
        handshake::recent_enough(hello, around.oldest_protocol)?;
        self.take_in(&mut around, hello)?;
        let from = hello.from;
        let end = Arc::new(Notify::new());
        let incarnation = hello.incarnation;
        let mut voice = Voice { end: Arc::clone(&end), incarnation, replaced: None };
        let mut is_doubled = false;
        if let Some(older) = around.voices.remove(&(from, hello.channel)) {
            older.end.notify_one();
            let is_same = older.incarnation == incarnation;
            voice.replaced = if is_same { older.replaced } else { Some(older.incarnation) };
            is_doubled = !is_same && older.replaced == Some(incarnation);
        }
        around.voices.insert((from, hello.channel), voice);

        // No message of another run may follow this greeting.
        let both = (from, Channel::Control)..=(from, Channel::Records);
        let others =
            around.voices.range(both).filter(|(_, voice)| voice.incarnation != incarnation);
        others.for_each(|(_, voice)| voice.end.notify_one());

        let speaker = hello.speaker();
        Ok(Ear { shared: Arc::clone(self), from, channel: hello.channel, speaker, end, is_doubled })
    }

    /// Opens a link to a broker without a known address, at the address in its greeting. The link
    /// lasts until an address is known or the broker's connection ends.
    fn take_in(self: &Arc<Shared>, around: &mut Around, hello: &Hello) -> Result<(), String> {
        let from = hello.from;
        let is_known = around.links.contains_key(&from) && !around.guests.contains(&from);
        let Some(address) = hello.address.as_ref().filter(|_| !is_known) else { return Ok(()) };
        if around.links.get(&from).is_some_and(|link| link.address == *address) {
            return Ok(());
        }
        if around.guests.len() >= self.limits.guests && !around.guests.contains(&from) {
            return Err(format!(
                "broker {} does not know broker {from}, and already accepts {} other unknown \
                 brokers",
                around.me.id, self.limits.guests
            ));
        }
        around.guests.insert(from);
        self.begin(around, from, address.clone());
        Ok(())
    }

    /// Returns whether any messages are on their way out.
    pub(super) fn is_busy(&self) -> bool {
        self.around().links.values().any(|link| link.is_busy())
    }

    /// Returns the status of each link.
    pub(super) fn links(&self) -> BTreeMap<BrokerId, LinkStatus> {
        self.around().links.iter().map(|(to, link)| (*to, link.status())).collect()
    }
}
