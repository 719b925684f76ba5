//! The life of a share partition at its leader: it is claimed, serves fetches, is stored, and is
//! dropped.

use quipu_base::config::group_protocols::ShareRules;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_replicas::Replicas;
use quipu_step::share::snapshot::{ShareStateRequest, Snapshot};
use quipu_step::step_context::StepContext;

use crate::Coordinators;
use crate::peer_requests::broker_requests::ShareRequester;
use crate::runtime::share_state;
use crate::share::coordinator::Verdict;
use crate::share::in_flight::InFlight;
use crate::share_partitions::acquire::{self, acquire};
use crate::share_partitions::{
    Alarm, Archiver, Key, SharePartition, Shares, admin_offsets, auto_offset_reset,
    dead_letter_reminders, dead_letter_writes,
};

/// How long a share partition is kept after its last fetch.
const IDLE_MS: i64 = 60_000;

/// The most timers to look at in one wake.
const ALARMS_PER_WAKE: usize = 256;

/// Does all that is due for a share partition.
pub(crate) fn settle_share(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    key: &Key,
) {
    let Some(partition) =
        coordinators.shares.partitions.get_mut(key).filter(|_| metadata.is_ready())
    else {
        return;
    };

    let led = replicas
        .usable(metadata, key.0)
        .ok()
        .filter(|replica| replica.epoch == partition.leader_epoch);
    let Some(replica) = led else {
        return drop_share(metadata, replicas, &mut coordinators.shares, step, key);
    };

    let rules = metadata.share_rules(&key.1);
    let now = step.now.mono;
    if let Some(records) = &mut partition.records {
        records.unlock(&rules, |_, until| until <= now);
        if let Some((count, first)) = records.given_up.take() {
            let group = quoted(&key.1);
            let topic = &replica.topic;
            let index = key.0.partition;
            let limit = rules.delivery_limit;
            step.audit().gave_up(format!(
                "group '{group}' gave up {count} records of {topic}-{index}, the first at offset \
                 {first}, after {limit} deliveries (share.delivery.count.limit)"
            ));
        }

        if !records.has_begun() && partition.pause.1 <= now {
            auto_offset_reset::find_share_start(
                metadata,
                replicas,
                &mut coordinators.shares,
                step,
                key,
                &rules,
            );
        }
    }

    dead_letter_writes::queue_dead_letters(&mut coordinators.shares, now, key, &rules);
    feed_fetches(metadata, replicas, &mut coordinators.shares, step, key, &rules);
    dead_letter_writes::order_dead_letters(metadata, replicas, coordinators, step);
    store_share(metadata, replicas, coordinators, step, key);

    // If a fetch has only skipped batches so far, it goes on once that is stored.
    coordinators.shares.touched.remove(key);
}

/// Handles the share coordinator's answer to a claim or a write.
pub(crate) fn share_stored(
    metadata: &Metadata,
    replicas: &Replicas,
    shares: &mut Shares,
    step: &mut StepContext,
    key: &Key,
    number: u64,
    verdict: Verdict,
) {
    let Some((partition, replica)) = shares.partitions.get_mut(key).zip(replicas.get(key.0)) else {
        return;
    };
    let Some((_, version)) = partition.asked.take_if(|(asked, _)| *asked == number) else {
        return;
    };

    shares.touched.insert(key.clone());
    match verdict {
        Verdict::Claimed(snapshot) => claimed(partition, &snapshot, replica.log.end()),
        Verdict::ClaimedArchiving(sent) => claimed(partition, &sent.into(), replica.log.end()),
        Verdict::Stored => {
            (partition.stored, partition.pause.0) = (version, 0);
            let done: Vec<_> =
                partition.unstored.extract_if(.., |_, needed| *needed <= version).collect();
            done.into_iter().for_each(|(request, _)| {
                shares.storage_ended(metadata, step, request, key.0, ErrorCode::NONE)
            });
        }
        Verdict::Fenced => drop_share(metadata, replicas, shares, step, key),
        Verdict::Unavailable | Verdict::Partitions(_) => {
            partition.failed(step.now.mono);
            shares.alarms.set(Alarm::Partition(key.clone()), partition.pause.1);
        }
    }
}

fn claimed(partition: &mut SharePartition, snapshot: &Snapshot, log_end: Offset) {
    partition.state_epoch = snapshot.state_epoch;
    partition.pause.0 = 0;
    partition.records = Some(InFlight::new(&snapshot.progress, log_end.0));
}

impl Coordinators {
    /// Returns the state epoch in which this broker serves a share group from a partition. Locks
    /// last as long. For checkers.
    pub fn share_epoch(&self, group: &str, log: LogId) -> Option<i32> {
        self.shares.partitions.get(&(log, group.into())).map(|partition| partition.state_epoch)
    }
}

