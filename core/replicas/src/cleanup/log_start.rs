//! The log start offset: retention and DeleteRecords advance it, and a deletion counts once the
//! offset is on disk at every in-sync replica.

use quipu_lanes::order::Order;
use quipu_log::log::roll_and_retention::Retention;
use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_step::step_context::StepContext;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::tiered::purpose;

impl Replicas {
    /// Advances the start offset of a log. Stores its producers first: a start rebuilds them from
    /// the batches appended since they were last stored, and those batches may be deleted now.
    pub fn trim(&mut self, step: &mut StepContext, log: LogId, to: Offset) {
        let partition = self.partitions.get_mut(&log).expect("a partition that is here");
        let has_moved = partition.log.raise_start(to);

        if partition.log.drop_emptied_segment() || has_moved {
            partition.log.trim_tail(&mut self.tails);
            let start = partition.log.start();

            match &partition.role {
                Role::Leads(_) => self.changed_for_followers.push(log),
                Role::Follows(_) => self.tasks.checkpoints.ask_for_one(),
                Role::Idle => {}
            }

            self.snapshot_producers_of(step, log);
            self.lanes.order(step, log, Order::Trim(Deletion::BelowStart(start).of(log), start));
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
        if unkept && partition.log.flushed() >= start {
            self.tasks.checkpoints.ask_for_one();
            self.lanes.order(step, log, Order::Trim(Deletion::BelowStart(start).of(log), start));
        }
    }

    /// Frees the last segment of a log that has new files, if its records were deleted while they were
    /// copied.
    pub(crate) fn trim_new_files(&mut self, step: &mut StepContext, log: LogId) {
        let log_here = &self.partitions[&log].log;

        if log_here.start() == log_here.end() && log_here.flushed() == log_here.end() {
            let start = log_here.start();
            self.tasks.checkpoints.ask_for_one();
            self.lanes.order(step, log, Order::Trim(Deletion::BelowStart(start).of(log), start));
        }
    }

    /// Applies the retention of one log, unless it is tiered.
    pub(crate) fn retain(&mut self, metadata: &Metadata, step: &mut StepContext, log: LogId) {
        self.free_emptied(step, log);

        let config = metadata.topic_config(log.topic);
        if !config.deletes || self.usable(metadata, log).is_err() {
            return;
        }
        if purpose::deletes_by_metadata(metadata, log) {
            return;
        }

        let keep = metadata.retention(log.topic, step.clock_step.is_some());
        let keep = Retention { clock_step: step.clock_step.unwrap_or_default(), ..keep };
        let not_copied = self.awaits_copy_from(metadata, log);
        let partition = self.partitions.get_mut(&log).expect("it is usable");

        let expired = partition.log.expire(keep, step.now.wall);
        let copied = expired.map(|to| not_copied.map_or(to, |from| to.min(from)));
        let Some(to) = copied.filter(|to| *to > partition.log.start()) else { return };

        step.info(
            partition
                .line(format!("{partition}: retention moves the start of the log to offset {to}")),
        );
        self.trim(step, log, to);
    }

    /// Frees the last segment of a log whose records an earlier run has deleted.
    fn free_emptied(&mut self, step: &mut StepContext, log: LogId) {
        let partition = &self.partitions[&log];

        if !partition.is_offline() && partition.copy.is_none() {
            self.trim(step, log, partition.log.start());
        }
    }
}

/// Notes that a log start offset is durable.
pub(crate) fn start_kept(replicas: &mut Replicas, log: LogId, start: Offset) {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };
    partition.log.start_kept(start);
    match &partition.role {
        Role::Leads(_) => {
            replicas.touched.insert(log);
        }
        Role::Follows(following) => replicas.replication.followed_changed(following.leader(), log),
        Role::Idle => {}
    }
}
