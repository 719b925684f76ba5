//! Following a leader: one fetch is always in flight, and only the answer to that fetch is used.

use quipu_log::log::Log;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Instant;

use crate::quorum::Quorum;
use crate::quorum::conflict::Conflict;
use crate::quorum::election_state::ElectionState;
use crate::quorum::messages::{Body, Fetch, QuorumAnswer, QuorumRefusal, QuorumRequest};
use crate::quorum::outputs::Output;
use crate::quorum::role::{FollowerState, QuorumRole};

/// A correlation number that no request has, because they start at one.
const NO_REQUEST: u64 = 0;

impl Quorum {
    /// Returns the next fetch.
    pub(super) fn fetch(&self, log: &Log) -> Fetch {
        let older =
            if let QuorumRole::Following(following) = &self.role { following.older } else { None };
        let log_end = older.unwrap_or_else(|| self.log_end(log));
        let flushed = self.counted_offset(log).min(log_end.end);

        Fetch { by: self.config.me, tip: log_end, flushed }
    }

    /// Sends the next fetch if none is in flight. Otherwise reports the flushed offset, if it has
    /// risen.
    pub(super) fn follow_on(&mut self, now: Instant, log: &Log, out: &mut Vec<Output>) {
        let QuorumRole::Following(following) = &self.role else { return };
        let leader = following.leader;
        let flushed = self.counted_offset(log);
        let waits = following.under_way.is_some_and(|(_, again)| now < again);
        let has_flushed_more = following.agrees && flushed > following.reported_flushed;
        let stores = following.gathering.as_ref().is_some_and(|snapshot| snapshot.whole);

        if !waits && !stores {
            let wanted =
                following.gathering.as_ref().map(|snapshot| snapshot.wants(self.config.me));
            let request =
                wanted.map_or_else(|| QuorumRequest::Fetch(self.fetch(log)), QuorumRequest::Piece);
            let correlation = self.ask(leader, request, out);
            let again = now + self.config.times.request;

            self.ask_for_epochs(log, out);
            self.following(|f| {
                f.under_way = Some((correlation, again));
                f.reported_flushed = flushed;
            });
        } else if has_flushed_more {
            self.following(|f| f.reported_flushed = flushed);
            self.tell(leader, Body::Flushed(flushed), out);
        }
    }

    /// Notes that the link to a node broke. If that node is the leader, the request in flight may
    /// be lost, so it is retried at once.
    pub fn unlinked(&mut self, now: Instant, node: BrokerId, log: &Log, out: &mut Vec<Output>) {
        if matches!(&self.role, QuorumRole::Following(following) if following.leader == node) {
            self.following(|f| f.under_way = None);
            self.go_on(now, log, out);
        }
    }

    /// Notes that the bytes of a message keep arriving from a node. If that is the leader, the
    /// request in flight does not time out.
    pub fn answer_arrives(&mut self, now: Instant, from: BrokerId) {
        let times = self.config.times;

        self.following(|following| {
            let is_leader = following.leader == from;
            let awaited = following.under_way.as_mut().filter(|(number, _)| *number != NO_REQUEST);

            if let Some((_, again)) = awaited.filter(|_| is_leader) {
                *again = now + times.request;
                following.until = now + times.fetch;
            }
        });
    }

    /// Notes that the end of this node's log was removed because its disk is full. The leader is
    /// asked for these records again after a pause, since the disk may stay full for long.
    ///
    /// Votes that were requested with the removed records no longer count, because other nodes may
    /// have committed them.
    pub fn found_no_room(&mut self, now: Instant) {
        if matches!(self.role, QuorumRole::Canvassing(_)) {
            self.role = self.unattached(now);
        }
        let again = now + self.config.times.fetch / 3;
        self.following(|f| f.under_way = Some((NO_REQUEST, again)));
    }

    pub(super) fn following(&mut self, change: impl FnOnce(&mut FollowerState)) {
        if let QuorumRole::Following(following) = &mut self.role {
            change(following);
        }
    }

    /// Handles an answer from the current epoch.
    pub(super) fn answered(
        &mut self,
        now: Instant,
        from: BrokerId,
        correlation: u64,
        answer: QuorumAnswer,
        log: &Log,
        out: &mut Vec<Output>,
    ) {
        match answer {
            QuorumAnswer::Vote { by, granted, leader } => {
                let epoch = self.election.epoch;
                self.got_vote(now, from, correlation, granted.then_some(by), log, out);
                // If this was the last vote that it needed, this node may be in a new epoch now.
                // The leader in the answer belongs to the old one.
                if self.election.epoch == epoch {
                    self.heard_of(now, from, leader, out);
                }
            }
            QuorumAnswer::Refused { why, leader } => self.refused(now, from, why, leader, out),
            QuorumAnswer::Heard => {}
            QuorumAnswer::Records { batches, high } if self.is_awaited(from, correlation) => {
                self.agreed(now, batches, high, log, out);
            }
            QuorumAnswer::Diverging(agreed) if self.is_awaited(from, correlation) => {
                self.heard(now);
                self.diverges(agreed, log, out);
            }
            QuorumAnswer::Snapshot(of) if self.is_awaited(from, correlation) => {
                self.heard(now);
                self.falls_behind(of, log, out);
            }
            QuorumAnswer::Piece(piece) if self.is_awaited(from, correlation) => {
                self.heard(now);
                self.got_piece(now, piece, out);
            }
            // Only the leader sends these answers.
            QuorumAnswer::Records { .. }
            | QuorumAnswer::Diverging(_)
            | QuorumAnswer::Snapshot(_)
            | QuorumAnswer::Piece(_) => self.heard_from(now, Some(from), out),
        }
    }

