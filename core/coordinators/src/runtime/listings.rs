//! The ListTransactions requests whose pattern is still being matched.

use std::collections::VecDeque;

use quipu_base::caller::ReplyTo;
use quipu_protocol::ids::ConnId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::list_transactions::ListTransactionsRequest;

use crate::transaction::id_filter::IdFilter;

/// The most requests that wait.
const MAX_LISTINGS: usize = 8;
/// The time from one slice to the next, in milliseconds. It is longer than a slice takes.
const SLICE_EVERY_MS: i64 = 25;

/// A request, with the ids that are matched so far.
pub(crate) struct Listing {
    pub(crate) to: ReplyTo,
    pub(crate) request: ListTransactionsRequest,
    pub(crate) filter: IdFilter,
}

/// The requests, which take turns.
#[derive(Default)]
pub(crate) struct Listings {
    waiting: VecDeque<Listing>,
    next_slice: Instant,
}

impl Listings {
    pub(crate) fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_LISTINGS
    }

    pub(crate) fn push(&mut self, listing: Listing) {
        self.waiting.push_back(listing);
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.waiting.front().map(|_| self.next_slice)
    }

    /// Matches one slice, if it is due. Returns its request if that is complete now.
    pub(crate) fn advance(&mut self, now: Instant) -> Option<Listing> {
        let mut listing = self.waiting.pop_front_if(|_| self.next_slice <= now)?;
        self.next_slice = now.after_ms(SLICE_EVERY_MS);

        if listing.filter.advance() {
            return Some(listing);
        }
        self.waiting.push_back(listing);
        None
    }

    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.waiting.retain(|listing| !listing.to.is_on(conn));
    }
}
