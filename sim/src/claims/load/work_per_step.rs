//! B6: the work of a step is in proportion to what it receives and causes, and not to the
//! partitions of the broker.
//!
//! Work is counted in visits to replicas. A step may complete work that earlier ones have queued,
//! so unused allowance is saved, up to a few passes over all partitions. A change of the metadata
//! may concern all of them.

use quipu_protocol::ids::LogId;
use quipu_step::interface::{Effect, Input, Note, Request};
use quipu_step::peer::message::PeerMessage;

use super::Named;
use crate::claims::Verdict;

pub(crate) const CLAIM: Named = ("B6", "the work of a step is in proportion to its change");

/// The visits for a step, for each effect, and for each partition that a message names.
const VISITS_EACH: u64 = 16;
/// The passes over all partitions that periodic tasks may make in a second.
const PASSES_A_SECOND: u64 = 16;
/// The most allowance that is saved, in passes.
const SAVED_PASSES: u64 = 32;

/// The account of one broker.
pub(crate) struct WorkAccount {
    partitions: u64,
    /// The visits beyond the allowance so far.
    debt: u64,
    /// The time of the last step, in microseconds.
    stepped_at: u64,
}

impl WorkAccount {
    pub(crate) fn new(partitions: u64) -> WorkAccount {
        // A round completes hundreds of appends even if there is only one partition.
        WorkAccount { partitions: partitions.max(500), debt: 0, stepped_at: 0 }
    }

    /// Charges a step that has made so many visits.
    pub(crate) fn charge(
        &mut self,
        now: u64,
        visits: u64,
        input_size: usize,
        effects: &[Effect],
    ) -> Verdict {
        let size = (1 + input_size + effects.iter().map(size_of_effect).sum::<usize>()) as u64;
        let passed_us = now - std::mem::replace(&mut self.stepped_at, now);
        let allowed =
            size * VISITS_EACH + passed_us * PASSES_A_SECOND * self.partitions / 1_000_000;

        self.debt = (self.debt + visits).saturating_sub(allowed);
        if self.debt > SAVED_PASSES * self.partitions {
            return Err(format!(
                "a step of size {size} has visited {visits} replicas, and recent steps {} too many",
                self.debt
            ));
        }

        if effects.iter().any(|effect| {
            matches!(effect, Effect::Note(Note::Committed { log: LogId::METADATA, .. }))
        }) {
            self.debt = 0;
        }
        Ok(())
    }
}

/// Returns the partitions that an input names.
pub(crate) fn size_of_input(input: &Input) -> usize {
    match input {
        Input::Peer { message, .. } => size_of_message(message),
        Input::Request { request: Request::Produce(produce), .. } => {
            produce.topics.iter().map(|topic| topic.partitions.len()).sum()
        }
        _ => 0,
    }
}

fn size_of_effect(effect: &Effect) -> usize {
    match effect {
        Effect::Send { message, .. } => 1 + size_of_message(message),
        _ => 1,
    }
}

fn size_of_message(message: &PeerMessage) -> usize {
    match message {
        PeerMessage::ReplicaFetch(fetch) => fetch.partitions.len(),
        PeerMessage::ReplicaAnswer(answer) => answer.partitions.len(),
        PeerMessage::ReplicaFlushed(flushed) => flushed.logs.len(),
        _ => 0,
    }
}
