//! The leader's end of replication: it answers the fetches of followers, from memory and disk.

use quipu_log::log::ForReplica;
use quipu_log::replica::Role;
use quipu_log::replica::follower_read::{FollowerRead, Share};
use quipu_log::replica::leader_parked_fetches::Received;
use quipu_log::replica::messages::{
    FetchResult, Follower, Incarnation, PartitionAnswer, Position, ReplicaAnswer, ReplicaFetch,
    ReplicaRefusal,
};
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::time::Instant;
use quipu_step::log_line::Subject;
use quipu_step::peer::message::{Carried, PeerMessage, ToController};
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;

use crate::Replicas;
use crate::damage::{damaged_logs, unreadable_tails};
use crate::disks::disk_errors;
use crate::log_loads::LoadPurpose;
use crate::replica::Replica;
use crate::replication::disk_reads::{EXPECTED_BYTES, LONGEST, PlannedRead, Reading};
use crate::replication::paced_copies::AddedReplica;
use crate::replication::{Replication, throttled_replicas};
use crate::tiered::producers;

/// What one partition may add to an answer.
#[derive(Clone, Copy)]
struct ReadLimits {
    /// The bytes that fit, or `None` if the partition waits for the quota.
    most: Option<usize>,
    /// Until when the log is not read from disk, because that has failed.
    rests: Option<Instant>,
    is_throttled: bool,
}

impl Replicas {
    /// Handles a follower's fetch.
    pub fn follower_fetches(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        from: BrokerId,
        fetch: &ReplicaFetch,
    ) {
        let now = step.now.mono;
        let known = metadata.image().brokers().get(&from).map(|r| Incarnation(r.incarnation));
        match self.replication.serving.receive(now, from, fetch, known) {
            Received::Dropped => {}
            Received::Resync => {
                let answer = ReplicaAnswer::resync(fetch.correlation, fetch.incarnation);
                step.send(from, PeerMessage::ReplicaAnswer(answer));
            }
            Received::Parked => {
                let ends = fetch.partitions.iter().map(|(log, position)| (*log, position.flushed));
                self.replication.paces.flushed(now, from, ends);

                for (log, position) in &fetch.partitions {
                    if let Some(Replica { role: Role::Leads(leading), log: data, .. }) =
                        self.partitions.get_mut(log)
                    {
                        leading.fetched(
                            now,
                            Follower { id: from, run: fetch.incarnation },
                            position,
                            data,
                        );
                        self.touched.insert(*log);
                    }
                }
            }
        }
    }
}

/// Sends the ISR proposals, and answers the followers for which there is something new.
pub(crate) fn serve_followers(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
) {
    let proposals = std::mem::take(&mut replicas.replication.proposals);
    if !proposals.is_empty() {
        replicas.report_to_controller(ToController::Isr(metadata.run(), proposals));
    }

    for to in replicas.replication.serving.due(step.now.mono) {
        serve_follower(metadata, replicas, step, to);
    }
}

/// Handles the records that were read from disk for a follower.
pub(crate) fn follower_read(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    id: u64,
    log: LogId,
    from: Offset,
    result: Result<Vec<Batch>, ReadError>,
) {
    let now = step.now.mono;
    let Some(reading) = replicas.replication.readings.get_mut(&id) else { return };
    let follower = reading.to;

    let bytes = result.iter().flatten().map(Batch::size).sum();
    let fits = reading.end_read(log, bytes);
    if let Some(reserved) = reading.reserved.remove(&log) {
        replicas.replication.throttle.leader.settle(now, reserved, if fits { bytes } else { 0 });
    }

    match result {
        Ok(batches) => {
            if fits {
                add_records(replicas, step, id, log, batches);
            }

            continue_reading(metadata, replicas, step, id);
        }
        Err(error) => {
            reading.slot(log).news = FetchResult::Refused(ReplicaRefusal::Offline);
            replicas.replication.could_not_read(now, log);
            if let Some(Replica { topic, .. }) = replicas.partitions.get(&log) {
                step.warn(Subject::partition(topic, log.partition).and_broker(follower).line(
                    format!("{topic}-{} cannot be read for a follower: {error}", log.partition),
                ));
            }

            continue_reading(metadata, replicas, step, id);
            replicas.replication.serving.withheld(follower, log);
            if matches!(error, ReadError::Damaged(_)) {
                disk_errors::follower_blocked(metadata, replicas, step, log, follower);
                unreadable_tails::tail_unreadable(metadata, replicas, step, log, from);
            }
        }
    }
}