/// Handles the timers that are due.
pub(crate) fn wake_shares(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
) {
    let mut budget = ALARMS_PER_WAKE;
    while let Some(alarm) = coordinators.shares.alarms.pop(step.now.mono, &mut budget) {
        match alarm {
            Alarm::Partition(key) => coordinators.shares.touched.extend([key]),
            Alarm::Request(number) => coordinators.shares.time_out(metadata, step, number),
            Alarm::Offsets(number) => {
                admin_offsets::continue_offsets(metadata, replicas, coordinators, step, number)
            }
            Alarm::Reminders(shard) => {
                dead_letter_reminders::remind(metadata, coordinators, step, shard, None)
            }
            Alarm::MoreReminders(shard, after) => {
                dead_letter_reminders::remind(metadata, coordinators, step, shard, Some(&after))
            }
            Alarm::Refusal(number) => coordinators.shares.send_refusal(metadata, step, number),
        }
    }
}

/// Gives records to the waiting fetches, oldest first, until one gets none.
fn feed_fetches(
    metadata: &Metadata,
    replicas: &Replicas,
    shares: &mut Shares,
    step: &mut StepContext,
    key: &Key,
    rules: &ShareRules,
) {
    let mut after = 0;
    while let Some(partition) = shares.partitions.get(key)
        && let Some((records, &number)) =
            partition.records.as_ref().zip(partition.hungry.range(after..).next())
        && acquire::next_range(records, &replicas[key.0].log, rules).is_some()
    {
        acquire(metadata, replicas, shares, step, number, Some(key.0));
        if shares.requests.get(&number).is_some_and(|request| request.wants.is_some()) {
            break;
        }
        after = number + 1;
    }
}

/// Asks the share coordinator the next question, one at a time, and sets the timer.
fn store_share(
    metadata: &Metadata,
    replicas: &Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    key: &Key,
) {
    let number = coordinators.shares.next_number();
    let now = step.now.mono;
    let partition = coordinators.shares.partitions.get_mut(key).expect("it is led here");
    let leader_epoch = partition.leader_epoch.0;
    let state_epoch = partition.state_epoch;
    let (version, timeout) =
        partition.records.as_ref().map_or((0, None), |r| (r.version, r.next_timeout()));
    let idle = partition.used.after_ms(IDLE_MS);

    if idle <= now
        && timeout.is_none()
        && partition.hungry.is_empty()
        && partition.unstored.is_empty()
        && !partition.records.as_ref().is_some_and(InFlight::is_archiving)
    {
        return drop_share(metadata, replicas, &mut coordinators.shares, step, key);
    }

    let retry = if let Archiver::Paused(until) = partition.archiver { until } else { now };
    let pauses = [partition.pause.1, retry, idle].into_iter().filter(|at| now < *at);
    let next = pauses.chain(timeout).min();
    coordinators
        .shares
        .alarms
        .set(Alarm::Partition(key.clone()), next.unwrap_or(now.after_ms(IDLE_MS)));
    let question = match &partition.records {
        _ if partition.asked.is_some() || now < partition.pause.1 => return,
        None => ShareStateRequest::Claim(key.0, leader_epoch),
        Some(_) if version == partition.stored => return,
        Some(records) => ShareStateRequest::write(
            key.0,
            Snapshot {
                version: version as i32,
                state_epoch,
                leader_epoch,
                progress: records.progress(),
            },
        ),
    };

    partition.asked = Some((number, version));
    if !share_state::ask_share_coordinator(
        metadata,
        coordinators,
        step,
        &key.1,
        question,
        ShareRequester::Leader(key.0, key.1.clone(), number),
    ) {
        share_stored(
            metadata,
            replicas,
            &mut coordinators.shares,
            step,
            key,
            number,
            Verdict::Unavailable,
        );
    }
}

/// Forgets a share partition with its locks. Waiting fetches claim it again, or learn why they
/// cannot.
fn drop_share(
    metadata: &Metadata,
    replicas: &Replicas,
    shares: &mut Shares,
    step: &mut StepContext,
    key: &Key,
) {
    let Some(partition) = shares.partitions.remove(key) else { return };
    shares.alarms.cancel(&Alarm::Partition(key.clone()));
    shares.pieces.retain(|(of, _)| of != key);
    shares.reads.retain(|_, (of, _)| of != key);
    shares.lookups.retain(|_, (of, _)| of != key);
    if partition.archiver == Archiver::Queued {
        shares.dead_letters.queue.retain(|of| of != key);
    }

    for number in partition.unstored.into_keys() {
        shares.storage_ended(metadata, step, number, key.0, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }

    partition
        .hungry
        .into_iter()
        .for_each(|number| acquire(metadata, replicas, shares, step, number, Some(key.0)));
}
