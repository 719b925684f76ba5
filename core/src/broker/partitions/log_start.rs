//! The log start offset: retention and DeleteRecords advance it, and a deletion counts once the
//! offset is on disk at every in-sync replica.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::remote::purpose;
use crate::broker::replication::state::Replication;
use crate::broker::step_context::StepContext;
use crate::ids::{LogId, Offset};
use crate::replica::Role;

impl Logs {
    /// Advances the start offset of a log. Stores its producers first: a start rebuilds them from
    /// the batches appended since they were last stored, and those batches may be deleted now.
    pub(crate) fn trim(&mut self, step: &mut StepContext, log: LogId, to: Offset) {
        let partition = self.partitions.get_mut(&log).expect("a partition that is here");
        if partition.log.raise_start(to) {
            partition.log.trim_tail(&mut self.tails);
            if to == partition.log.end() {
                // Nothing is left in the active segment. The next append begins a new one, so that
                // this one can be deleted.
                partition.log.roll_next();
            }

            match &partition.role {
                Role::Leads(_) => self.changed_for_followers.push(log),
                Role::Follows(_) => self.tasks.checkpoints.trimmed(),
                Role::Idle => {}
            }

            self.snapshot_producers_of(step, log);
            self.lanes.trim(step, log, to);
        }
    }

    /// Sends a log start offset to the disk again after a failed operation, unless it is stored.
    pub(crate) fn trim_again(&mut self, step: &mut StepContext, log: LogId) {
        let Some(partition) = self.partitions.get(&log) else {
            return;
        };

        let start = partition.log.start();
        let unkept = partition.log.start() > partition.log.kept_start();

        // If the log has yet to restart, the restart stores its start offset.
        if log != LogId::METADATA && unkept && partition.log.flushed() >= start {
            self.tasks.checkpoints.trimmed();
            self.lanes.trim(step, log, start);
        }
    }

    /// Applies the retention of one log, unless it is tiered.
    pub(crate) fn retain(
        &mut self,
        metadata: &Metadata,
        lifecycle: &Lifecycle,
        step: &mut StepContext,
        log: LogId,
    ) {
        let config = metadata.topic_config(log.topic);
        if !config.deletes || log == LogId::METADATA || self.usable(metadata, log).is_err() {
            return;
        }
        if purpose::deletes_by_metadata(metadata, log) {
            return;
        }

        let keep = metadata.retention(log.topic, lifecycle.clock_is_trusted(metadata, step.now));
        let partition = &self.partitions[&log];
        let expired = partition.log.segments().expired(keep, step.now.wall, partition.log.end());
        let Some(to) = expired
            .map(|to| to.min(partition.log.high_watermark()))
            .filter(|to| *to > partition.log.start())
        else {
            return;
        };

        step.info(Subject::replica(partition).line(format!(
            "{}-{}: retention moves the start of the log to offset {to}",
            partition.topic, log.partition
        )));
        self.trim(step, log, to);
    }
}

/// Notes that a log start offset is durable.
pub(crate) fn start_kept(
    logs: &mut Logs,
    replication: &mut Replication,
    log: LogId,
    start: Offset,
) {
    let Some(partition) = logs.partitions.get_mut(&log) else { return };
    partition.log.start_kept(start);
    match &partition.role {
        Role::Leads(_) => {
            logs.touched.insert(log);
        }
        Role::Follows(following) => replication.followed_changed(following.leader(), log),
        Role::Idle => {}
    }
}
