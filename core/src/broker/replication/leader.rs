//! The leader's end of replication: it answers followers, advances the high watermark, and proposes in-sync replicas.

use std::collections::BTreeMap;

use crate::broker::cluster::Cluster;
use crate::broker::coordinators::loads::Purpose;
use crate::broker::logs::Logs;
use crate::broker::replication::isr_log;
use crate::broker::replication::state::{Reading, Replication};
use crate::broker::turn::Turn;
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
    Follower, Incarnation, News, PartitionAnswer, Position, ReplicaAnswer, ReplicaFetch, ReplicaFlushed,
    ReplicaRefusal,
};
use crate::replica::{Partition, Role};
use crate::storage::error::ReadError;
use crate::time::Instant;

/// The most partitions in one answer whose records are read from disk. Each is held in memory until the answer is sent.
const READS_AT_ONCE: usize = 4;

impl Cluster {
    /// Returns the `min.insync.replicas` that applies to a partition.
    pub(crate) fn min_isr(&self, log: LogId) -> MinIsr {
        let min_isr = MinIsr::of(self.topic_config(log.topic));
        let held = self.image().partition(log).filter(|state| !state.elr.is_empty());
        held.map_or(min_isr, |state| min_isr.with_eligible_leaders(state.isr.len()))
    }
}

impl Logs {
    /// Handles a follower's report of what is on its disk.
    pub(crate) fn follower_flushed(&mut self, turn: &mut Turn, from: BrokerId, flushed: &ReplicaFlushed) {
        let now = turn.now.mono;
        for told in &flushed.logs {
            if let Some(Partition { role: Role::Leads(leading), log: data, .. }) =
                self.partitions.get_mut(&told.log)
                && leading.flushed(now, Follower { id: from, run: flushed.incarnation }, told, data)
            {
                self.touched.insert(told.log);
            }
        }
    }

    /// Sends pending ISR proposals again after a controller change: the previous controller may not have applied them.
    pub(crate) fn propose_again(&mut self) {
        for (log, partition) in &mut self.partitions {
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
        turn: &mut Turn,
        refused: &[(LogId, i32, NotChanged)],
    ) {
        let (now, retry) = (turn.now.mono, cluster.config.cluster.fetch_backoff);
        for (log, partition_epoch, why) in refused {
            if let Some(Partition { role: Role::Leads(leading), .. }) = self.partitions.get_mut(log) {
                leading.refused(now, *partition_epoch, *why, retry);
            }
        }
    }
}

impl Broker {
    /// Handles a follower's fetch.
    pub(crate) fn follower_asks(&mut self, turn: &mut Turn, from: BrokerId, fetch: &ReplicaFetch) {
        let now = turn.now.mono;
        let known = self.cluster.image().brokers().get(&from).map(|r| Incarnation(r.incarnation));
        match self.replication.serving.receive(now, from, fetch, known) {
            Received::Dropped => {}
            Received::Resync => {
                let (correlation, incarnation) = (fetch.correlation, fetch.incarnation);
                let answer = ReplicaAnswer { correlation, incarnation, resync: true, partitions: Vec::new() };
                self.cluster.tell(turn, from, PeerMessage::ReplicaAnswer(answer));
            }
            Received::Parked => {
                for (log, position) in &fetch.partitions {
                    if let Some(Partition { role: Role::Leads(leading), log: data, .. }) =
                        self.logs.partitions.get_mut(log)
                    {
                        leading.fetched(now, Follower { id: from, run: fetch.incarnation }, position, data);
                        self.logs.touched.insert(*log);
                    }
                }
            }
        }
    }

    /// Updates a partition that this broker leads: advances its high watermark and low watermark, and proposes ISR
    /// changes.
    pub(crate) fn advance(&mut self, turn: &mut Turn, log: LogId) {
        let min_isr = self.cluster.min_isr(log);
        let lag_max = self.cluster.config.cluster.lag_max;
        let terms = LeaderTerms {
            lag_max,
            min_isr,
            retry: self.cluster.config.cluster.fetch_patience,
            alive: &self.cluster.alive,
        };
        // Followers are not to blame for the time that this broker waits for its own disk, or receives nothing.
        let own_delay = self.disk_delay(turn.now.mono) + self.cluster.controller_silence(turn.now.mono);
        let shrink_terms = LeaderTerms { lag_max: lag_max + own_delay, ..terms };
        self.replication.unwatch(log);
        let Some(partition) = self.logs.partitions.get_mut(&log) else { return };
        let Role::Leads(leading) = &mut partition.role else { return };
        let now = turn.now.mono;
        if partition.log.raise_high(leading.high(now, &partition.log, &terms)) {
            self.logs.moved.insert(log);
        }
        let low = leading.raise_low(now, &partition.log, &terms);
        let proposal = if leading.is_shared() {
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
            turn.info(isr_log::told(now, log, partition, &proposal));
            self.replication.proposals.push((log, proposal));
        }
        self.waiting.deleted(&mut self.logs, turn, log, low);
    }

    /// Sends the ISR proposals, and answers the followers for which there is something new.
    pub(crate) fn serve_followers(&mut self, turn: &mut Turn) {
        let proposals = std::mem::take(&mut self.replication.proposals);
        if !proposals.is_empty() {
            self.cluster.tell_controller(turn, ToController::Isr(self.cluster.member.run, proposals));
        }
        for to in self.replication.serving.due(turn.now.mono) {
            self.serve_follower(turn, to);
        }
    }