    /// Returns whether this answers the request in flight. Any other answer may be stale and
    /// describe a log that has changed since.
    fn is_awaited(&self, from: BrokerId, correlation: u64) -> bool {
        matches!(&self.role, QuorumRole::Following(f)
            if f.leader == from && f.under_way.is_some_and(|(number, _)| number == correlation))
    }

    /// Notes that the leader is alive and that no request is in flight.
    fn heard(&mut self, now: Instant) {
        let until = now + self.config.times.fetch;
        self.following(|f| {
            f.until = until;
            f.under_way = None;
            f.older = None;
        });
    }

    /// Handles the leader's confirmation that the log agrees up to the fetched position. If that
    /// was the end of an older epoch, the records after it are not confirmed yet.
    fn agreed(
        &mut self,
        now: Instant,
        batches: Vec<Batch>,
        high: Offset,
        log: &Log,
        out: &mut Vec<Output>,
    ) {
        let whole = matches!(&self.role, QuorumRole::Following(f) if f.older.is_none());
        self.heard(now);
        if whole {
            self.following(|f| f.agrees = true);
            self.got_records(batches, high, log, out);
        }
    }

    fn got_records(&mut self, batches: Vec<Batch>, high: Offset, log: &Log, out: &mut Vec<Output>) {
        let mut end = log.end();
        for batch in &batches {
            if batch.header().base_offset != end {
                // These records do not continue the log. The next fetch requests them again.
                return;
            }
            end = batch.header().next_offset();
        }

        if !batches.is_empty() {
            out.push(Output::Take(batches));
            self.log_changes = true;
        }

        let high = high.min(end);
        if high > log.high_watermark() {
            out.push(Output::Commit(high));
            self.log_changes = true;
        }
    }

    /// Truncates this log to the last offset where it may agree with the leader's.
    fn diverges(&mut self, agreed: OffsetAndEpoch, log: &Log, out: &mut Vec<Output>) {
        let to = match log.epochs().parting(
            (agreed.epoch, agreed.end),
            self.election.epoch,
            log.end(),
        ) {
            Ok(to) => to.min(log.end()),
            Err((epoch, end)) => {
                return self.following(|f| f.older = Some(OffsetAndEpoch { epoch, end }));
            }
        };
        if to < log.high_watermark() {
            let epoch = self.election.epoch;
            let high = log.high_watermark();
            return out.push(Output::Fatal(Conflict::CommittedDiffers { epoch, from: to, high }));
        }

        out.push(Output::Cut(to));
        self.log_changes = true;
    }

    fn refused(
        &mut self,
        now: Instant,
        from: BrokerId,
        why: QuorumRefusal,
        leader: Option<BrokerId>,
        out: &mut Vec<Output>,
    ) {
        if why == QuorumRefusal::NotLeader && leader.is_none() && self.election.leader == Some(from)
        {
            // The node has resigned, or has restarted and no longer leads.
            return self.lose_leader(now, out);
        }
        self.heard_of(now, from, leader, out);
    }

    /// Handles the loss of this epoch's leader. The epoch will not have another one.
    fn lose_leader(&mut self, now: Instant, out: &mut Vec<Output>) {
        if matches!(self.role, QuorumRole::Canvassing(_)) {
            self.elect(ElectionState { leader: None, ..self.election }, out);
        } else {
            self.step_down(now, out);
        }
    }

    /// Handles a leader that an answer names. If this node has already given that leader up, only a
    /// message from the leader itself counts.
    fn heard_of(
        &mut self,
        now: Instant,
        from: BrokerId,
        leader: Option<BrokerId>,
        out: &mut Vec<Output>,
    ) {
        if leader != self.election.leader || leader == Some(from) {
            self.heard_from(now, leader, out);
        }
    }

    fn heard_from(&mut self, now: Instant, leader: Option<BrokerId>, out: &mut Vec<Output>) {
        let looking =
            matches!(self.role, QuorumRole::Unattached { .. } | QuorumRole::Canvassing(_));
        if let Some(leader) = leader.filter(|leader| looking && *leader != self.config.me.id) {
            self.follow(now, leader, out);
        }
    }

    /// Handles `Begin`: a node says that it leads this epoch.
    pub(super) fn begun(
        &mut self,
        now: Instant,
        from: BrokerId,
        correlation: u64,
        out: &mut Vec<Output>,
    ) {
        match self.election.leader {
            Some(leader) if leader != from => out.push(Output::Fatal(Conflict::TwoLeaders {
                epoch: self.epoch(),
                leaders: [leader, from],
            })),
            Some(_) if matches!(self.role, QuorumRole::Following(_)) => {}
            _ => self.follow(now, from, out),
        }

        self.reply(from, correlation, QuorumAnswer::Heard, out);
    }

    /// Handles the resignation of the leader. The successors that it names stand for election
    /// without delay, one after the other.
    pub(super) fn ended(
        &mut self,
        now: Instant,
        from: BrokerId,
        successors: &[BrokerId],
        out: &mut Vec<Output>,
    ) {
        if from == self.config.me.id || self.election.leader.is_some_and(|leader| leader != from) {
            return;
        }

        self.step_down(now, out);
        if let Some(place) = successors.iter().position(|id| *id == self.config.me.id) {
            let wait = self.config.times.election * u32::try_from(place).unwrap_or(u32::MAX);
            self.role = QuorumRole::Unattached { until: now + wait, named: true };
        }
    }
}
