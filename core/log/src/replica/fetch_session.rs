//! The session of one follower at a leader: what each side has last sent, and the order in which
//! partitions are checked for new results.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;

use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::follower_read::{FollowerRead, Room, Share};
use crate::replica::messages::{FetchResult, Incarnation, Position, ReplicaFetch};
use crate::replica::window::AnswerWindow;

/// A follower's last fetch, together with the positions that it amends.
#[derive(Clone, Debug)]
pub(super) struct FollowerSession {
    pub(super) incarnation: Incarnation,
    /// The fetch with all positions that began the session, and the last fetch.
    pub(super) first: u64,
    pub(super) last: u64,
    /// When the last fetch is answered even without new results, unless another answer is in
    /// flight.
    pub(super) parked_until: Instant,
    pub(super) window: AnswerWindow,
    pub(super) held: BTreeMap<LogId, CachedPartition>,
    /// The turn in which this follower last had a part of the quota. Turns are counted over all
    /// followers.
    pub(super) turn: u64,
    /// In-sync partitions that may have new results. Those that were served last are at the end, so
    /// that each has its turn.
    tail: VecDeque<LogId>,
    /// The same for partitions in which the follower is not in sync.
    behind: VecDeque<LogId>,
    /// The partitions in either queue. The value is true for `tail`.
    queued: BTreeMap<LogId, bool>,
    /// Partitions to check again for the next answer: first those that did not fit into this one,
    /// then those that had records in it.
    again: [Vec<LogId>; 2],
    /// The partitions in which the follower was in sync before it sent all positions again.
    in_sync: BTreeSet<LogId>,
    /// The partitions whose records wait for the quota, numbered in the order in which they began
    /// to wait.
    resting: BTreeMap<LogId, u64>,
    rests: u64,
    /// When the quota has room again, as last reported.
    rest_until: Instant,
}

/// What is known about one partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct CachedPartition {
    pub(super) position: Position,
    pub(super) last_sent: Option<FetchResult<()>>,
    /// Whether the follower was in sync at the last check.
    pub(super) in_sync: bool,
    ahead: Option<Ahead>,
}

/// Unacknowledged answers about a partition, of which each continues the one before.
#[derive(Clone, Copy, Debug)]
struct Ahead {
    /// The numbers of the first and the last of them.
    first: u64,
    last: u64,
    /// The end of the follower's log after the last.
    end: OffsetAndEpoch,
}

impl CachedPartition {
    /// Returns the end that the follower's log has after all answers in flight.
    fn expected_end(&self) -> OffsetAndEpoch {
        self.ahead.map_or(self.position.tip, |ahead| ahead.end)
    }
}

impl FollowerSession {
    pub(super) fn new(incarnation: Incarnation) -> FollowerSession {
        FollowerSession {
            incarnation,
            first: 0,
            last: 0,
            parked_until: Instant::default(),
            window: AnswerWindow::default(),
            held: BTreeMap::new(),
            turn: 0,
            tail: VecDeque::new(),
            behind: VecDeque::new(),
            queued: BTreeMap::new(),
            again: Default::default(),
            in_sync: BTreeSet::new(),
            resting: BTreeMap::new(),
            rests: 0,
            rest_until: Instant::default(),
        }
    }

    /// Starts a session in which the follower sends all positions again. It keeps its turn for the
    /// quota.
    pub(super) fn after(
        before: Option<FollowerSession>,
        incarnation: Incarnation,
    ) -> FollowerSession {
        let new = FollowerSession::new(incarnation);
        let Some(FollowerSession { turn, held, resting, rests, rest_until, .. }) = before else {
            return new;
        };
        let in_sync =
            held.into_iter().filter(|(_, held)| held.in_sync).map(|(log, _)| log).collect();
        FollowerSession { turn, in_sync, resting, rests, rest_until, ..new }
    }

