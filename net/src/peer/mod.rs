//! The links to other brokers. Each broker opens a connection to every other one and sends its
//! messages on it. A leader opens a second one for the records of each follower, so that no
//! heartbeat waits behind them.
//!
//! Messages may be lost. If a link is down or too slow, the oldest messages are dropped and
//! counted. A message is delivered only after it was read completely and checked. The messages of
//! one connection arrive in order; the order across a reconnect is not guaranteed.

mod counts;
mod dialer;
pub mod discovery;
mod ear;
mod entrance;
mod link;
mod outage;
mod queue;
mod shared;
mod stream;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quipu_core::ids::BrokerId;
use quipu_core::peer::backoff::Backoff;
use quipu_core::peer::frame;
use quipu_core::peer::handshake::{Me, PeerIdentity};
use quipu_core::peer::message::PeerMessage;

pub use counts::PeerCounts;
pub use link::LinkStatus;

use crate::peer::entrance::Entrance;
use crate::peer::queue::Bounds;
use crate::peer::shared::Shared;
use crate::phase::Phase;
use crate::rt::{self, Listener};
use crate::security::Security;
use crate::stats::add;

/// The time between two checks whether a stopping broker has written all its messages.
const DRAIN_PAUSE: Duration = Duration::from_millis(2);

/// The options for the links to other brokers.
#[derive(Clone, Debug)]
pub struct PeerOptions {
    /// The identity of this broker.
    pub me: Me,
    /// The address at which other brokers connect (`quipu.peer.listen`). Port 0 means any free
    /// port.
    pub listen: SocketAddr,
    /// The addresses of the other brokers, as `host:port`. An entry for this broker itself is
    /// ignored.
    pub addresses: BTreeMap<BrokerId, String>,
    /// The seed for the random part of the reconnect backoff.
    pub seed: u64,
    /// The limits of the links.
    pub limits: PeerLimits,
    /// How the links are secured.
    pub security: Security,
}

/// The limits of the links in memory and time.
#[derive(Clone, Debug)]
pub struct PeerLimits {
    /// The most messages queued for one link.
    pub queue_messages: usize,
    /// The most bytes queued for one link. A single larger message is still queued, alone.
    pub queue_bytes: usize,
    /// The longest time that a message waits for a link before it is dropped. After that time its
    /// sender has sent the request again.
    pub queue_wait: Duration,
    /// The most accepted connections that have not greeted yet.
    pub unfinished: usize,
    /// The most brokers without a known address to which a link is opened, at the address in their
    /// greeting.
    pub guests: usize,
    /// The timeout of a greeting and its answer.
    pub handshake: Duration,
    /// The timeout for connecting.
    pub connect: Duration,
    /// The interval of keep-alives on an idle link. The other side answers about as often.
    pub keep_alive: Duration,
    /// The silence after which an accepted connection is closed.
    pub silence: Duration,
    /// The time without an answer to keep-alives after which a link counts as lost. It is shorter
    /// than TCP's own timeout, because TCP retries more and more rarely after a network partition.
    pub unanswered: Duration,
    /// The backoff between attempts to connect.
    pub backoff: Backoff,
}

impl Default for PeerLimits {
    fn default() -> PeerLimits {
        PeerLimits {
            queue_messages: 1024,
            queue_bytes: 32 << 20,
            queue_wait: Duration::from_secs(2),
            unfinished: 64,
            guests: 64,
            handshake: Duration::from_secs(5),
            connect: Duration::from_secs(3),
            keep_alive: Duration::from_secs(1),
            silence: Duration::from_secs(10),
            unanswered: Duration::from_secs(5),
            backoff: Backoff::default(),
        }
    }
}

impl PeerLimits {
    fn bounds(&self) -> Bounds {
        Bounds { frames: self.queue_messages, bytes: self.queue_bytes, wait: self.queue_wait }
    }
}

/// An event about another broker.
#[derive(Debug)]
pub enum Heard {
    /// It has greeted, or answered a greeting. This is always the first event of a connection.
    Greeted(PeerIdentity),
    /// It sent these messages: all that one read returned, in order, at least one.
    Said(Vec<PeerMessage>),
    /// Its host refuses connections at its address, so the broker does not run.
    Absent,
    /// The link to it was established and then broke.
    Unlinked,
}

/// The callback for events about other brokers. It runs on the task that has noticed the event, and
/// must not block.
pub(crate) type Deliver = dyn Fn(BrokerId, Heard) + Send + Sync;

/// The links of one broker to all others. Dropping it ends them.
pub struct Peers {
    shared: Arc<Shared>,
    local: SocketAddr,
}

/// Links that have not started yet.
pub(crate) struct Links {
    shared: Arc<Shared>,
    entrance: Entrance,
    addresses: BTreeMap<BrokerId, String>,
}

impl Links {
    /// Starts to listen, and connects to all other brokers.
    pub(crate) fn begin(self) {
        self.shared.spawner.spawn(self.entrance.serve());
        self.shared.set_addresses(self.addresses);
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
        deliver: impl Fn(BrokerId, Heard) + Send + Sync + 'static,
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
        deliver: impl Fn(BrokerId, Heard) + Send + Sync + 'static,
    ) -> io::Result<(Peers, Links)> {
        let local = listener.local_addr()?;
        let deliver: Arc<Deliver> = Arc::new(deliver);
        let shared = Shared::new(
            (options.me, options.limits, options.seed),
            options.security,
            Arc::downgrade(&deliver),
        );
        let shared = Arc::new(shared);
        let entrance = Entrance::new(Arc::clone(&shared), listener, deliver);
        let links = Links { shared: Arc::clone(&shared), entrance, addresses: options.addresses };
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
        match frame::encode(&message) {
            Ok(pieces) => self.shared.send(to, message.channel(), pieces, message.protocol()),
            Err(why) => {
                add(&self.shared.stats.dropped, 1);
                tracing::warn!("a message to broker {to} was dropped: {why}");
            }
        }
    }

    /// Sets the addresses of the other brokers.
    ///
    /// Links to brokers that are no longer listed end in both directions. Links to new brokers
    /// start. A link whose address has changed reconnects and keeps its queue. A broker that is not
    /// listed but has sent its own address keeps a link for as long as its connection lasts.
    pub fn set_addresses(&self, addresses: BTreeMap<BrokerId, String>) {
        self.shared.set_addresses(addresses);
    }

    /// Sets the cluster id, which a new node learns only after its start. All links reconnect,
    /// since some may lead to another cluster. Does nothing if the cluster id is already set to
    /// this one.
    pub fn set_cluster(&self, cluster: &str) {
        self.shared.set_cluster(cluster);
    }

    /// Sets the log directory's id and the runs that greetings name. All links reconnect.
    pub fn set_identity(&self, directory: [u8; 16], incarnation: u64, runs: Vec<u64>) {
        self.shared.set_identity(directory, incarnation, runs);
    }

    /// Refuses brokers that speak only versions of the protocol older than `oldest` from now on.
    pub fn set_oldest_protocol(&self, oldest: u16) {
        self.shared.set_oldest_protocol(oldest);
    }

    /// Returns the status of the link to each other broker.
    pub fn links(&self) -> BTreeMap<BrokerId, LinkStatus> {
        self.shared.links()
    }

    /// Returns the counters since the start.
    pub fn counts(&self) -> PeerCounts {
        self.shared.stats.counts()
    }

    /// Waits until all messages queued for links that are up have been passed to the operating
    /// system, or until `limit` has passed. A stopping broker calls this so that its last messages
    /// are sent.
    pub async fn drained(&self, limit: Duration) {
        let written = async {
            while self.shared.is_busy() {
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
