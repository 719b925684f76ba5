//! The limits of the shell. A client that reaches one is slowed down or disconnected; memory stays
//! bounded.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use quipu_base::config::BrokerConfig;

use crate::connection_overrides;

/// Limits on what the shell accepts from clients, per client and in total. Kafka's name of a config
/// is in parentheses.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The most connections (`max.connections`).
    pub connections: usize,
    /// The most connections that the file descriptors allow, whatever `max.connections` becomes.
    pub connections_by_descriptors: usize,
    /// The most connections from one IP address (`max.connections.per.ip`).
    pub connections_per_ip: usize,
    /// The most connections from single IP addresses (`max.connections.per.ip.overrides`).
    pub connections_per_ip_overrides: BTreeMap<IpAddr, usize>,
    /// The size of the largest request accepted, in bytes, without its length prefix
    /// (`socket.request.max.bytes`).
    pub request_bytes: usize,
    /// The size of the largest request other than Produce, JoinGroup and SyncGroup, in bytes.
    pub other_request_bytes: usize,
    /// The same, before any request was decoded on the connection.
    pub first_request_bytes: usize,
    /// The bytes of all requests read and not yet answered (`queued.max.request.bytes`; unlike
    /// Kafka's, the default is a limit).
    pub queued_bytes: usize,
    /// The memory for decompressing batches while they are checked, in bytes, over all connections.
    /// A batch that needs more than this waits until all of it is free.
    pub unpacking_bytes: usize,
    /// The bytes of records read from disk for responses that are not yet sent, over all
    /// connections. A quarter of them is for read-ahead. Large requests without records share as many.
    pub answer_bytes: usize,
    /// The longest time between a response and the client's next fetch for its reads to count as
    /// sequential, so that records are read ahead. Records read ahead are kept as long.
    pub read_ahead: Duration,
    /// The most requests of one connection in progress.
    pub requests_in_flight: usize,
    /// The bytes of the requests of one connection in progress. A single larger request is still
    /// accepted, alone.
    pub bytes_in_flight: usize,
    /// The bytes waiting for the disk above which connections stop reading.
    pub lane_bytes: usize,
    /// The longest time that a connection may be idle with no request in progress
    /// (`connections.max.idle.ms`).
    pub idle: Duration,
    /// The longest time that a request that is arriving may make no progress. A client whose request
    /// takes longer than this is slow, and is disconnected if others need what it holds.
    pub stalled_request: Duration,
    /// The time after which a client that has not read a response is slow.
    pub stalled_answer: Duration,
    /// The most memory that the process may use, in bytes. New partitions that would not fit are
    /// refused.
    pub memory_bytes: Option<u64>,
}

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections: 10_000,
            connections_by_descriptors: usize::MAX,
            connections_per_ip: usize::MAX,
            connections_per_ip_overrides: BTreeMap::new(),
            request_bytes: 100 * MIB,
            other_request_bytes: 16 * MIB,
            first_request_bytes: 512 * KIB,
            queued_bytes: 256 * MIB,
            unpacking_bytes: 256 * MIB,
            answer_bytes: 256 * MIB,
            read_ahead: Duration::from_secs(1),
            requests_in_flight: 64,
            bytes_in_flight: 8 * MIB,
            lane_bytes: 64 * MIB,
            memory_bytes: None,
            idle: Duration::from_secs(600),
            stalled_request: Duration::from_secs(30),
            stalled_answer: Duration::from_secs(30),
        }
    }
}

impl Limits {
    /// Returns the limits that the configs set. Overrides for host names are left out: the caller
    /// looks them up.
    pub fn of(config: &BrokerConfig) -> Limits {
        let set = &config.limits;
        let overrides = &set.connections_per_ip_overrides;
        let to_usize = |limit: u32| usize::try_from(limit).unwrap_or(usize::MAX);
        Limits {
            connections: to_usize(set.connections),
            connections_per_ip: to_usize(set.connections_per_ip),
            connections_per_ip_overrides: connection_overrides::without_names(overrides),
            request_bytes: to_usize(set.request_bytes),
            queued_bytes: set
                .queued_bytes
                .map_or(usize::MAX, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX)),
            requests_in_flight: to_usize(set.requests_per_connection),
            bytes_in_flight: to_usize(set.bytes_per_connection),
            idle: set.idle_ms.map_or(Duration::MAX, Duration::from_millis),
            ..Limits::default()
        }
    }

    /// Sets the memory of the process. Each of the four budgets gets at most an eighth, unless a config says so.
    pub fn set_memory(&mut self, memory_bytes: Option<u64>, config: &BrokerConfig) {
        let most = memory_bytes.and_then(|bytes| usize::try_from(bytes / 8).ok());
        let most = most.unwrap_or(usize::MAX);

        self.memory_bytes = memory_bytes;
        self.unpacking_bytes = self.unpacking_bytes.min(most);
        self.answer_bytes = self.answer_bytes.min(most);

        if config.settings().get("queued.max.request.bytes").is_none() {
            self.queued_bytes = self.queued_bytes.min(most);
        }
    }

    /// Returns the time between two checks of all connections for missed deadlines.
    pub(crate) fn deadline_check_interval(&self) -> Duration {
        let shortest = self.idle.min(self.stalled_request).min(self.stalled_answer);
        (shortest / 4).clamp(Duration::from_millis(10), Duration::from_secs(1))
    }
}
