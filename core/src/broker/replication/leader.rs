//! The leader's end of replication: it answers followers, advances the high watermark, and proposes
//! in-sync replicas.

use crate::broker::cluster::Cluster;
use crate::broker::coordinators::loads::Purpose;
use crate::broker::logs::Logs;
use crate::broker::replication::disk_reads::{self, PlannedRead, Reading};
use crate::broker::replication::isr_log;
use crate::broker::replication::state::Replication;
use crate::broker::step_context::StepContext;
use crate::broker::{Broker, Replica};
use crate::config::min_isr::MinIsr;
use crate::ids::LogRange;
use crate::ids::{BrokerId, LogId, Offset};
use crate::log::ForReplica;
use crate::peer::message::{Carried, PeerMessage, ToController};
use crate::record::Batch;
use crate::replica::fetch_responses::Received;
use crate::replica::follower_read::{FollowerRead, Share};
use crate::replica::isr::NotChanged;
use crate::replica::leader::LeaderTerms;
use crate::replica::messages::{
    Follower, Incarnation, News, PartitionAnswer, Position, ReplicaAnswer, ReplicaFetch,
    ReplicaFlushed, ReplicaRefusal,
};
use crate::replica::{Partition, Role};
use crate::storage::error::ReadError;
use crate::time::Instant;

impl Cluster {
    /// Returns the `min.insync.replicas` that applies to a partition.
    pub(crate) fn min_isr(&self, log: LogId) -> MinIsr {
        let min_isr = MinIsr::of(self.topic_config(log.topic));
        let held = self.image().partition(log).filter(|state| !state.elr.is_empty());
        held.map_or(min_isr, |state| min_isr.with_eligible_leaders(state.isr.len()))
    }

    /// Returns what the decisions of a partition's leader depend on.
    fn leader_terms(&self, log: LogId) -> LeaderTerms<'_> {
        LeaderTerms {
            lag_max: self.config.cluster.lag_max,
            min_isr: self.min_isr(log),
            retry: self.config.cluster.fetch_patience,
            alive: &self.alive,
        }
    }
}

impl Logs {
    /// Returns whether producers write faster to a partition that is led here than all its
    /// followers can copy it.
    pub(crate) fn is_overloaded(&self, cluster: &Cluster, now: Instant, log: LogId) -> bool {
        let Some(Partition { role: Role::Leads(leading), .. }) = self.partitions.get(&log) else {
            return false;
        };

        leading.is_shared()
            && self.follower_lags.is_overloaded(now, leading, &cluster.leader_terms(log))
    }

    /// Handles a follower's report of what is on its disk.
    pub(crate) fn follower_flushed(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        flushed: &ReplicaFlushed,
    ) {
        let now = step.now.mono;
        for told in &flushed.logs {
            if let Some(Partition { role: Role::Leads(leading), log: data, .. }) =
                self.partitions.get_mut(&told.log)
                && leading.flushed(now, Follower { id: from, run: flushed.incarnation }, told, data)
            {
                self.touched.insert(told.log);
            }
        }
    }

    /// Sends pending ISR proposals again after a controller change: the previous controller may not
    /// have applied them.
    pub(crate) fn propose_again(&mut self) {
        for (log, partition) in self.partitions.iter_mut() {
            if let Role::Leads(leading) = &mut partition.role
                && leading.propose_again()
            {
                self.touched.insert(*log);
            }
        }
    }

    /// Handles ISR proposals that the active controller has refused.
    pub(crate) fn isr_refused(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        refused: &[(LogId, i32, NotChanged)],
    ) {
        let now = step.now.mono;
        let retry = cluster.config.cluster.fetch_backoff;
        for (log, partition_epoch, why) in refused {
            if let Some(Partition { role: Role::Leads(leading), .. }) = self.partitions.get_mut(log)
            {
                leading.refused(now, *partition_epoch, *why, retry);
            }
        }
    }
}