/// Answers a follower. It may have fetched before this broker led the partition or knew of that
/// replica. That fetch counts from now on, and may bring the follower into the ISR.
fn serve_follower(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    to: BrokerId,
) {
    let now = step.now.mono;
    let partitions = &mut replicas.partitions;
    let Replication { serving, throttle, paces, unread, watched, .. } = &mut replicas.replication;
    let max_bytes = serving.max_bytes(to);
    let mut reads = Vec::new();

    let answer = serving.answer(now, to, |log, at, run, room| {
        let Some(partition) = partitions.get_mut(&log) else {
            return refused(at, ReplicaRefusal::NotLeader);
        };

        match &mut partition.role {
            _ if partition.condition.why_offline().is_some() => {
                refused(at, ReplicaRefusal::Offline)
            }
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
                let waits = !in_sync
                    && room.sent_below.is_some()
                    && throttled_replicas::is_throttled_at(metadata, to, log);
                let is_throttled = !in_sync && throttled_replicas::throttles_leader(metadata, log);
                let rests = unread.get(&log).copied().filter(|until| *until > now);
                let end = room.sent_below.unwrap_or(at.tip.end);
                let added = if in_sync {
                    None
                } else {
                    AddedReplica::of(metadata, &partition.log, to, end)
                };
                let is_paced = leading.pace(to, added.is_some_and(|it| paces.applies(now, it)));
                let added = added.filter(|_| is_paced);

                let found = throttle.within_leaders(now, is_throttled, room.bytes, |most| {
                    paces.within_pace(now, added, most.filter(|_| !waits), |most| {
                        found(
                            partition,
                            at,
                            news,
                            &mut read,
                            ReadLimits { most, rests, is_throttled },
                        )
                    })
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
        return send_answer(metadata, replicas, step, to, answer);
    }

    let until = now + LONGEST.min(metadata.config().cluster.fetch_patience / 4);
    let id = replicas.replication.begin_reading(Reading::new(to, answer, &reads, max_bytes, until));
    continue_reading(metadata, replicas, step, id);
}

/// Begins the next reads of an answer, or sends it if it is complete.
fn continue_reading(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext, id: u64) {
    let now = step.now.mono;
    let Some(reading) = replicas.replication.readings.get_mut(&id) else { return };

    while let Some(range) = reading.next_read(now) {
        let epoch = reading.slot(range.log).epoch;
        let is_unchanged =
            |partition: &Replica| partition.epoch == epoch && partition.log.start() <= range.from;

        if replicas.partitions.get(&range.log).is_some_and(is_unchanged) {
            replicas.loads.read(step, range, LoadPurpose::Follower(id, range.from));
        } else {
            // The next answer says what has changed.
            reading.end_read(range.log, 0);
        }
    }

    if reading.is_complete()
        && let Some(Reading { to, answer, unserved, reserved, .. }) =
            replicas.replication.readings.remove(&id)
    {
        reserved
            .values()
            .for_each(|bytes| replicas.replication.throttle.leader.settle(now, *bytes, 0));
        replicas.replication.serving.serve_first(to, &unserved);
        send_answer(metadata, replicas, step, to, answer);
    }
}

fn send_answer(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    to: BrokerId,
    answer: ReplicaAnswer<Carried>,
) {
    replicas.replication.serving.sent(step.now.mono, to, &answer);
    replicas.replication.paces.sent(to, &answer);
    step.send(to, producers::with_producers(metadata, replicas, answer));
}

fn add_records(
    replicas: &mut Replicas,
    step: &mut StepContext,
    id: u64,
    log: LogId,
    mut batches: Vec<Batch>,
) {
    let asked_in =
        replicas.replication.readings.get_mut(&id).map(|reading| reading.slot(log).epoch);
    let is_current = replicas.partitions.get(&log).map(|partition| partition.epoch) == asked_in;
    if is_current {
        damaged_logs::correct_epochs(replicas, step, log, &mut batches);
    }

    let Some(reading) = replicas.replication.readings.get_mut(&id) else { return };
    match &mut reading.slot(log).news {
        FetchResult::Records { records, .. } if is_current => records.batches = batches,
        // In a later epoch, compaction may have removed tombstones that this follower needs.
        news => *news = FetchResult::Refused(ReplicaRefusal::Fenced),
    }
}

fn refused(at: &Position, why: ReplicaRefusal) -> FollowerRead<Carried> {
    let answer = PartitionAnswer::new(at.epoch, FetchResult::Refused(why));
    FollowerRead { answer, bytes: 0, more: false, in_sync: false, quota: Share::None }
}

/// Returns the answer for one partition, with about as many bytes as fit. Sets `read` if they are
/// on disk. If no records fit, the answer contains only the other news.
fn found(
    partition: &Replica,
    at: &Position,
    news: FetchResult<quipu_log::replica::leader::RecordRange>,
    read: &mut Option<LogRange>,
    ReadLimits { most, rests, is_throttled }: ReadLimits,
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
                let expected = if is_throttled { usize::MAX } else { EXPECTED_BYTES };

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