    /// Answers a follower. It may have fetched before this broker led the partition or knew of that replica. That fetch
    /// counts from now on, and may bring the follower into the ISR.
    fn serve_follower(&mut self, turn: &mut Turn, to: BrokerId) {
        let now = turn.now.mono;
        let Broker { replication, logs: Logs { partitions, .. }, cluster, .. } = self;
        let Replication { serving, throttle, unread, watched, .. } = replication;
        let (mut reads, mut reserved) = (Vec::new(), BTreeMap::new());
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
                    let in_sync = leading.isr().contains(&to);
                    let bounded = !in_sync && cluster.throttles_leader(log);
                    let rests = unread.get(&log).copied().filter(|until| *until > now);
                    let found = throttle.within_leaders(now, bounded, room.bytes, |most| {
                        found(partition, (log, at), news, (most, rests, &mut reads))
                    });
                    if found.quota == Share::Taken {
                        reserved.insert(log, found.bytes);
                    }
                    FollowerRead { in_sync, ..found }
                }
                Role::Follows(_) | Role::Idle => refused(at, ReplicaRefusal::NotLeader),
            }
        });
        let Some(answer) = answer else { return };
        if reads.is_empty() {
            return self.cluster.tell(turn, to, PeerMessage::ReplicaAnswer(answer));
        }
        let id = self.replication.reading(Reading { to, answer, outstanding: reads.len(), reserved });
        for range in reads {
            self.coordinators.loads.read(turn, range, Purpose::Follower(id, range.from));
        }
    }

    /// Handles the records that were read from disk for a follower.
    pub(crate) fn follower_read(
        &mut self,
        turn: &mut Turn,
        (id, log): (u64, LogId),
        from: Offset,
        result: Result<Vec<Batch>, ReadError>,
    ) {
        let is_damaged = matches!(result, Err(ReadError::Damaged(_)));
        let refused = self.replication.reader(id).filter(|_| result.is_err());
        let mut result = result.map_err(|error| error.to_string());

        let now = turn.now.mono;
        let gone = result.as_ref().map_or(0, |batches| batches.iter().map(Batch::size).sum());
        if let Some(reserved) = self.replication.reserved(id, log) {
            self.replication.throttle.leader.settle(now, reserved, gone);
        }
        if let Err(why) = &result {
            self.replication.could_not_read(now, log);
            if let Some(Partition { topic, .. }) = self.logs.partitions.get(&log) {
                turn.warn(format!("{topic}-{} cannot be read for a follower: {why}", log.partition));
            }
        }
        let epoch = self.logs.partitions.get(&log).map(|partition| partition.epoch);
        if let Ok(batches) = &mut result
            && self.replication.is_reading_in(id, log, epoch)
        {
            self.correct_epochs(turn, log, batches);
        }

        let whole = self.replication.read(id, |answer| {
            let slot = answer.partitions.iter_mut().find(|(of, _)| *of == log);
            let Some((_, slot)) = slot else { return };
            match (result, &mut slot.news) {
                // In a later epoch, compaction may have removed tombstones that this follower needs.
                (Ok(_), news) if epoch != Some(slot.epoch) => *news = News::Refused(ReplicaRefusal::Fenced),
                (Ok(batches), News::Records { records, .. }) => records.batches = batches,
                (Ok(_), _) => {}
                (Err(_), news) => *news = News::Refused(ReplicaRefusal::Offline),
            }
        });
        if let Some(Reading { to, answer, .. }) = whole {
            self.cluster.tell(turn, to, PeerMessage::ReplicaAnswer(answer));
        }
        if let Some(follower) = refused {
            self.replication.serving.withheld(follower, log);
            if is_damaged {
                self.follower_blocked(turn, log, follower);
                self.tail_unreadable(turn, log, from);
            }
        }
    }
}

fn refused(at: &Position, why: ReplicaRefusal) -> FollowerRead<Carried> {
    let answer = PartitionAnswer { epoch: at.epoch, news: News::Refused(why) };
    FollowerRead { answer, bytes: 0, more: false, in_sync: false, quota: Share::None }
}

/// Returns the answer for one partition, with about as many bytes as fit: from memory, or to be read from disk. If no
/// records fit, the answer contains only the other news. Records that could not be read from disk are not read again
/// until `rests`.
fn found(
    partition: &Replica,
    (log, at): (LogId, &Position),
    news: News<crate::replica::leader::RecordRange>,
    (most, rests, reads): (Option<usize>, Option<Instant>, &mut Vec<LogRange>),
) -> FollowerRead<Carried> {
    let (mut bytes, mut more, mut quota) = (0, false, Share::None);
    let news = news.map(|wanted| match most.map(|most| partition.log.read_for_replica(wanted.from, most)) {
        None => {
            more = wanted.from < wanted.below;
            Carried::default()
        }
        Some(ForReplica::Held(batches)) => {
            bytes = batches.iter().map(Batch::size).sum();
            more = batches.last().is_some_and(|last| last.header().next_offset() < wanted.below);
            Carried { batches }
        }
        Some(ForReplica::OnDisk(_)) if rests.is_some() => {
            quota = rests.map_or(Share::None, Share::Awaited);
            Carried::default()
        }
        Some(ForReplica::OnDisk(_)) if reads.len() == READS_AT_ONCE => {
            more = true;
            Carried::default()
        }
        Some(ForReplica::OnDisk(range)) => {
            (bytes, more) = (range.max_bytes.max(1), true);
            reads.push(LogRange { log, ..range });
            Carried::default()
        }
    });
    let answer = PartitionAnswer { epoch: at.epoch, news };
    FollowerRead { answer, bytes, more, in_sync: false, quota }
}
