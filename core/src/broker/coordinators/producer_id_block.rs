//! The current block of producer ids, and the requests that wait for the next one.

use std::collections::VecDeque;

use crate::caller::ReplyTo;
use crate::ids::ConnId;

/// The current block of producer ids, and the requests that wait for the next one.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    pub(super) next: i64,
    pub(super) end: i64,
    pub(super) asked: bool,
    pub(super) waiting: VecDeque<ReplyTo>,
}

impl ProducerIds {
    /// Takes the next id, or `None` if the block is used up.
    pub(crate) fn take(&mut self) -> Option<i64> {
        let id = (self.next < self.end).then_some(self.next)?;
        self.next += 1;
        Some(id)
    }

    /// Returns whether a block was requested that has not arrived yet.
    pub(crate) fn is_asked(&self) -> bool {
        self.asked
    }

    /// Forgets the requests of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.waiting.retain(|to| !to.is_on(conn));
    }

    /// Lets a request wait for the next block.
    pub(crate) fn wait(&mut self, to: ReplyTo) {
        self.waiting.push_back(to);
    }

    /// Returns the requests that wait for ids, since the requested block will not arrive.
    pub(crate) fn give_up(&mut self) -> VecDeque<ReplyTo> {
        self.asked = false;
        std::mem::take(&mut self.waiting)
    }
}
