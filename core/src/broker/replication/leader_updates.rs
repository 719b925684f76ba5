//! A leader's high watermark, and its proposals to shrink or expand the in-sync replicas.

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::disk_timing;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::replication::isr_log_lines;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::completion;
use crate::ids::{BrokerId, LogId};
use crate::replica::isr::NotChanged;
use crate::replica::leader::LeaderContext;
use crate::replica::messages::{Follower, ReplicaFlushed};
use crate::replica::{Partition, Role};
use crate::time::Instant;

/// Returns whether producers write faster to a partition that is led here than all its
/// followers can copy it.
pub(crate) fn is_overloaded(metadata: &Metadata, logs: &Logs, now: Instant, log: LogId) -> bool {
    let Some(Partition { role: Role::Leads(leading), .. }) = logs.partitions.get(&log) else {
        return false;
    };

    leading.is_shared()
        && logs.follower_lags.is_overloaded(now, leading, &leader_context(metadata, log))
}

/// Handles a follower's report of what is on its disk.
pub(crate) fn follower_flushed(
    logs: &mut Logs,
    step: &mut StepContext,
    from: BrokerId,
    flushed: &ReplicaFlushed,
) {
    let now = step.now.mono;
    for told in &flushed.logs {
        if let Some(Partition { role: Role::Leads(leading), log: data, .. }) =
            logs.partitions.get_mut(&told.log)
            && leading.flushed(now, Follower { id: from, run: flushed.incarnation }, told, data)
        {
            logs.touched.insert(told.log);
        }
    }
}

/// Sends pending ISR proposals again after a controller change: the previous controller may not
/// have applied them.
pub(crate) fn propose_again(logs: &mut Logs) {
    for (log, partition) in logs.partitions.iter_mut() {
        if let Role::Leads(leading) = &mut partition.role
            && leading.propose_again()
        {
            logs.touched.insert(*log);
        }
    }
}

/// Handles ISR proposals that the active controller has refused.
pub(crate) fn isr_refused(
    metadata: &Metadata,
    logs: &mut Logs,
    step: &mut StepContext,
    refused: &[(LogId, i32, NotChanged)],
) {
    let now = step.now.mono;
    let retry = metadata.config().cluster.fetch_backoff;
    for (log, partition_epoch, why) in refused {
        if let Some(Partition { role: Role::Leads(leading), .. }) = logs.partitions.get_mut(log) {
            leading.refused(now, *partition_epoch, *why, retry);
        }
    }
}

/// Updates a partition that this broker leads: advances its high watermark and low watermark,
/// and proposes ISR changes.
pub(crate) fn advance(parts: &mut Parts, step: &mut StepContext, log: LogId) {
    let Parts { metadata, controller, lifecycle, logs, loads, waiting, replication, .. } = parts;

    let context = leader_context(metadata, log);
    let lag_max = context.lag_max;

    // Followers are not to blame for the time that this broker waits for its own disk, or
    // receives nothing.
    let own_delay = disk_timing::disk_delay(logs, loads, step.now.mono)
        + lifecycle.controller_silence(metadata, controller, step.now.mono);
    replication.unwatch(log);
    if is_role_outdated(metadata, logs, log) {
        return;
    }

    let Some(partition) = logs.partitions.get_mut(&log) else { return };
    let Role::Leads(leading) = &mut partition.role else { return };
    let now = step.now.mono;
    if partition.log.raise_high(leading.high_watermark(now, &partition.log, &context)) {
        logs.moved.insert(log);
    }
    let low = leading.raise_low(now, &partition.log, &context);
    let proposal = if leading.is_shared() {
        // Followers that wait for records which cannot be read here are not overloaded.
        let mut allowance = own_delay;
        if replication.unread.get(&log).is_none_or(|retry_at| now.since(*retry_at) > lag_max) {
            logs.follower_lags.note(now, leading, &partition.log);
            allowance += logs.follower_lags.allowance(now, leading, lag_max);
        }
        let shrink_context = LeaderContext { lag_max: lag_max + allowance, ..context };

        leading
            .resend(now, &context)
            .or_else(|| leading.shrink(now, &partition.log, &shrink_context))
            .or_else(|| leading.expand(now, &partition.log, &context))
    } else {
        None
    };
    if leading.is_shared() && !leading.rests(&partition.log, &context) {
        replication.watch(log);
    }
    if let Some(proposal) = proposal {
        step.info(
            Subject::replica(partition)
                .line(isr_log_lines::describe(now, log, partition, &proposal)),
        );
        replication.proposals.push((log, proposal));
    }

    let low = metadata.image().remote().tier(log).map_or(low, |tier| tier.start);
    completion::deleted(metadata, logs, waiting, step, log, low);
}

/// Returns whether a partition that is led here has changed in the metadata since this broker began
/// to stop. A stopping broker takes no new roles, and its old ISR must not be judged by the newer
/// metadata: that may no longer show the eligible leaders which hold the high watermark back.
fn is_role_outdated(metadata: &Metadata, logs: &Logs, log: LogId) -> bool {
    if !logs.has_ended() {
        return false;
    }
    let Some(Partition { role: Role::Leads(leading), .. }) = logs.partitions.get(&log) else {
        return false;
    };

    let state = metadata.image().partition(log);
    state.is_none_or(|state| state.partition_epoch != leading.partition_epoch())
}

/// Returns what the decisions of a partition's leader depend on.
fn leader_context(metadata: &Metadata, log: LogId) -> LeaderContext<'_> {
    LeaderContext {
        lag_max: metadata.config().cluster.lag_max,
        min_isr: metadata.min_isr(log),
        retry: metadata.config().cluster.fetch_patience,
        alive: metadata.alive(),
    }
}