impl Broker {
    /// Handles a follower's fetch.
    pub(crate) fn follower_asks(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        fetch: &ReplicaFetch,
    ) {
        let now = step.now.mono;
        let known = self.cluster.image().brokers().get(&from).map(|r| Incarnation(r.incarnation));
        match self.replication.serving.receive(now, from, fetch, known) {
            Received::Dropped => {}
            Received::Resync => {
                let answer = ReplicaAnswer::resync(fetch.correlation, fetch.incarnation);
                self.cluster.tell(step, from, PeerMessage::ReplicaAnswer(answer));
            }
            Received::Parked => {
                for (log, position) in &fetch.partitions {
                    if let Some(Partition { role: Role::Leads(leading), log: data, .. }) =
                        self.logs.partitions.get_mut(log)
                    {
                        leading.fetched(
                            now,
                            Follower { id: from, run: fetch.incarnation },
                            position,
                            data,
                        );
                        self.logs.touched.insert(*log);
                    }
                }
            }
        }
    }

    /// Updates a partition that this broker leads: advances its high watermark and low watermark,
    /// and proposes ISR changes.
    pub(crate) fn advance(&mut self, step: &mut StepContext, log: LogId) {
        let terms = self.cluster.leader_terms(log);
        let lag_max = terms.lag_max;

        // Followers are not to blame for the time that this broker waits for its own disk, or
        // receives nothing.
        let own_delay =
            self.disk_delay(step.now.mono) + self.cluster.controller_silence(step.now.mono);
        self.replication.unwatch(log);
        let Some(partition) = self.logs.partitions.get_mut(&log) else { return };
        let Role::Leads(leading) = &mut partition.role else { return };
        let now = step.now.mono;
        if partition.log.raise_high(leading.high_watermark(now, &partition.log, &terms)) {
            self.logs.moved.insert(log);
        }
        let low = leading.raise_low(now, &partition.log, &terms);
        let proposal = if leading.is_shared() {
            // Followers that wait for records which cannot be read here are not overloaded.
            let mut allowance = own_delay;
            if self
                .replication
                .unread
                .get(&log)
                .is_none_or(|retry_at| now.since(*retry_at) > lag_max)
            {
                self.logs.follower_lags.note(now, leading, &partition.log);
                allowance += self.logs.follower_lags.allowance(now, leading, lag_max);
            }
            let shrink_terms = LeaderTerms { lag_max: lag_max + allowance, ..terms };

            leading
                .resend(now, &terms)
                .or_else(|| leading.shrink(now, &partition.log, &shrink_terms))
                .or_else(|| leading.expand(now, &partition.log, &terms))
        } else {
            None
        };
        if leading.is_shared() && !leading.rests(&partition.log, &terms) {
            self.replication.watch(log);
        }
        if let Some(proposal) = proposal {
            step.info(isr_log::told(now, log, partition, &proposal));
            self.replication.proposals.push((log, proposal));
        }
        self.waiting.deleted(&mut self.logs, step, log, low);
    }

    /// Sends the ISR proposals, and answers the followers for which there is something new.
    pub(crate) fn serve_followers(&mut self, step: &mut StepContext) {
        let proposals = std::mem::take(&mut self.replication.proposals);
        if !proposals.is_empty() {
            self.cluster
                .tell_controller(step, ToController::Isr(self.cluster.member.run, proposals));
        }
        for to in self.replication.serving.due(step.now.mono) {
            self.serve_follower(step, to);
        }
    }

