//! The leader's end of a link: the fetch that each follower has parked here, and which of its
//! partitions have new results.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Instant;

use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::fetch_session::FollowerSession;
use crate::replica::follower_read::{FollowerRead, Room, Share};
use crate::replica::messages::{FetchResult, Incarnation, Position, ReplicaAnswer, ReplicaFetch};

/// The part of an answer that in-sync partitions leave to those that catch up: one quarter.
pub const LEFT_TO_CATCH_UP: usize = 4;

/// The fetches of all followers that are parked at this broker.
#[derive(Clone, Debug)]
pub struct Serving {
    /// The longest time that a fetch is parked (`replica.fetch.wait.max.ms`).
    park: Duration,
    sessions: BTreeMap<BrokerId, FollowerSession>,
    /// How many times a part of the quota was given to a follower.
    turns: u64,
}

/// The result of a received fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Received {
    /// The fetch is parked. The caller must now pass on the position of each partition
    /// ([`crate::replica::leader::Leading::fetched`]), and may then answer at once
    /// ([`Serving::answer`]).
    Parked,
    /// The fetch must be answered with `resync`: its sender has to send all positions again.
    Resync,
    /// The fetch is old or a duplicate, and is ignored.
    Dropped,
}

impl Serving {
    /// Creates the state without any parked fetches.
    pub fn new(park: Duration) -> Serving {
        Serving { park, sessions: BTreeMap::new(), turns: 0 }
    }

    /// Receives a fetch. `registered` is the current run of its sender according to the metadata. A
    /// fetch of any other run is rejected.
    pub fn receive(
        &mut self,
        now: Instant,
        from: BrokerId,
        fetch: &ReplicaFetch,
        registered: Option<Incarnation>,
    ) -> Received {
        if registered != Some(fetch.incarnation) {
            return Received::Resync;
        }

        let known = self.sessions.get_mut(&from).filter(|s| s.incarnation == fetch.incarnation);
        let session = match (known, fetch.amends) {
            (Some(session), _) if fetch.correlation <= session.last => return Received::Dropped,
            (Some(session), Some(amends)) if amends == session.last => session,
            (_, Some(_)) => return Received::Resync,
            (_, None) => {
                let before =
                    self.sessions.remove(&from).filter(|s| s.incarnation == fetch.incarnation);
                self.sessions
                    .entry(from)
                    .or_insert(FollowerSession::after(before, fetch.incarnation))
            }
        };

        session.amend(now, fetch);
        session.parked_until = now + self.park;
        Received::Parked
    }

    /// Returns the followers of any partition whose next fetch is overdue by less than `patience`.
    pub fn followers(&self, now: Instant, patience: Duration) -> impl Iterator<Item = BrokerId> {
        let fetches = move |it: &FollowerSession| now.since(it.parked_until) < patience;
        let sessions =
            self.sessions.iter().filter(move |(_, it)| fetches(it) && !it.held.is_empty());

        sessions.map(|(id, _)| *id)
    }

    /// Notes that a partition has changed: its log end, high watermark or log start, its replicas
    /// or leader epoch, or whether this broker leads it.
    pub fn changed(&mut self, log: LogId) {
        self.sessions.values_mut().filter(|s| s.held.contains_key(&log)).for_each(|s| s.queue(log));
    }

    /// Notes that a refusal has taken the place of a partition's answer, so that the follower lacks
    /// its offsets.
    pub fn withheld(&mut self, follower: BrokerId, log: LogId) {
        if let Some(held) =
            self.sessions.get_mut(&follower).and_then(|session| session.held.get_mut(&log))
        {
            held.last_sent = None;
        }
    }

    /// Lets these partitions go first in the next answer to a follower, because the last one had no
    /// room for them.
    pub fn serve_first(&mut self, follower: BrokerId, logs: &BTreeSet<LogId>) {
        if let Some(session) = self.sessions.get_mut(&follower).filter(|_| !logs.is_empty()) {
            session.put_first(logs);
        }
    }

    /// Returns the most record bytes for the next answer to a follower.
    pub fn max_bytes(&self, follower: BrokerId) -> usize {
        self.sessions.get(&follower).and_then(|session| session.window.room()).unwrap_or(0)
    }

    /// Notes that the in-sync replicas of a partition have changed. The quota may no longer apply
    /// to followers that wait for it there.
    pub fn isr_changed(&mut self, log: LogId) {
        self.sessions.values_mut().filter(|s| s.is_resting(log)).for_each(|s| s.queue(log));
    }

