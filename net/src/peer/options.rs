//! The options and limits of the links to other brokers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use quipu_protocol::ids::BrokerId;
use quipu_step::peer::backoff::Backoff;
use quipu_step::peer::handshake::Me;
use quipu_transport::security::Security;

use crate::peer::queue::Bounds;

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
    /// The most accepted connections that have not sent a handshake yet.
    pub unfinished: usize,
    /// The most brokers without a known address to which a link is opened, at the address in their
    /// handshake.
    pub guests: usize,
    /// The timeout of a handshake and its answer.
    pub handshake: Duration,
    /// The timeout for connecting to one address, after the lookup of the name.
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
    pub(super) fn bounds(&self) -> Bounds {
        Bounds { frames: self.queue_messages, bytes: self.queue_bytes, wait: self.queue_wait }
    }
}