    /// Answers a follower. It may have fetched before this broker led the partition or knew of that
    /// replica. That fetch counts from now on, and may bring the follower into the ISR.
    fn serve_follower(&mut self, step: &mut StepContext, to: BrokerId) {
        let now = step.now.mono;
        let Broker { replication, logs: Logs { partitions, .. }, cluster, .. } = self;
        let Replication { serving, throttle, unread, watched, .. } = replication;
        let max_bytes = serving.max_bytes(to);
        let mut reads = Vec::new();

        let answer = serving.answer(now, to, |log, at, run, room| {
            let Some(partition) = partitions.get_mut(&log) else {
                return refused(at, ReplicaRefusal::NotLeader);
            };
            match &mut partition.role {
                _ if partition.offline.is_some() => refused(at, ReplicaRefusal::Offline),
                Role::Leads(leading) => {
                    if !leading.has_heard(Follower { id: to, run }) {
                        watched.insert(log);
                    }
                    let news = leading.fetched(now, Follower { id: to, run }, at, &partition.log);
                    let news = news.map(|range| range.after(room.sent_below));
                    let mut read = None;

                    // A follower can keep to its own quota only if it acknowledges each answer
                    // before the next.
                    let in_sync = leading.isr().contains(&to);
                    let waits =
                        !in_sync && room.sent_below.is_some() && cluster.is_throttled_at(to, log);
                    let is_throttled = !in_sync && cluster.throttles_leader(log);
                    let rests = unread.get(&log).copied().filter(|until| *until > now);
                    let found = throttle.within_leaders(now, is_throttled, room.bytes, |most| {
                        let most = most.filter(|_| !waits);
                        found(
                            partition,
                            at,
                            news,
                            &mut read,
                            ReadTerms { most, rests, is_throttled },
                        )
                    });

                    let reserved = (found.quota == Share::Taken).then_some(found.bytes);
                    reads.extend(read.map(|range| PlannedRead { range, in_sync, reserved }));
                    FollowerRead { in_sync, ..found }
                }
                Role::Follows(_) | Role::Idle => refused(at, ReplicaRefusal::NotLeader),
            }
        });
        let Some(answer) = answer else { return };
        if reads.is_empty() {
            return self.send_answer(step, to, answer);
        }

        let until = now + disk_reads::LONGEST.min(self.cluster.config.cluster.fetch_patience / 4);
        let id = self.replication.begin_reading(Reading::new(to, answer, &reads, max_bytes, until));
        self.continue_reading(step, id);
    }

    /// Begins the next reads of an answer, or sends it if it is complete.
    fn continue_reading(&mut self, step: &mut StepContext, id: u64) {
        let now = step.now.mono;
        let Some(reading) = self.replication.readings.get_mut(&id) else { return };

        while let Some(range) = reading.next_read(now) {
            let epoch = reading.slot(range.log).epoch;
            let is_unchanged = |partition: &Replica| {
                partition.epoch == epoch && partition.log.start() <= range.from
            };

            if self.logs.partitions.get(&range.log).is_some_and(is_unchanged) {
                self.coordinators.loads.read(step, range, Purpose::Follower(id, range.from));
            } else {
                // The next answer says what has changed.
                reading.end_read(range.log, 0);
            }
        }

        if reading.is_complete()
            && let Some(Reading { to, answer, unserved, reserved, .. }) =
                self.replication.readings.remove(&id)
        {
            reserved
                .values()
                .for_each(|bytes| self.replication.throttle.leader.settle(now, *bytes, 0));
            self.replication.serving.serve_first(to, &unserved);
            self.send_answer(step, to, answer);
        }
    }

    fn send_answer(
        &mut self,
        step: &mut StepContext,
        to: BrokerId,
        answer: ReplicaAnswer<Carried>,
    ) {
        self.replication.serving.sent(step.now.mono, to, &answer);
        self.cluster.tell(step, to, PeerMessage::ReplicaAnswer(answer));
    }