    /// Notes that the quota has changed, or the set of partitions that it applies to.
    pub fn quota_changed(&mut self) {
        self.sessions.values_mut().for_each(FollowerSession::rest_no_longer);
    }

    /// Returns the followers whose fetches may be answered now. Those that wait for the quota come
    /// before those that have had a part of it.
    pub fn due(&self, now: Instant) -> Vec<BrokerId> {
        let due = self.sessions.iter().filter(|(_, s)| s.is_due(now)).map(|(id, s)| (s.turn, *id));
        let mut due: Vec<(u64, BrokerId)> = due.collect();
        due.sort_unstable();
        due.into_iter().map(|(_, id)| id).collect()
    }

    /// Returns when a parked fetch must be answered, or may be because the quota has room.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.sessions.values().filter_map(FollowerSession::deadline).min()
    }

    /// Returns the answer to a follower's fetch, if there are new results or the fetch was parked
    /// for long enough. `look` returns what a partition has for it. In-sync partitions go first, or
    /// they would drop out of the ISR while others catch up. The caller must pass the complete
    /// answer to [`Serving::sent`].
    pub fn answer<R>(
        &mut self,
        now: Instant,
        to: BrokerId,
        mut look: impl FnMut(LogId, &Position, Incarnation, Room) -> FollowerRead<R>,
    ) -> Option<ReplicaAnswer<R>> {
        let session = self.sessions.get_mut(&to).filter(|session| session.window.is_open(now))?;
        let most = session.window.room()?;
        session.window.end_pause();
        session.wake(now);

        let mut partitions = Vec::new();
        let mut used = 0;
        let left = if session.has_behind() { most / LEFT_TO_CATCH_UP } else { 0 };
        for (in_sync, most) in [(true, most - left), (false, most)] {
            while used < most
                && let Some(log) = session.next(in_sync)
            {
                let room = Room { bytes: most - used, at_least_one: used == 0, sent_below: None };
                let Some((found, has_changed)) = session.look(log, room, &mut look) else {
                    continue;
                };

                if found.quota == Share::Taken {
                    self.turns += 1;
                    session.turn = self.turns;
                }

                if has_changed {
                    used += found.bytes;
                    partitions.push((log, found.answer));
                }
            }
        }
        session.queue_again();
        if partitions.is_empty() && !session.is_overdue(now) {
            return None;
        }

        let number = session.window.begin(now);
        Some(ReplicaAnswer {
            correlation: session.last,
            incarnation: session.incarnation,
            resync: false,
            partitions,
            number: Some(number),
        })
    }

    /// Notes that an answer has all its records and is sent. The next one may then continue it.
    pub fn sent<R: AsRef<[Batch]>>(
        &mut self,
        now: Instant,
        to: BrokerId,
        answer: &ReplicaAnswer<R>,
    ) {
        let Some(number) = answer.number else { return };
        let Some(session) = self.sessions.get_mut(&to) else { return };
        if session.incarnation != answer.incarnation || session.first > answer.correlation {
            return;
        }

        let mut bytes = 0;
        let mut ends = Vec::new();
        for (log, partition) in &answer.partitions {
            let (FetchResult::Records { records, .. }, Some(about)) =
                (&partition.news, partition.about)
            else {
                continue;
            };
            let last = records.as_ref().last().map(Batch::header);
            let end = last.map_or(about, |last| OffsetAndEpoch {
                epoch: last.leader_epoch,
                end: last.next_offset(),
            });

            session.sent(*log, number, about, end);
            bytes += records.as_ref().iter().map(Batch::size).sum::<usize>();
            ends.push((*log, end));
        }
        session.window.sent(now, bytes, ends);
    }

    /// Notes that the connection to a follower is lost. Unacknowledged answers may be lost, too: if
    /// there are any, returns an answer that makes the follower send all positions again.
    pub fn disconnected<R>(&self, follower: BrokerId) -> Option<ReplicaAnswer<R>> {
        let session = self.sessions.get(&follower).filter(|session| !session.window.is_empty())?;

        Some(ReplicaAnswer::resync(session.last, session.incarnation))
    }

    /// Returns whether no follower has fetched.
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Returns how many partitions wait for the quota, over all fetches.
    pub fn resting(&self) -> usize {
        self.sessions.values().map(FollowerSession::resting).sum()
    }
}
