//! Answers that wait until several partitions are committed, until the disk is done, or until they
//! time out.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::caller::ReplyTo;
use quipu_protocol::ids::{ConnId, LogId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::{ErrorCode, Response};

/// The id of a waiting answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AnswerId(u64);

/// One thing that an answer waits for: the answer, and one of its topics and partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AnswerPart {
    pub(crate) answer: AnswerId,
    /// Index of the topic in the response, where it has topics.
    pub(crate) topic: usize,
    /// Index of the partition in the topic.
    pub(crate) partition: usize,
}

/// A response that is complete except for the parts that it waits for.
#[derive(Debug)]
pub(crate) struct Pending {
    /// The request that it answers.
    pub(crate) to: ReplyTo,
    /// The response if all parts succeed. The errors of failed parts are written into it.
    pub(crate) response: Response,
    /// The number of parts that are missing.
    outstanding: usize,
    deadline: Option<Instant>,
    pub(crate) take_back: Option<TakeBack>,
}

/// Replaces a response that reports something which was not committed by one with an error.
/// Returns `None` if the response has no place for that.
pub type TakeBack = fn(Response, ErrorCode) -> Option<Response>;

/// A response of a coordinator that depends on records which may not be committed yet.
pub struct CommitWait {
    /// The request.
    pub to: ReplyTo,
    /// The response if they are committed in time.
    pub response: Response,
    /// The logs with these records.
    pub logs: Vec<LogId>,
    /// The end of the wait.
    pub deadline: Instant,
    /// How the response becomes an error.
    pub take_back: TakeBack,
}

/// All waiting answers.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    next: u64,
    /// Boxed, because a response is large, and each removal moves its neighbours.
    pending: BTreeMap<AnswerId, Box<Pending>>,
    deadlines: BTreeSet<(Instant, AnswerId)>,
}

impl Answers {
    /// Reserves an id for an answer whose parts are not known yet.
    pub(crate) fn reserve(&mut self) -> AnswerId {
        self.next += 1;
        AnswerId(self.next)
    }

    /// Lets an answer wait for `parts` parts, until the deadline at most.
    pub(crate) fn wait(
        &mut self,
        id: AnswerId,
        to: ReplyTo,
        response: Response,
        parts: usize,
        deadline: Option<Instant>,
    ) -> &mut Pending {
        assert!(parts > 0, "an answer that waits for nothing");
        if let Some(at) = deadline {
            self.deadlines.insert((at, id));
        }

        let pending = Pending { to, response, outstanding: parts, deadline, take_back: None };
        self.pending.entry(id).or_insert(Box::new(pending))
    }

    /// Completes one part. Returns the answer if that was the last one.
    pub(crate) fn part_is_done(&mut self, id: AnswerId) -> Option<Pending> {
        let pending = self.pending.get_mut(&id)?;
        pending.outstanding -= 1;
        if pending.outstanding > 0 { None } else { self.take(id) }
    }

    /// Returns an answer that is still waiting, to write the error of a part into it.
    pub(crate) fn get_mut(&mut self, id: AnswerId) -> Option<&mut Pending> {
        self.pending.get_mut(&id).map(Box::as_mut)
    }

    /// Removes and returns an answer, whatever it still waits for.
    pub(crate) fn take(&mut self, id: AnswerId) -> Option<Pending> {
        let pending = self.pending.remove(&id)?;
        if let Some(at) = pending.deadline {
            self.deadlines.remove(&(at, id));
        }
        Some(*pending)
    }

    /// Removes and returns an answer that has timed out.
    pub(crate) fn expired(&mut self, now: Instant) -> Option<Pending> {
        let (at, id) = *self.deadlines.first()?;
        if at > now { None } else { self.take(id) }
    }

    /// Returns the requests whose answers wait.
    pub(crate) fn callers(&self) -> impl Iterator<Item = ReplyTo> {
        self.pending.values().map(|pending| pending.to)
    }

    /// Returns the next deadline.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Forgets the answers of a closed connection.
    pub(crate) fn gone(&mut self, conn: ConnId) {
        let its: Vec<AnswerId> =
            self.pending.iter().filter(|(_, p)| p.to.is_on(conn)).map(|(id, _)| *id).collect();
        its.into_iter().for_each(|id| drop(self.take(id)));
    }
}