    /// Handles the records that were read from disk for a follower.
    pub(crate) fn follower_read(
        &mut self,
        step: &mut StepContext,
        (id, log): (u64, LogId),
        from: Offset,
        result: Result<Vec<Batch>, ReadError>,
    ) {
        let now = step.now.mono;
        let Some(reading) = self.replication.readings.get_mut(&id) else { return };
        let follower = reading.to;

        let bytes = result.iter().flatten().map(Batch::size).sum();
        let fits = reading.end_read(log, bytes);
        if let Some(reserved) = reading.reserved.remove(&log) {
            self.replication.throttle.leader.settle(now, reserved, if fits { bytes } else { 0 });
        }

        match result {
            Ok(batches) => {
                if fits {
                    self.add_records(step, id, log, batches);
                }
                self.continue_reading(step, id);
            }
            Err(error) => {
                reading.slot(log).news = News::Refused(ReplicaRefusal::Offline);
                self.replication.could_not_read(now, log);
                if let Some(Partition { topic, .. }) = self.logs.partitions.get(&log) {
                    step.warn(format!(
                        "{topic}-{} cannot be read for a follower: {error}",
                        log.partition
                    ));
                }

                self.continue_reading(step, id);
                self.replication.serving.withheld(follower, log);
                if matches!(error, ReadError::Damaged(_)) {
                    self.follower_blocked(step, log, follower);
                    self.tail_unreadable(step, log, from);
                }
            }
        }
    }

    fn add_records(
        &mut self,
        step: &mut StepContext,
        id: u64,
        log: LogId,
        mut batches: Vec<Batch>,
    ) {
        let asked_in =
            self.replication.readings.get_mut(&id).map(|reading| reading.slot(log).epoch);
        let is_current =
            self.logs.partitions.get(&log).map(|partition| partition.epoch) == asked_in;
        if is_current {
            self.correct_epochs(step, log, &mut batches);
        }

        let Some(reading) = self.replication.readings.get_mut(&id) else { return };
        match &mut reading.slot(log).news {
            News::Records { records, .. } if is_current => records.batches = batches,
            // In a later epoch, compaction may have removed tombstones that this follower needs.
            news => *news = News::Refused(ReplicaRefusal::Fenced),
        }
    }
}

fn refused(at: &Position, why: ReplicaRefusal) -> FollowerRead<Carried> {
    let answer = PartitionAnswer::new(at.epoch, News::Refused(why));
    FollowerRead { answer, bytes: 0, more: false, in_sync: false, quota: Share::None }
}

/// What one partition may add to an answer.
#[derive(Clone, Copy)]
struct ReadTerms {
    /// The bytes that fit, or `None` if the partition waits for the quota.
    most: Option<usize>,
    /// Until when the log is not read from disk, because that has failed.
    rests: Option<Instant>,
    is_throttled: bool,
}

/// Returns the answer for one partition, with about as many bytes as fit. Sets `read` if they are
/// on disk. If no records fit, the answer contains only the other news.
fn found(
    partition: &Replica,
    at: &Position,
    news: News<crate::replica::leader::RecordRange>,
    read: &mut Option<LogRange>,
    ReadTerms { most, rests, is_throttled }: ReadTerms,
) -> FollowerRead<Carried> {
    let mut bytes = 0;
    let mut more = false;
    let mut quota = Share::None;
    let news = news.map(|wanted| {
        match most.map(|most| partition.log.read_for_replica(wanted.from, most)) {
            None => {
                more = wanted.from < wanted.below;
                Carried::default()
            }
            Some(ForReplica::Held(batches)) => {
                bytes = batches.iter().map(Batch::size).sum();
                more =
                    batches.last().is_some_and(|last| last.header().next_offset() < wanted.below);
                Carried { batches }
            }
            Some(ForReplica::OnDisk(_)) if rests.is_some() => {
                quota = rests.map_or(Share::None, Share::Awaited);
                Carried::default()
            }
            Some(ForReplica::OnDisk(range)) => {
                // The quota is charged in advance with the most that may be read.
                let expected = if is_throttled { usize::MAX } else { disk_reads::EXPECTED_BYTES };

                bytes = range.max_bytes.clamp(1, expected);
                more = true;
                *read = Some(range);
                Carried::default()
            }
        }
    });
    let answer = PartitionAnswer::new(at.epoch, news);
    FollowerRead { answer, bytes, more, in_sync: false, quota }
}
