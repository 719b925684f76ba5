//! The life of a share partition at its leader: it is claimed, serves fetches, is stored, and is
//! dropped.

use crate::broker::coordinators::share_state;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::peers::pending_requests::ShareRequester;
use crate::broker::shares::acquire::acquire;
use crate::broker::shares::auto_offset_reset;
use crate::broker::shares::state::{Alarm, Key, Shares};
use crate::broker::shares::state::{Archiver, SharePartition};
use crate::broker::shares::{acquire, admin_offsets};
use crate::broker::shares::{dead_letter_reminders, dead_letter_writes};
use crate::broker::step_context::StepContext;
use crate::config::group_protocols::ShareRules;
use crate::ids::LogId;
use crate::ids::Offset;
use crate::quoted::quoted;
use crate::share::coordinator::{ShareStateRequest, Verdict};
use crate::share::in_flight::InFlight;
use crate::share::snapshot::Snapshot;
use crate::wire::ErrorCode;

/// How long a share partition is kept after its last fetch.
const IDLE_MS: i64 = 60_000;

/// The most timers to look at in one wake.
const ALARMS_PER_WAKE: usize = 256;

/// Does all that is due for a share partition.
pub(crate) fn settle_share(parts: &mut Parts, step: &mut StepContext, key: &Key) {
    let Parts { metadata, logs, waiting, shares, .. } = parts;

    let Some(partition) = shares.partitions.get_mut(key).filter(|_| logs.is_ready()) else {
        return;
    };

    let led =
        logs.usable(metadata, key.0).ok().filter(|replica| replica.epoch == partition.leader_epoch);
    let Some(replica) = led else {
        return drop_share(metadata, logs, shares, step, key);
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
            auto_offset_reset::find_share_start(metadata, logs, waiting, shares, step, key, &rules);
        }
    }

    dead_letter_writes::queue_dead_letters(shares, now, key, &rules);
    feed_fetches(metadata, logs, shares, step, key, &rules);
    dead_letter_writes::order_dead_letters(parts, step);
    store_share(parts, step, key);

    // If a fetch has only skipped batches so far, it goes on once that is stored.
    parts.shares.touched.remove(key);
}

/// Handles the share coordinator's answer to a claim or a write.
pub(crate) fn share_stored(
    metadata: &Metadata,
    logs: &Logs,
    shares: &mut Shares,
    step: &mut StepContext,
    key: &Key,
    number: u64,
    verdict: Verdict,
) {
    let Some((partition, replica)) =
        shares.partitions.get_mut(key).zip(logs.partitions.get(&key.0))
    else {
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
        Verdict::Fenced => drop_share(metadata, logs, shares, step, key),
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

/// Returns the state epoch in which this broker serves a share group from a partition. Locks
/// last as long. For checkers.
pub(crate) fn share_epoch(shares: &Shares, group: &str, log: LogId) -> Option<i32> {
    shares.partitions.get(&(log, group.into())).map(|partition| partition.state_epoch)
}

/// Handles the timers that are due.
pub(crate) fn wake_shares(parts: &mut Parts, step: &mut StepContext) {
    let mut budget = ALARMS_PER_WAKE;
    while let Some(alarm) = parts.shares.alarms.pop(step.now.mono, &mut budget) {
        match alarm {
            Alarm::Partition(key) => parts.shares.touched.extend([key]),
            Alarm::Request(number) => parts.shares.time_out(&parts.metadata, step, number),
            Alarm::Offsets(number) => admin_offsets::continue_offsets(parts, step, number),
            Alarm::Reminders(shard) => dead_letter_reminders::remind(parts, step, shard, None),
            Alarm::MoreReminders(shard, after) => {
                dead_letter_reminders::remind(parts, step, shard, Some(&after))
            }
            Alarm::Refusal(number) => parts.shares.send_refusal(&parts.metadata, step, number),
        }
    }
}

/// Gives records to the waiting fetches, oldest first, until one gets none.
fn feed_fetches(
    metadata: &Metadata,
    logs: &Logs,
    shares: &mut Shares,
    step: &mut StepContext,
    key: &Key,
    rules: &ShareRules,
) {
    let mut after = 0;
    while let Some(partition) = shares.partitions.get(key)
        && let Some((records, &number)) =
            partition.records.as_ref().zip(partition.hungry.range(after..).next())
        && acquire::next_range(records, &logs.partitions[&key.0].log, rules).is_some()
    {
        acquire(metadata, logs, shares, step, number, Some(key.0));
        if shares.requests.get(&number).is_some_and(|request| request.wants.is_some()) {
            break;
        }
        after = number + 1;
    }
}

/// Asks the share coordinator the next question, one at a time, and sets the timer.
fn store_share(parts: &mut Parts, step: &mut StepContext, key: &Key) {
    let Parts { metadata, logs, shares, .. } = parts;

    let number = shares.next_number();
    let now = step.now.mono;
    let partition = shares.partitions.get_mut(key).expect("it is led here");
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
        return drop_share(metadata, logs, shares, step, key);
    }

    let retry = if let Archiver::Paused(until) = partition.archiver { until } else { now };
    let pauses = [partition.pause.1, retry, idle].into_iter().filter(|at| now < *at);
    let next = pauses.chain(timeout).min();
    shares.alarms.set(Alarm::Partition(key.clone()), next.unwrap_or(now.after_ms(IDLE_MS)));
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
        parts,
        step,
        &key.1,
        question,
        ShareRequester::Leader(key.0, key.1.clone(), number),
    ) {
        share_stored(
            &parts.metadata,
            &parts.logs,
            &mut parts.shares,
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
    logs: &Logs,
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
        .for_each(|number| acquire(metadata, logs, shares, step, number, Some(key.0)));
}
