//! Fetches that wait for more bytes (long polls), and their deadlines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quipu_base::caller::{Client, ReplyTo};
use quipu_protocol::ids::{ConnId, LogId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchRequest};
use quipu_protocol::wire::version_flags::VersionFlags;

use crate::fetch::fetch_id::FetchId;
use crate::fetch::fetch_sessions::{FetchSessions, SessionId};

/// A fetch that found too few bytes.
#[derive(Debug)]
pub(crate) struct Parked {
    pub(crate) to: ReplyTo,
    pub(crate) from: Arc<Client>,
    pub(crate) request: FetchRequest,
    /// The fetch session, which contains the partitions.
    pub(crate) session: Option<SessionId>,
    /// What the request's version means.
    pub(crate) version_flags: VersionFlags,
    /// The logs at which the fetch is parked.
    pub(crate) logs: Vec<LogId>,
    /// What its partitions have for it, once a change has left it with too few bytes.
    pub(crate) available: Option<Available>,
    pub(crate) deadline: Instant,
}

/// The bytes that each partition has for a parked fetch.
#[derive(Debug, Default)]
pub(crate) struct Available {
    /// A request may name a partition more than once, so the key also has a number.
    partitions: BTreeMap<(LogId, usize), (FetchPartition, u64)>,
    bytes: u64,
}

impl Available {
    /// Adds a requested partition that has so many bytes.
    pub(crate) fn add(&mut self, log: LogId, asked: &FetchPartition, bytes: u64) {
        self.partitions.insert((log, self.partitions.len()), (asked.clone(), bytes));
        self.bytes += bytes;
    }

    /// Replaces the bytes of a partition.
    pub(crate) fn count(&mut self, log: LogId, bytes_for: impl Fn(&FetchPartition) -> u64) {
        for (_, (asked, bytes)) in self.partitions.range_mut((log, 0)..=(log, usize::MAX)) {
            self.bytes -= *bytes;
            *bytes = bytes_for(asked);
            self.bytes += *bytes;
        }
    }

    /// Returns the bytes of all partitions.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }
}

/// All parked fetches, and the fetch sessions.
#[derive(Debug, Default)]
pub(crate) struct Fetches {
    next: u64,
    parked: BTreeMap<(ConnId, u64), Parked>,
    deadlines: BTreeSet<(Instant, FetchId)>,
    /// The partitions that clients need not name again in each fetch.
    pub(crate) sessions: FetchSessions,
}

impl Fetches {
    /// Parks a fetch.
    pub(crate) fn park(&mut self, parked: Parked) -> FetchId {
        self.next += 1;
        let id = FetchId { number: self.next, conn: parked.to.connection() };

        self.sessions.parks(parked.session, Some(id));
        self.deadlines.insert((parked.deadline, id));
        self.parked.insert(id.key(), parked);
        id
    }

    /// Returns a parked fetch.
    pub(crate) fn get(&self, id: FetchId) -> Option<&Parked> {
        self.parked.get(&id.key())
    }

    /// Returns a parked fetch, to change it.
    pub(crate) fn get_mut(&mut self, id: FetchId) -> Option<&mut Parked> {
        self.parked.get_mut(&id.key())
    }

    /// Removes and returns a parked fetch. The caller must remove it from its partitions too.
    pub(crate) fn take(&mut self, id: FetchId) -> Option<Parked> {
        let parked = self.parked.remove(&id.key())?;
        self.sessions.parks(parked.session, None);
        self.deadlines.remove(&(parked.deadline, id));
        Some(parked)
    }

    /// Returns a fetch that has timed out.
    pub(crate) fn expired(&self, now: Instant) -> Option<FetchId> {
        self.deadlines.first().filter(|(at, _)| *at <= now).map(|(_, id)| *id)
    }

    /// Returns the next deadline.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Returns the parked fetches of a closed connection.
    pub(crate) fn gone(&self, conn: ConnId) -> Vec<FetchId> {
        let own = self.parked.range((conn, 0)..=(conn, u64::MAX));

        own.map(|(&(conn, number), _)| FetchId { number, conn }).collect()
    }
}
