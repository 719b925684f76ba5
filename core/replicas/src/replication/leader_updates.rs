//! A leader's high watermark, and its proposals to shrink or expand the in-sync replicas.
//!
//! A leader looks at a partition when a message about it arrives, and on a timer only while a
//! follower lags. A broker has thousands of partitions, so an idle one must cost nothing.

use quipu_log::replica::Role;
use quipu_log::replica::isr::NotChanged;
use quipu_log::replica::leader::LeaderContext;
use quipu_log::replica::messages::{Follower, ReplicaFlushed};
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::disks::disk_timing;
use crate::replica::Replica;
use crate::replication::isr_log_lines;
use crate::waiting::completion;

/// Returns whether producers write faster to a partition that is led here than all its
/// followers can copy it.
pub(crate) fn is_overloaded(
    metadata: &Metadata,
    replicas: &Replicas,
    now: Instant,
    log: LogId,
) -> bool {
    let Some(Replica { role: Role::Leads(leading), .. }) = replicas.partitions.get(&log) else {
        return false;
    };

    leading.is_shared()
        && replicas.follower_lags.is_overloaded(now, leading, &leader_context(metadata, log))
}

impl Replicas {
    /// Handles a follower's report of what is on its disk.
    pub fn follower_flushed(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        flushed: &ReplicaFlushed,
    ) {
        let now = step.now.mono;
        let ends = flushed.logs.iter().map(|on_disk| (on_disk.log, on_disk.flushed));
        self.replication.paces.flushed(now, from, ends);

        for told in &flushed.logs {
            if let Some(Replica { role: Role::Leads(leading), log: data, .. }) =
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
        metadata: &Metadata,
        step: &mut StepContext,
        refused: &[(LogId, i32, NotChanged)],
    ) {
        let now = step.now.mono;
        let retry = metadata.config().cluster.fetch_backoff;
        for (log, partition_epoch, why) in refused {
            if let Some(Replica { role: Role::Leads(leading), .. }) = self.partitions.get_mut(log) {
                leading.refused(now, *partition_epoch, *why, retry);
            }
        }
    }
}

/// Updates a partition that this broker leads: advances its high watermark and low watermark,
/// and proposes ISR changes.
pub(crate) fn advance(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
) {
    let context = leader_context(metadata, log);
    let lag_max = context.lag_max;

    // Followers are not to blame for the time that this broker waits for its own disk, or
    // receives nothing.
    let own_delay = disk_timing::disk_delay(replicas, step.now.mono) + step.controller_silence;
    replicas.replication.watched.remove(&log);
    if is_role_outdated(metadata, replicas, log) {
        return;
    }

    let Some(partition) = replicas.partitions.get_mut(&log) else { return };
    let Role::Leads(leading) = &mut partition.role else { return };
    let now = step.now.mono;
    if partition.log.raise_high(leading.high_watermark(now, &partition.log, &context)) {
        replicas.committed.insert(log);
    }
    let low = leading.raise_low(now, &partition.log, &context);
    let proposal = if leading.is_shared() {
        // Followers that wait for records which cannot be read here are not overloaded.
        let mut allowance = own_delay;
        if replicas
            .replication
            .unread
            .get(&log)
            .is_none_or(|retry_at| now.since(*retry_at) > lag_max)
        {
            replicas.follower_lags.note(now, leading, &partition.log);
            allowance += replicas.follower_lags.allowance(now, leading, lag_max);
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
        replicas.replication.watched.insert(log);
    }
    if let Some(proposal) = proposal {
        step.info(partition.line(isr_log_lines::describe(now, partition, &proposal)));
        replicas.replication.proposals.push((log, proposal));
    }

    let low = metadata.image().remote().tier(log).map_or(low, |tier| tier.start);
    completion::deleted(metadata, replicas, step, log, low);
}

/// Returns whether a partition that is led here has changed in the metadata since this broker began
/// to stop. A stopping broker takes no new roles, and its old ISR must not be judged by the newer
/// metadata: that may no longer show the eligible leaders which hold the high watermark back.
fn is_role_outdated(metadata: &Metadata, replicas: &Replicas, log: LogId) -> bool {
    if !metadata.has_ended() {
        return false;
    }
    let Some(Replica { role: Role::Leads(leading), .. }) = replicas.partitions.get(&log) else {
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
