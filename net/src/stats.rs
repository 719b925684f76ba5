//! The counters of the shell, for metrics.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use quipu_transport::histogram::Histogram;

use crate::request_metrics::RequestMetrics;

/// Counters since the start, and gauges. Written and read without the machine's lock.
#[derive(Debug, Default)]
pub struct Stats {
    /// The requests by API and topic.
    pub by_api: RequestMetrics,
    /// The time that each round of the lane took to become durable.
    pub syncs: Histogram,
    pub(crate) connections_open: AtomicU64,
    pub(crate) connections_refused: AtomicU64,
    pub(crate) connections_cut: AtomicU64,
    pub(crate) logins_failed: AtomicU64,
    pub(crate) throttled: AtomicU64,
    pub(crate) requests: AtomicU64,
    pub(crate) bytes_in: AtomicU64,
    pub(crate) bytes_out: AtomicU64,
    pub(crate) stored_ops: AtomicU64,
    pub(crate) disk_reads: AtomicU64,
    pub(crate) reads_ahead: AtomicU64,
}

/// The values of [`Stats`] at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Connections open now.
    pub connections_open: u64,
    /// Connections refused because a limit was reached.
    pub connections_refused: u64,
    /// Connections that the broker closed for a fault of the client: invalid input, stalls, or a
    /// failed produce request with `acks=0`. Idle connections are not counted.
    pub connections_cut: u64,
    /// TLS handshakes and SASL logins that failed.
    pub logins_failed: u64,
    /// How often a quota has muted a connection.
    pub throttled: u64,
    /// Requests decoded.
    pub requests: u64,
    /// Bytes read from clients.
    pub bytes_in: u64,
    /// Bytes written to clients.
    pub bytes_out: u64,
    /// Disk operations in the rounds of all lanes.
    pub stored_ops: u64,
    /// Reads of records from disk.
    pub disk_reads: u64,
    /// Fetches served from records that were read ahead.
    pub reads_ahead: u64,
}

impl Stats {
    /// Returns the current values.
    pub fn counts(&self) -> Counts {
        Counts {
            connections_open: self.connections_open.load(Relaxed),
            connections_refused: self.connections_refused.load(Relaxed),
            connections_cut: self.connections_cut.load(Relaxed),
            throttled: self.throttled.load(Relaxed),
            logins_failed: self.logins_failed.load(Relaxed),
            requests: self.requests.load(Relaxed),
            bytes_in: self.bytes_in.load(Relaxed),
            bytes_out: self.bytes_out.load(Relaxed),
            stored_ops: self.stored_ops.load(Relaxed),
            disk_reads: self.disk_reads.load(Relaxed),
            reads_ahead: self.reads_ahead.load(Relaxed),
        }
    }
}

/// Adds `n` to a counter.
pub(crate) fn add(counter: &AtomicU64, n: usize) {
    counter.fetch_add(n as u64, Relaxed);
}
