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

use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::LogId;
use quipu_protocol::record::Batch;
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::events::Event;
use crate::replica::Replica;

impl Replicas {
    /// Returns the logs that are offline or have unreadable records. A log that has more than its
    /// leader's is offline, but not damaged. Nor is one whose directory is offline.
    pub(crate) fn damaged_logs(&self) -> impl Iterator<Item = LogId> {
        let is_damaged = |it: &&Replica| {
            it.condition.awaits_replacement() || it.condition.is_beyond_repair(&it.log)
        };
        let damaged = self.partitions.values().filter(is_damaged).map(|it| it.log.id());

        damaged.filter(|log| self.dir_of(*log).is_online() && !self.unassigned.contains_key(log))
    }

    /// Returns whether a log is in use, and has no known damage that another replica could repair.
    pub(crate) fn seems_intact(&self, log: LogId) -> bool {
        let is_in_use = |it: &&Replica| !it.is_offline() && it.copy.is_none();
        self.partitions
            .get(&log)
            .filter(is_in_use)
            .is_some_and(|it| !it.condition.awaits_replacement())
    }

    /// Has the active controller asked to replace this broker's replica.
    pub(crate) fn report_damage_soon(&mut self, log: LogId) {
        self.to_report.insert(log);
        self.events.push_back(Event::HeartbeatDue);
    }

    /// Reports a log that the start has found offline, or the only replica's damage that an earlier
    /// run has met.
    pub(crate) fn report_damage_at_start(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        met_before: Option<String>,
    ) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let is_shared =
            metadata.image().partition(log).is_some_and(|state| state.replicas.len() > 1);

        // The partition is no longer offline if it is being copied from another replica already.
        if let Some(damage) = partition.condition.why_offline() {
            self.counters.damaged_logs += u64::from(is_shared);
            let remedy = if is_shared {
                "It is copied again as soon as another replica leads".to_string()
            } else {
                format!(
                    "Restore the file from a copy, or start once with --salvage {partition} to \
                     keep what precedes the damage"
                )
            };

            step.warn(partition.line(format!(
                "{partition} is offline: {damage}. The log was not truncated. {remedy}"
            )));
        } else if let Some(why) = met_before.filter(|_| !is_shared) {
            note_unrepairable(step, partition, &why);
        }
    }

    /// Handles damage in a log that is in use. Reads of the damaged records fail; the rest is
    /// served until the log is replaced.
    pub fn log_damaged(&mut self, step: &mut StepContext, log: LogId, why: &str) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let is_shared = match &partition.role {
            Role::Leads(leading) => leading.is_shared(),
            // The read has met the old log, which is being replaced already.
            Role::Follows(_) if partition.copy.is_some() => return,
            Role::Follows(_) => true,
            Role::Idle => return,
        };
        if !is_shared {
            return note_unrepairable(step, partition, why);
        }

        if !partition.condition.found_damage(partition.epoch) {
            return;
        }

        step.warn(partition.line(format!(
            "{partition} is damaged on this broker: {why}. As soon as another replica is in sync, \
             this broker copies the log from there"
        )));

        self.counters.damaged_logs += 1;
        self.report_damage_soon(log);
    }
}

/// Corrects the leader epochs of batches that were read for a follower. No checksum covers
/// them, and the follower would refuse such a batch for ever.
pub(crate) fn correct_epochs(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    batches: &mut [Batch],
) {
    let Some(partition) = replicas.partitions.get(&log) else { return };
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
        replicas.log_damaged(step, log, &why);
    }
}

/// Notes damage in the only replica of a partition, and logs it unless an earlier read has met the same.
fn note_unrepairable(step: &mut StepContext, replica: &mut Replica, why: &str) {
    if replica.condition.found_unrepairable(why, replica.log.end()) {
        step.warn(replica.line(format!(
            "{replica} is damaged: {why}. The damaged records cannot be read, and no other replica \
             has them. All other records are served"
        )));
    }
}