    /// Applies a fetch to the session.
    pub(super) fn amend(&mut self, now: Instant, fetch: &ReplicaFetch) {
        if fetch.amends.is_none() {
            self.first = fetch.correlation;
        }
        self.last = fetch.correlation;
        for log in &fetch.gone {
            self.held.remove(log);
            self.resting.remove(log);
        }
        for (log, position) in &fetch.partitions {
            let before = self.held.get(log);
            let in_sync = before.map_or(self.in_sync.contains(log), |held| held.in_sync);
            let before = before.filter(|held| held.position.epoch == position.epoch);
            let ahead = before.and_then(|held| held.ahead);

            // The follower may have truncated or restarted its log. Then it must be sent everything
            // again.
            let before = before.filter(|held| {
                held.position.tip == position.tip || held.position.tip.end < position.tip.end
            });
            let last_sent = before
                .and_then(|held| held.last_sent)
                .filter(|last_sent| matches!(last_sent, FetchResult::Records { .. }));

            self.held
                .insert(*log, CachedPartition { position: *position, last_sent, in_sync, ahead });
            self.queue(*log);
        }
        self.in_sync.clear();

        for (log, (number, end)) in self.window.fetched(now, fetch.window, fetch.max_bytes) {
            self.acknowledged(log, number, end);
        }
    }

    /// Compares the follower's position with the end that an acknowledged answer should have led
    /// to.
    fn acknowledged(&mut self, log: LogId, number: u64, end: OffsetAndEpoch) {
        let Some(held) = self.held.get_mut(&log) else { return };
        let Some(ahead) = held.ahead.filter(|ahead| ahead.first <= number) else { return };

        if held.position.tip != end {
            // The follower has not used the answer, for example because its disk was full. It will
            // not use the later ones either, so the leader continues from its position.
            held.ahead = None;
            self.tell_again(log);
        } else if ahead.last == number {
            held.ahead = None;
        }
    }

    /// Notes that an answer takes the follower's log from `about` to `end`.
    pub(super) fn sent(
        &mut self,
        log: LogId,
        number: u64,
        about: OffsetAndEpoch,
        end: OffsetAndEpoch,
    ) {
        let Some(held) = self.held.get_mut(&log) else { return };

        if held.expected_end() == about {
            let first = held.ahead.map_or(number, |ahead| ahead.first);
            held.ahead = Some(Ahead { first, last: number, end });
        } else {
            // The follower has reported another position while the records were read.
            self.tell_again(log);
        }
    }

    fn tell_again(&mut self, log: LogId) {
        if let Some(held) = self.held.get_mut(&log) {
            held.last_sent = None;
        }
        self.queue(log);
    }

    /// Checks a partition. Returns what it has for the follower, and whether that must be sent.
    pub(super) fn look<R>(
        &mut self,
        log: LogId,
        room: Room,
        look: &mut impl FnMut(LogId, &Position, Incarnation, Room) -> FollowerRead<R>,
    ) -> Option<(FollowerRead<R>, bool)> {
        let Some(held) = self.held.get_mut(&log) else {
            self.resting.remove(&log);
            return None;
        };
        let room = Room { sent_below: held.ahead.map(|ahead| ahead.end.end), ..room };
        let mut found = look(log, &held.position, self.incarnation, room);

        // Only records continue the answers in flight. Every other result is about the position
        // that the follower has sent.
        found.answer.about = Some(match found.answer.news {
            FetchResult::Records { .. } => held.expected_end(),
            _ => held.position.tip,
        });
        held.in_sync = found.in_sync;
        let result = Some(found.answer.news.marks());
        let has_changed = found.bytes > 0 || held.last_sent != result;
        if has_changed {
            held.last_sent = result;
        }
        if found.bytes > 0 || found.more {
            self.again[usize::from(found.bytes > 0)].push(log);
        }
        match found.quota {
            Share::Awaited(until) => self.rest(log, until),
            Share::None | Share::Taken => drop(self.resting.remove(&log)),
        }
        Some((found, has_changed))
    }

