//! The messages that wait until the election state is durable.

use std::collections::VecDeque;

use quipu_protocol::ids::BrokerId;

use crate::quorum::election_state::{ElectionState, WriteId};
use crate::quorum::messages::Message;
use crate::quorum::outputs::Output;

/// The most messages that may wait. Beyond that, the oldest are dropped, as if they were lost on
/// the network.
const WAITING: usize = 1_000;

/// The messages that wait until the election state is durable.
#[derive(Clone, Debug, Default)]
pub(super) struct Outgoing {
    written: WriteId,
    kept: WriteId,
    waiting: VecDeque<(WriteId, BrokerId, Message)>,
}

impl Outgoing {
    pub(super) fn keep(&mut self, election: ElectionState, out: &mut Vec<Output>) {
        self.written.0 += 1;
        out.push(Output::Keep(self.written, election));
    }

    pub(super) fn send(&mut self, to: BrokerId, message: Message, out: &mut Vec<Output>) {
        if self.is_kept() {
            out.push(Output::Send(to, message));
        } else {
            self.waiting.push_back((self.written, to, message));
            if self.waiting.len() > WAITING {
                self.waiting.pop_front();
            }
        }
    }

    /// Sends the messages that waited for this write.
    pub(super) fn kept(&mut self, write: WriteId, out: &mut Vec<Output>) {
        self.kept = self.kept.max(write);
        while let Some((_, to, message)) =
            self.waiting.pop_front_if(|(write, _, _)| *write <= self.kept)
        {
            out.push(Output::Send(to, message));
        }
    }

    /// Returns whether the latest election state is durable.
    pub(super) fn is_kept(&self) -> bool {
        self.kept == self.written
    }
}
