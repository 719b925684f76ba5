//! The bytes that wait for the disk.

use std::collections::VecDeque;

use crate::ids::WriteSequence;

/// Bytes that are not stored yet, each with the operation that completes them.
#[derive(Debug, Default)]
pub(crate) struct Backlog {
    parts: VecDeque<(WriteSequence, usize)>,
    bytes: usize,
    /// The bytes just before the last round of writes ended.
    before_round: usize,
}

impl Backlog {
    pub(crate) fn add(&mut self, mark: WriteSequence, bytes: usize) {
        self.parts.push_back((mark, bytes));
        self.bytes += bytes;
    }

    /// Removes the bytes of the operations that are done, whether they have succeeded or not.
    pub(crate) fn shorten(&mut self, done: WriteSequence) {
        self.before_round = self.bytes;

        while let Some((_, bytes)) = self.parts.pop_front_if(|(mark, _)| *mark <= done) {
            self.bytes -= bytes;
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the bytes now or just before the last round of writes ended, whichever is more.
    pub(crate) fn recent_bytes(&self) -> usize {
        self.bytes.max(self.before_round)
    }
}
