//! The counters of the links to other brokers, for metrics.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// Counters since the start. Written and read without locks.
#[derive(Debug, Default)]
pub(super) struct PeerStats {
    pub(super) sent: AtomicU64,
    pub(super) dropped: AtomicU64,
    pub(super) received: AtomicU64,
    pub(super) bytes_out: AtomicU64,
    pub(super) bytes_in: AtomicU64,
    pub(super) linked: AtomicU64,
    pub(super) accepted: AtomicU64,
    pub(super) doubled: AtomicU64,
    pub(super) refused: AtomicU64,
    pub(super) cut: AtomicU64,
}

/// The values of the counters at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeerCounts {
    /// Messages passed to the operating system for sending.
    pub sent: u64,
    /// Messages dropped before they were sent: the queue was full, or the broker had no known
    /// address.
    pub dropped: u64,
    /// Messages delivered.
    pub received: u64,
    /// Bytes written, without handshakes.
    pub bytes_out: u64,
    /// Bytes read, without handshakes.
    pub bytes_in: u64,
    /// Times that a link of this broker was established.
    pub linked: u64,
    /// Connections accepted from other brokers.
    pub accepted: u64,
    /// Accepted connections of a broker whose `node.id` is used by two processes.
    pub doubled: u64,
    /// Connections refused: not a broker, another cluster, or too many at once.
    pub refused: u64,
    /// Connections closed after they were accepted, for invalid frames or for silence.
    pub cut: u64,
}

impl PeerStats {
    pub(super) fn counts(&self) -> PeerCounts {
        PeerCounts {
            sent: self.sent.load(Relaxed),
            dropped: self.dropped.load(Relaxed),
            received: self.received.load(Relaxed),
            bytes_out: self.bytes_out.load(Relaxed),
            bytes_in: self.bytes_in.load(Relaxed),
            linked: self.linked.load(Relaxed),
            accepted: self.accepted.load(Relaxed),
            doubled: self.doubled.load(Relaxed),
            refused: self.refused.load(Relaxed),
            cut: self.cut.load(Relaxed),
        }
    }
}
