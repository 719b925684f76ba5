//! Leading the quorum: tracks the other nodes, commits what a majority has flushed, and steps down
//! without a majority.

use quipu_log::log::Log;
use quipu_log::replica::divergence::{OffsetAndEpoch, diverging_epoch};
use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::time::Instant;

use crate::quorum::Quorum;
use crate::quorum::election_state::ElectionState;
use crate::quorum::leader_state::{NodeProgress, ParkedFetch};
use crate::quorum::messages::{Fetch, QuorumAnswer, QuorumRefusal, QuorumRequest};
use crate::quorum::outputs::{Output, ServingRecords};
use crate::quorum::role::QuorumRole;
use crate::quorum::voter_set::Voter;

impl Quorum {
    /// Returns the progress of the other nodes, if this node leads.
    pub fn progress(&self) -> impl Iterator<Item = (BrokerId, &NodeProgress)> {
        let progress = if let QuorumRole::Leading(leading) = &self.role {
            Some(&leading.progress)
        } else {
            None
        };
        progress.into_iter().flatten().map(|(id, progress)| (*id, progress))
    }

    /// Resigns as leader. The other nodes are told, and those with the most records stand for
    /// election first.
    pub fn resign(&mut self, now: Instant, out: &mut Vec<Output>) {
        let QuorumRole::Leading(leading) = &self.role else { return };
        let me = self.config.me.id;
        let far = |id: &BrokerId| leading.progress.get(id).map_or(Offset(0), |p| p.flushed);
        let mut successors = self.voters.others(me);
        successors.sort_by_key(|id| std::cmp::Reverse(far(id)));

        // Observers are told as well, so that they look for the next leader at once.
        let observers = leading.progress.keys().filter(|id| !successors.contains(id)).copied();
        let recipients: Vec<BrokerId> = successors.iter().copied().chain(observers).collect();

        for id in recipients {
            self.ask(id, QuorumRequest::End { successors: successors.clone() }, out);
        }
        self.step_down(now, out);
    }

    /// Stops leading or following. This node then knows no leader of the epoch.
    pub(super) fn step_down(&mut self, now: Instant, out: &mut Vec<Output>) {
        self.elect(ElectionState { leader: None, ..self.election }, out);
        self.role = self.unattached(now);
    }

    /// Steps down if no majority has fetched for too long. Such a leader may have been replaced
    /// long ago, and its clients must find the new one.
    pub(super) fn check_majority(&mut self, now: Instant, out: &mut Vec<Output>) {
        let QuorumRole::Leading(leading) = &self.role else { return };
        let ends = leading.loses_majority(&self.voters, self.config.me, self.config.times);
        if ends.is_some_and(|ends| ends <= now) {
            self.step_down(now, out);
        }
    }

    /// Handles a fetch.
    pub(super) fn fetched_by(
        &mut self,
        now: Instant,
        from: BrokerId,
        correlation: u64,
        fetch: &Fetch,
        log: &Log,
        out: &mut Vec<Output>,
    ) {
        let epoch = self.election.epoch;
        // The answer must arrive before the follower gives this leader up.
        let parks = now + self.config.times.request.min(self.config.times.fetch) / 2;
        let QuorumRole::Leading(leading) = &mut self.role else {
            return self.answer(from, correlation, QuorumRefusal::NotLeader, out);
        };
        if let Some(of) = self.snapshot.filter(|snapshot| has_lost_touch(fetch.tip, *snapshot, log))
        {
            leading.listens(from, fetch.by.directory, now);
            return self.reply(from, correlation, QuorumAnswer::Snapshot(of), out);
        }

        if let Some(agreed) = diverging_epoch(fetch.tip, epoch, log) {
            return self.reply(from, correlation, QuorumAnswer::Diverging(agreed), out);
        }

        let before = leading.progress.get(&from).filter(|p| p.directory == fetch.by.directory);
        let caught_up = caught_up(before, fetch.tip.end, log.end(), now);
        let progress = NodeProgress {
            directory: fetch.by.directory,
            end: fetch.tip.end,
            flushed: fetch.flushed.min(fetch.tip.end),
            fetched: now,
            caught_up,
            leader_end: log.end(),
            sent_high_watermark: before.and_then(|p| p.known_high_watermark(correlation)),
            parked: Some(ParkedFetch { correlation, until: parks }),
        };

        if from != self.config.me.id {
            leading.set_progress(from, progress);
        }
        leading.sweep_observers(now, &self.voters);
    }

