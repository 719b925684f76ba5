//! The links to other brokers. Each broker opens a connection to the others and sends its
//! messages on it. A leader opens a second one for the records of each follower, so that no
//! heartbeat waits behind them. In a large cluster, two brokers without a vote connect only once they
//! have something to say.
//!
//! Messages may be lost. If a link is down or too slow, the oldest messages are dropped and
//! counted. A message is delivered only after it was read completely and checked. The messages of
//! one connection arrive in order; the order across a reconnect is not guaranteed.

mod connect;
mod counts;
mod dialer;
pub mod discovery;
mod error;
mod event;
mod inbound;
mod link;
mod link_changes;
mod listener;
mod options;
mod outage;
mod queue;
mod shared;
mod stream;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quipu_protocol::ids::BrokerId;
use quipu_step::peer::frame;
use quipu_step::peer::handshake::Me;
use quipu_step::peer::message::PeerMessage;
use quipu_transport::rt::{self, Listener};

use crate::peer::event::Deliver;
use crate::peer::listener::PeerListener;
use crate::peer::shared::Shared;
use crate::phase::Phase;
use crate::stats::add;

pub use counts::PeerCounts;
pub use error::{DiscoveryError, HandshakeReadError, InvalidFrame, StreamError};
pub use event::PeerEvent;
pub use link::LinkStatus;
pub use options::{PeerLimits, PeerOptions};

/// The time between two checks whether a stopping broker has written all its messages.
const DRAIN_PAUSE: Duration = Duration::from_millis(2);

/// The links of one broker to all others. Dropping it ends them.
pub struct Peers {
    shared: Arc<Shared>,
    local: SocketAddr,
}

/// Links that have not started yet.
pub(crate) struct Links {
    shared: Arc<Shared>,
    listener: PeerListener,
    addresses: BTreeMap<BrokerId, String>,
}

impl Links {
    /// Starts to listen, and connects to all other brokers.
    pub(crate) fn begin(self) {
        self.shared.spawner.spawn(self.listener.serve());
        self.shared.table().voters = self.addresses.clone();
        link_changes::set_addresses(&self.shared, self.addresses);
    }
}

impl Peers {
    /// Listens and begins to connect to all other brokers. Must be called within the runtime that
    /// the links are to run in.
    ///
    /// `deliver` is dropped only after the links have ended: see [`Peers::stop`].
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    pub async fn start(
        options: PeerOptions,
        deliver: impl Fn(BrokerId, PeerEvent) + Send + Sync + 'static,
    ) -> io::Result<Peers> {
        let listener = Listener::bind(options.listen).await?;
        let (peers, links) = Peers::prepare(listener, options, deliver)?;
        links.begin();
        Ok(peers)
    }

    /// Does what [`Peers::start`] does, on a port that is already bound, but does not start the
    /// links. The caller starts them once it is ready for their events. Brokers that wait in the
    /// port's backlog are answered then.
    pub(crate) fn prepare(
        listener: Listener,
        options: PeerOptions,
        deliver: impl Fn(BrokerId, PeerEvent) + Send + Sync + 'static,
    ) -> io::Result<(Peers, Links)> {
        let local = listener.local_addr()?;
        let deliver: Arc<Deliver> = Arc::new(deliver);
        let addresses = options.addresses.clone();
        let shared = Arc::new(Shared::new(options, Arc::downgrade(&deliver)));

        let listener = PeerListener::new(Arc::clone(&shared), listener, deliver);
        let links = Links { shared: Arc::clone(&shared), listener, addresses };
        Ok((Peers { shared, local }, links))
    }

    /// Returns the address at which other brokers connect.
    pub fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Queues a message for a broker, without waiting. If the queue is full, its oldest messages
    /// are dropped. A message to a broker without a known address is dropped, and so is one that is
    /// too large for a frame.
    pub fn send(&self, to: BrokerId, message: PeerMessage) {
        let channel = message.channel();
        let dropped = match frame::encode(message) {
            Ok(pieces) => self.shared.table().links.get(&to).map_or(1, |link| {
                link.need();
                link.channel(channel).push(pieces, self.shared.clock.mono())
            }),
            Err(why) => {
                tracing::warn!(broker = to.0, "a message to broker {to} was dropped: {why}");
                1
            }
        };

        if dropped > 0 {
            add(&self.shared.stats.dropped, dropped);
        }
    }

    /// Sets the addresses of the other brokers.
    ///
    /// Links to brokers that are no longer listed end in both directions. Links to new brokers
    /// start. A link whose address has changed reconnects and keeps its queue. A broker that is not
    /// listed but has sent its own address keeps a link for as long as its connection lasts.
    pub fn set_addresses(&self, addresses: BTreeMap<BrokerId, String>) {
        link_changes::set_addresses(&self.shared, addresses);
    }

    /// Sets the voters with their addresses. Brokers that join are told them.
    pub fn set_voters(&self, voters: BTreeMap<BrokerId, String>) {
        let mut table = self.shared.table();
        table.voters = voters;
        link_changes::need_standing_links(&table);
    }

    /// Sets the cluster id, which a new node learns only after its start. All links reconnect,
    /// since some may lead to another cluster. Does nothing if the cluster id is already set to
    /// this one.
    pub fn set_cluster(&self, cluster: &str) {
        let mut table = self.shared.table();
        if table.me.cluster.as_deref() != Some(cluster) {
            table.me.cluster = Some(cluster.to_owned());
            link_changes::restart_links(&self.shared, &mut table);
        }
    }

    /// Sets the log directory's id and the runs that handshakes name. All links reconnect.
    pub fn set_identity(&self, directory: [u8; 16], incarnation: u64, runs: Vec<u64>) {
        let mut table = self.shared.table();
        table.me = Me { directory, incarnation, runs, ..table.me.clone() };
        link_changes::restart_links(&self.shared, &mut table);
    }

    /// Refuses brokers that speak only versions of the protocol older than `oldest` from now on.
    pub fn set_oldest_protocol(&self, oldest: u16) {
        self.shared.table().oldest_protocol = oldest;
    }

    /// Returns the status of each link that was needed so far.
    pub fn links(&self) -> BTreeMap<BrokerId, LinkStatus> {
        let table = self.shared.table();
        let needed = table.links.iter().filter(|(_, link)| link.is_needed());
        needed.map(|(to, link)| (*to, link.status())).collect()
    }

    /// Returns the counters since the start.
    pub fn counts(&self) -> PeerCounts {
        self.shared.stats.counts()
    }

    /// Waits until all messages queued for links that are up have been passed to the operating
    /// system, or until `limit` has passed. A stopping broker calls this so that its last messages
    /// are sent.
    pub async fn drained(&self, limit: Duration) {
        let is_busy = || self.shared.table().links.values().any(|link| link.is_busy());
        let written = async {
            while is_busy() {
                rt::sleep(DRAIN_PAUSE).await;
            }
        };
        rt::timeout(limit, written).await;
    }

    /// Ends all links and stops listening. Queued messages are dropped. Events may still be
    /// delivered until the tasks have noticed the stop; then the `deliver` callback is dropped.
    pub fn stop(&self) {
        self.shared.phases.reach(Phase::Stopped);
    }
}

impl Drop for Peers {
    fn drop(&mut self) {
        self.stop();
    }
}
