//! The follower's end of a link: the fetches that this broker sends to a leader, for all partitions
//! that it follows there, and the answers that it accepts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;

use crate::replica::messages::{
    Incarnation, OnDisk, PartitionAnswer, Position, ReplicaAnswer, ReplicaFetch, ReplicaFlushed,
    Window,
};

/// The fetches that this broker sends to one leader.
///
/// This state is kept for the whole run of the broker, even while it follows no partition of that
/// leader: the correlation numbers of its fetches must never repeat.
///
/// A fetch names only the partitions whose position has changed since the last answered fetch.
/// After a timeout, a lost connection or a new partition, it names all of them. Each
/// fetch also acknowledges the answers before it, and the leader sends further ones without waiting
/// for that.
#[derive(Clone, Debug)]
pub struct ReplicaFetcher {
    leader: BrokerId,
    incarnation: Incarnation,
    limits: FetchLimits,
    /// The partitions that are followed there, each with the position that was last sent to the
    /// leader.
    followed: BTreeMap<LogId, Option<Position>>,
    changed: BTreeSet<LogId>,
    /// Those among them that [`ReplicaFetcher::tell`] has not looked at since they changed.
    unreported: Vec<LogId>,
    gone: BTreeSet<LogId>,
    last: u64,
    /// The last answered fetch, if the leader may still rely on its positions.
    amends: Option<u64>,
    under_way: Option<(u64, Instant)>,
    /// Whether a fetch has timed out since [`ReplicaFetcher::take_timeout`].
    has_timed_out: bool,
    is_paused: bool,
    /// The bytes that the leader may have in flight.
    window_bytes: u32,
    /// The numbered answers since the last fetch with all positions. `None` while one is due.
    answers: Option<Answers>,
}

#[derive(Clone, Copy, Debug)]
struct Answers {
    /// The fetch with all positions.
    first_fetch: u64,
    /// The number of the last answer that was taken.
    taken: u64,
}

/// A correlation number that no fetch has.
const NONE: u64 = 0;

/// The limits of fetches to a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchLimits {
    /// How long to wait for an answer before a fetch with all positions is sent
    /// (`replica.socket.timeout.ms`). This is longer than the leader parks a fetch.
    pub patience: Duration,
    /// How long to wait after the leader has rejected a fetch with all positions
    /// (`replica.fetch.backoff.ms`).
    pub backoff: Duration,
    /// The most record bytes in one answer (`replica.fetch.response.max.bytes`).
    pub max_bytes: u32,
}

impl ReplicaFetcher {
    /// Creates the state for a leader of which no partition is followed yet.
    pub fn new(leader: BrokerId, incarnation: Incarnation, limits: FetchLimits) -> ReplicaFetcher {
        ReplicaFetcher {
            leader,
            incarnation,
            limits,
            followed: BTreeMap::new(),
            changed: BTreeSet::new(),
            unreported: Vec::new(),
            gone: BTreeSet::new(),
            last: NONE,
            amends: None,
            under_way: None,
            has_timed_out: false,
            is_paused: false,
            window_bytes: 0,
            answers: None,
        }
    }

    /// Follows a partition of this leader, or follows it in a new epoch. The next fetch replaces
    /// the one in flight and includes this partition.
    pub fn follow(&mut self, log: LogId) {
        self.followed.insert(log, None);
        self.gone.remove(&log);
        self.start_over();
    }

    /// Stops following a partition of this leader. Answers about it are ignored from now on.
    pub fn unfollow(&mut self, log: LogId) {
        if self.followed.remove(&log).is_some() {
            self.gone.insert(log);
            self.changed.remove(&log);
        }
    }

    /// Notes that the log of a partition has changed, or that more of it is flushed.
    pub fn changed(&mut self, log: LogId) {
        if self.followed.contains_key(&log) {
            self.changed.insert(log);
            self.unreported.push(log);
        }
    }

    /// Notes that the connection to the leader is lost: the fetch in flight will not be answered.
    pub fn disconnected(&mut self) {
        self.start_over();
    }

    /// Notes that the bytes of an answer keep arriving, so that the fetch in flight does not time
    /// out.
    pub fn answer_arrives(&mut self, now: Instant) {
        if let Some((_, until)) = self.under_way.as_mut().filter(|(number, _)| *number != NONE) {
            *until = now + self.limits.patience;
        }
    }

    /// Holds back further fetches, or lets them go again. What is flushed meanwhile is still
    /// reported.
    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// Sets the record bytes that the leader may have in flight.
    pub fn set_window(&mut self, bytes: u32) {
        self.window_bytes = bytes;
    }

    /// Returns whether a fetch has timed out since the last call.
    pub fn take_timeout(&mut self) -> bool {
        std::mem::take(&mut self.has_timed_out)
    }

    fn start_over(&mut self) {
        self.under_way = None;
        self.amends = None;
        self.answers = None;
    }