    /// Notes that a follower has flushed everything below `to`. Records that it has not fetched in
    /// this epoch do not count.
    pub(super) fn acknowledged(&mut self, from: BrokerId, to: Offset) {
        if let QuorumRole::Leading(leading) = &mut self.role
            && let Some(progress) = leading.progress.get_mut(&from)
        {
            progress.flushed = progress.flushed.max(to.min(progress.end));
        }
    }

    /// Commits what a majority has flushed, and answers the parked fetches that have news or time
    /// out.
    pub(super) fn lead_on(&mut self, now: Instant, log: &Log, out: &mut Vec<Output>) {
        let me = self.config.me;
        let epoch = self.election.epoch;
        let kept = self.is_kept();
        let voters = &self.voters;
        let QuorumRole::Leading(leading) = &mut self.role else { return };

        let flushed = |id: BrokerId| {
            let progress = leading.progress.get(&id);
            let holds = |p: &&NodeProgress| voters.holds(Voter { id, directory: p.directory });
            if id == me.id {
                log.flushed()
            } else {
                progress.filter(holds).map_or(Offset(0), |p| p.flushed)
            }
        };

        let majority = voters.majority(flushed).min(log.end());
        // Records of earlier epochs are committed together with the first record of this one, not
        // before.
        if majority > leading.start && majority > leading.high.max(log.high_watermark()) {
            leading.high = majority;
            out.push(Output::Commit(majority));
        }

        if !kept {
            return;
        }

        let high = leading.high.max(log.high_watermark());
        for to in leading.fetches_to_check(now, log, high) {
            let Some(progress) = leading.progress.get(&to).copied() else { continue };
            let Some(ParkedFetch { correlation, until }) = progress.parked else { continue };
            let has_update = log.has_for_replica(progress.end)
                || progress.sent_high_watermark.is_none_or(|sent| sent < high);

            if has_update || until <= now {
                leading.set_progress(
                    to,
                    NodeProgress { parked: None, sent_high_watermark: Some(high), ..progress },
                );
                let from = progress.end;
                out.push(Output::Serve(ServingRecords { to, correlation, epoch, from, high }));
            }
        }

        self.tell_who_leads(now, out);
    }

    fn tell_who_leads(&mut self, now: Instant, out: &mut Vec<Output>) {
        let me = self.config.me;
        let QuorumRole::Leading(leading) = &mut self.role else { return };
        if now < leading.next_begin {
            return;
        }

        leading.next_begin = now + self.config.times.request;
        let unheard: Vec<BrokerId> = leading.unheard(&self.voters, me).collect();
        for id in unheard {
            self.ask(id, QuorumRequest::Begin, out);
        }
    }
}

/// Returns when a node that fetches from `end` last had all records: now, or at its previous fetch
/// if it now has everything from that time. Without the second case, a node that follows closely
/// would never seem caught up while the log keeps growing.
fn caught_up(
    before: Option<&NodeProgress>,
    end: Offset,
    leader_end: Offset,
    now: Instant,
) -> Option<Instant> {
    if end >= leader_end {
        return Some(now);
    }
    before.and_then(|p| if end >= p.leader_end { Some(p.fetched) } else { p.caught_up })
}

/// Returns whether a log with this end can no longer be compared with this one, which continues
/// after a snapshot. It ends before this log starts, or in an epoch of which this log has no
/// records left (Kafka: `ReplicatedLog.validateOffsetAndEpoch`).
fn has_lost_touch(log_end: OffsetAndEpoch, snapshot: OffsetAndEpoch, log: &Log) -> bool {
    let before_first = log.epochs().first().is_some_and(|first| log_end.epoch < first.epoch);
    log.start() > Offset(0) && log_end != snapshot && (log_end.end < log.start() || before_first)
}
