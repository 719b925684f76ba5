//! Offsets that are being looked up in a time index, for ListOffsets.

use std::collections::BTreeMap;

use quipu_base::caller::ReplyTo;
use quipu_protocol::ids::{ConnId, LeaderEpoch, LogId, LookupId, Offset};
use quipu_storage::ops::{Found, Lookup};

use crate::waiting::delayed_answers::AnswerPart;

/// The lookups under way.
#[derive(Debug, Default)]
pub(crate) struct OffsetLookups {
    next: u64,
    under_way: BTreeMap<LookupId, OffsetLookup>,
    /// The progress of the lookups in tiered partitions, also of those for share groups.
    pub(crate) searches: BTreeMap<LookupId, TimeSearch>,
}

/// One lookup: the request that it belongs to, and the leader epoch in which it began.
#[derive(Debug)]
pub(crate) struct OffsetLookup {
    pub(crate) to: ReplyTo,
    pub(crate) part: AnswerPart,
    pub(crate) log: LogId,
    pub(crate) epoch: LeaderEpoch,
}

impl OffsetLookups {
    /// Forgets the lookups of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.under_way.retain(|_, asked| !asked.to.is_on(conn));
    }

    /// Adds a lookup and returns its id.
    pub(crate) fn begin(&mut self, asked: OffsetLookup) -> LookupId {
        let id = self.next_id();
        self.under_way.insert(id, asked);
        id
    }

    /// Returns an id that no other lookup has.
    pub(crate) fn next_id(&mut self) -> LookupId {
        self.next += 1;
        LookupId(self.next)
    }

    /// Removes a completed lookup. Returns `None` if its connection was closed.
    pub(crate) fn end(&mut self, lookup: LookupId) -> Option<OffsetLookup> {
        self.under_way.remove(&lookup)
    }
}

/// A lookup that goes through the objects of a partition, and then through its local log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeSearch {
    pub(crate) log: LogId,
    pub(crate) what: Lookup,
    pub(crate) below: Offset,
    /// The end of the object that is being searched, or the start of the local log.
    pub(crate) from: Offset,
    pub(crate) is_local: bool,
    pub(crate) best: Option<Found>,
}