    /// Returns the next fetch, if one is due. `position` returns this broker's position in a
    /// partition, or `None` if the partition cannot be followed now.
    pub fn ask(
        &mut self,
        now: Instant,
        mut position: impl FnMut(LogId) -> Option<Position>,
    ) -> Option<ReplicaFetch> {
        if let Some((number, _)) = self.under_way.filter(|(_, until)| *until <= now) {
            self.has_timed_out |= number != NONE;
            self.start_over();
        }
        let nothing = self.followed.is_empty() && self.gone.is_empty();
        if self.under_way.is_some() || nothing || self.is_paused {
            return None;
        }
        let partitions = self.positions(&mut position);
        self.last += 1;
        self.under_way = Some((self.last, now + self.limits.patience));

        let answers = self.answers.get_or_insert(Answers { first_fetch: self.last, taken: 0 });
        let window = Window { taken: answers.taken, bytes: self.window_bytes };
        Some(ReplicaFetch {
            correlation: self.last,
            incarnation: self.incarnation,
            amends: self.amends,
            partitions,
            gone: std::mem::take(&mut self.gone).into_iter().collect(),
            max_bytes: self.limits.max_bytes,
            window,
        })
    }

    /// Returns the positions to send: those that have changed since the fetch that is amended, or
    /// all.
    fn positions(
        &mut self,
        position: &mut impl FnMut(LogId) -> Option<Position>,
    ) -> Vec<(LogId, Position)> {
        let asked: Vec<LogId> = match self.amends {
            Some(_) => std::mem::take(&mut self.changed).into_iter().collect(),
            None => self.followed.keys().copied().collect(),
        };
        self.changed.clear();
        self.unreported.clear();

        let mut partitions = Vec::new();
        for log in asked {
            let sent = self.followed.get_mut(&log).expect("what changes is followed");
            match position(log) {
                Some(at) if self.amends.is_some() && *sent == Some(at) => {}
                Some(at) => {
                    *sent = Some(at);
                    partitions.push((log, at));
                }
                None => {
                    if sent.take().is_some() {
                        self.gone.insert(log);
                    }
                }
            }
        }

        partitions
    }

    /// Returns the part of an answer about partitions that are followed there. Only the next answer
    /// is used. Any other may be stale and describe logs that have changed since.
    pub fn take<R>(
        &mut self,
        now: Instant,
        from: BrokerId,
        answer: ReplicaAnswer<R>,
    ) -> Vec<(LogId, PartitionAnswer<R>)> {
        let Some(answers) = &mut self.answers else { return Vec::new() };
        let is_awaited = (answers.first_fetch..=self.last).contains(&answer.correlation)
            && (answer.resync || answer.number > Some(answers.taken));
        if from != self.leader || answer.incarnation != self.incarnation || !is_awaited {
            return Vec::new();
        }

        if answer.resync {
            // The leader does not know this run of the broker yet. Another fetch would be rejected
            // too until the leader has newer metadata, so this waits for the backoff.
            let rests = self.amends.is_none().then(|| (NONE, now + self.limits.backoff));
            self.start_over();
            self.under_way = rests;
            return Vec::new();
        }

        answers.taken += 1;
        if answer.number != Some(answers.taken) {
            // An answer is lost, and the leader believes that this broker has received it.
            self.start_over();
            return Vec::new();
        }

        self.under_way = None;
        self.amends = Some(self.last);
        let ours = answer.partitions.into_iter().filter(|(log, _)| self.followed.contains_key(log));
        let ours: Vec<_> = ours.collect();
        self.changed.extend(ours.iter().map(|(log, _)| *log));
        self.unreported.extend(ours.iter().map(|(log, _)| *log));
        ours
    }

    /// Returns the flushed offsets and durable log starts that the leader does not know yet, to
    /// send them at once while a fetch is in flight or held back. Otherwise the next fetch contains
    /// them.
    ///
    /// The message may get lost, since the next fetch repeats its content. `flushed` returns the
    /// progress in a partition, if there is any ([`crate::replica::follower::Following::flushed`]).
    pub fn tell(&mut self, flushed: impl FnMut(LogId) -> Option<OnDisk>) -> Option<ReplicaFlushed> {
        if self.under_way.is_none() && !self.is_paused {
            return None;
        }

        let unreported = self.unreported.drain(..).filter(|log| self.changed.contains(log));
        let logs: Vec<OnDisk> = unreported.filter_map(flushed).collect();
        (!logs.is_empty()).then_some(ReplicaFlushed { incarnation: self.incarnation, logs })
    }

    /// Returns when [`ReplicaFetcher::ask`] must be called next, unless something happens before.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.under_way.map(|(_, until)| until)
    }

    /// Returns the partitions that are followed there.
    pub fn followed(&self) -> impl Iterator<Item = LogId> + '_ {
        self.followed.keys().copied()
    }
}
