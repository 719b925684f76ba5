//! Damaged logs: if other replicas have a log intact, one of them becomes the leader, and this
//! broker copies the log again.
//!
//! ```text
//! a read or the cleaner meets damage ──► asks the controller, serves the rest ──► copied anew, and kept until then
//! the log is offline ──────────────────► asks, or its restart removes it from the ISR ──► set aside and copied
//! ```
//!
//! A leader that is alone in the ISR waits for a follower to catch up. If the damage keeps an
//! eligible follower from that, the leader goes offline, and that follower is elected: it has all
//! committed records. Without one, see `unreadable_tails.rs`.
//!
//! The log may be replaced once this broker is neither in the ISR nor in the ELR of the committed
//! metadata, in a leader epoch in which no leader knows what the log contains. The leader of that
//! epoch has all committed records, and cannot take this broker for in sync before it has all of
//! them again.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::replica_type::Replica;
use crate::broker::step_context::StepContext;
use crate::ids::LogId;
use crate::record::Batch;
use crate::replica::Role;

impl Logs {
    /// Returns the partitions with damaged logs on this broker, as `topic-partition`: those that
    /// are offline, and those with unreadable records. A log that has more than its leader's is
    /// offline, but not damaged. Nor is one whose directory is offline.
    pub(crate) fn damaged_logs(&self) -> impl Iterator<Item = LogId> {
        let is_damaged = |log: &LogId, partition: &Replica| {
            if !self.dir_of(*log).is_online() {
                return false;
            }

            partition.offline.is_some() && !self.truncations.is_ahead(*log)
                || self.damaged.heard_in.contains_key(log)
                || self.damaged.is_beyond_repair(&partition.log)
        };

        let damaged =
            self.partitions.iter().filter(move |(log, partition)| is_damaged(log, partition));
        damaged.map(|(log, _)| *log)
    }

    /// Returns whether a log is in use, and has no known damage that another replica could repair.
    pub(crate) fn seems_intact(&self, log: LogId) -> bool {
        let is_in_use = |it: &Replica| it.offline.is_none() && it.copy.is_none();
        self.partitions.get(&log).is_some_and(is_in_use)
            && !self.damaged.heard_in.contains_key(&log)
    }

    /// Reports a log that the start has found offline, or the only replica's damage that an earlier
    /// run has met.
    pub(crate) fn report_damage_at_start(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
    ) {
        let met_before = self.damaged.met_before.remove(&log);
        let Some(partition) = self.partitions.get(&log) else { return };
        let is_shared =
            metadata.image().partition(log).is_some_and(|state| state.replicas.len() > 1);

        // The partition is no longer offline if it is being copied from another replica already.
        if let Some(damage) = &partition.offline {
            let name = format!("{}-{}", partition.topic, log.partition);
            let remedy = if is_shared {
                "It is copied again as soon as another replica leads".to_string()
            } else {
                format!(
                    "Restore the file from a copy, or start once with --salvage {name} to keep \
                     what precedes the damage"
                )
            };

            step.warn(
                Subject::replica(partition).line(format!(
                    "{name} is offline: {damage}. The log was not truncated. {remedy}"
                )),
            );
        } else if let Some(why) = met_before.filter(|_| !is_shared) {
            self.damaged.note_beyond_repair(step, partition, &why);
        }
    }

    /// Handles damage in a log that is in use. Reads of the damaged records fail; the rest is
    /// served until the log is replaced.
    pub(crate) fn log_damaged(
        &mut self,
        lifecycle: &mut Lifecycle,
        step: &mut StepContext,
        log: LogId,
        why: &str,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let is_shared = match &partition.role {
            Role::Leads(leading) => leading.is_shared(),
            Role::Follows(_) => true,
            Role::Idle => return,
        };
        if !is_shared {
            return self.damaged.note_beyond_repair(step, partition, why);
        }

        if self.damaged.heard_in.contains_key(&log) {
            return;
        }

        step.warn(Subject::replica(partition).line(format!(
            "{}-{} is damaged on this broker: {why}. As soon as another replica is in sync, this \
             broker copies the log from there",
            partition.topic, log.partition
        )));

        self.damaged.note(log, partition.epoch);
        lifecycle.beat_at(step.now.mono);
    }
}

/// Corrects the leader epochs of batches that were read for a follower. No checksum covers
/// them, and the follower would refuse such a batch for ever.
pub(crate) fn correct_epochs(
    lifecycle: &mut Lifecycle,
    logs: &mut Logs,
    step: &mut StepContext,
    log: LogId,
    batches: &mut [Batch],
) {
    let Some(partition) = logs.partitions.get(&log) else { return };
    let epochs = partition.log.epochs();
    let mut damage = None;

    for batch in batches {
        let header = *batch.header();
        let first = epochs.of(header.base_offset);
        let last = epochs.of(header.last_offset());
        let Some((first, last)) = first.zip(last) else { continue };

        if !(first..=last).contains(&header.leader_epoch) {
            let at = header.base_offset;
            let has = header.leader_epoch;
            damage =
                Some(format!("the batch at offset {at} has leader epoch {has} instead of {last}"));
            batch.stamp(at, last);
        }
    }

    if let Some(why) = damage {
        logs.log_damaged(lifecycle, step, log, &why);
    }
}