    /// Queues a partition to be checked.
    pub(super) fn queue(&mut self, log: LogId) {
        let in_sync = self.held.get(&log).is_some_and(|held| held.in_sync);
        if let Entry::Vacant(place) = self.queued.entry(log) {
            place.insert(in_sync);
            if in_sync { self.tail.push_back(log) } else { self.behind.push_back(log) }
        }
    }

    /// Queues the partitions to check again. Those that did not fit come before those that had
    /// records in the answer.
    pub(super) fn queue_again(&mut self) {
        let again = std::mem::take(&mut self.again);
        again.into_iter().flatten().for_each(|log| self.queue(log));
    }

    /// Moves these partitions to the front of their queues, in their order there.
    pub(super) fn put_first(&mut self, logs: &BTreeSet<LogId>) {
        for queue in [&mut self.tail, &mut self.behind] {
            queue.make_contiguous().sort_by_cached_key(|log| !logs.contains(log));
        }
    }

    /// Takes the next partition to check, of the in-sync ones or of the others.
    pub(super) fn next(&mut self, in_sync: bool) -> Option<LogId> {
        let log = if in_sync { self.tail.pop_front() } else { self.behind.pop_front() }?;
        self.queued.remove(&log);
        Some(log)
    }

    /// Returns whether there are partitions to check in which the follower is not in sync.
    pub(super) fn has_behind(&self) -> bool {
        !self.behind.is_empty()
    }

    /// Notes that a partition waits until the quota has room. It keeps its place in the order of
    /// waiting.
    fn rest(&mut self, log: LogId, until: Instant) {
        self.rests += 1;
        self.resting.entry(log).or_insert(self.rests);
        self.rest_until = until;
    }

    /// Returns how many partitions wait for the quota.
    pub(super) fn resting(&self) -> usize {
        self.resting.len()
    }

    /// Returns whether a partition waits for the quota.
    pub(super) fn is_resting(&self, log: LogId) -> bool {
        self.resting.contains_key(&log)
    }

    /// Makes all waiting partitions due for a check, because the quota or the set of its partitions
    /// has changed.
    pub(super) fn rest_no_longer(&mut self) {
        self.rest_until = Instant::default();
    }

    /// Once the quota has room again, queues the partitions that wait for it before the others, the
    /// longest waiting first.
    pub(super) fn wake(&mut self, now: Instant) {
        if !self.is_rested(now) {
            return;
        }

        let mut waited: Vec<(u64, LogId)> =
            self.resting.iter().map(|(log, since)| (*since, *log)).collect();
        waited.sort_unstable();
        self.behind.retain(|log| !self.resting.contains_key(log));

        for (_, log) in waited.into_iter().rev() {
            if *self.queued.entry(log).or_insert(false) {
                continue;
            }
            self.behind.push_front(log);
        }
    }

    fn is_rested(&self, now: Instant) -> bool {
        !self.resting.is_empty() && self.rest_until <= now
    }

    /// Returns whether the follower's fetch may be answered now.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        let ready = !self.queued.is_empty() || self.is_rested(now);
        self.window.is_open(now) && (ready || self.is_overdue(now))
    }

    /// Returns whether the follower must get an answer even without new results, to know that its
    /// leader is alive.
    pub(super) fn is_overdue(&self, now: Instant) -> bool {
        self.window.is_empty() && self.parked_until <= now
    }

    /// Returns when the follower's fetch must be checked, unless something happens before.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.window.room()?;

        let paused_until = self.window.paused_until();
        let idle = self.window.is_empty().then_some(self.parked_until);
        let unpaused = paused_until.filter(|_| !self.queued.is_empty());
        let quota = (!self.resting.is_empty())
            .then(|| self.rest_until.max(paused_until.unwrap_or_default()));

        [idle, unpaused, quota].into_iter().flatten().min()
    }
}
