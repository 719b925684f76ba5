//! Outdated logs: a replica that has not compacted up to the compaction watermark may have records
//! whose tombstones or markers the leader has removed. It copies the log anew, and keeps the old
//! one until the copy is complete. So does a replica with damaged records.
//!
//! ```text
//! follows in a new epoch ──► StoreOp::BeginCopy ──► has caught up ──► StoreOp::FinishCopy ──► may join the ISR
//!                                               └─► elected (unclean) ──► StoreOp::AbandonCopy ──► leads the old log
//! ```
//!
//! The leader learns nothing of what the copy has flushed before it is finished, so the replica
//! stays out of the ISR.

use quipu_log::log::Log;
use quipu_log::replica::Role;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_log::replica::log_copy::LogCopy;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{LogId, Offset};
use quipu_step::step_context::StepContext;
use quipu_storage::ops::StoreOp;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::completion::Completion;
use crate::disks::truncate_retry;
use crate::replication::apply_truncation;

impl Replicas {
    /// Begins to copy a log anew if it is outdated or damaged. The replica is about to follow a
    /// leader in a new epoch; within an epoch, the watermark passes no replica.
    pub(crate) fn prepare_to_follow(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        state: &PartitionState,
    ) {
        let watermark = metadata.image().compaction_watermark(log);
        self.limit_compacted(step, log, watermark);

        // The watermark waits for a replica that may lead, or that replica has copied only what was
        // compacted.
        let why = if self.partitions[&log].condition.may_be_replaced(state, metadata.me()) {
            Some("some of its records are damaged")
        } else if !state.may_lead(metadata.me()) && self.is_outdated(metadata, log) {
            Some(
                "other replicas may have removed tombstones and transaction markers that it has \
                 not compacted",
            )
        } else {
            None
        };

        if let Some(why) = why {
            // The same is true of an incomplete copy.
            self.abandon_copy(step, log);
            self.partitions.get_mut(&log).expect("a partition that is here").condition.repaired();
            self.begin_copy(metadata, step, log, why);
        }
        self.begin_as_compacted(metadata, step, log);
    }

    /// Returns whether a replica has an outdated log or an incomplete copy. A comparison of logs
    /// must not elect it.
    pub(crate) fn is_left_behind(&self, metadata: &Metadata, log: LogId) -> bool {
        let Some(partition) = self.partitions.get(&log) else { return false };
        let may_lead =
            metadata.image().partition(log).is_some_and(|state| state.may_lead(metadata.me()));

        let is_copying = partition.copy.as_ref().and_then(LogCopy::outdated).is_some();
        let is_passed =
            partition.log.compacted_below() < metadata.image().compaction_watermark(log);
        !may_lead && (is_copying || is_passed)
    }

    /// Goes back to the outdated log if its copy is incomplete. Only an unclean election chooses
    /// such a replica.
    pub(crate) fn prepare_to_lead(&mut self, step: &mut StepContext, log: LogId) {
        if self.abandon_copy(step, log) {
            let partition = &self.partitions[&log];
            step.warn(partition.line(format!(
                "{partition}: this broker was elected before it had copied the log anew. It leads \
                 with its outdated log, which ends at offset {} and may have deleted keys",
                partition.log.end()
            )));
        }

        self.limit_compacted(step, log, Offset(0));
    }

    /// Returns whether records from `offset` on may have replaced earlier ones in a compaction.
    pub(crate) fn is_compacted_beyond(&self, log: LogId, offset: Offset) -> bool {
        self.partitions.get(&log).is_some_and(|partition| {
            partition.log.start() < offset && offset < partition.log.compacted_to()
        })
    }

    /// Copies a log anew whose leader lacks records that it has compacted. A truncation would
    /// leave their keys without the earlier values, which the leader still has.
    pub(crate) fn copy_instead_of_truncating(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
    ) {
        let why = "its leader lacks records that have replaced earlier ones in a compaction";

        self.begin_copy(metadata, step, log, why);
        self.begin_as_compacted(metadata, step, log);
    }

    /// Notes that an empty log is compacted up to the watermark: so is every log that it can be
    /// copied from.
    pub(crate) fn begin_as_compacted(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
    ) {
        let to = metadata.image().compaction_watermark(log);
        let Some(partition) = self.partitions.get_mut(&log) else { return };

        if partition.log.start() == partition.log.end() && partition.log.compacted_below() < to {
            partition.log.compacted(to);
            self.lanes.store(step, StoreOp::Compacted { log, to });
        }
    }

    /// Notes a leader's answer with this high watermark, if the log is being copied anew.
    pub(crate) fn copy_fetched(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        high: Offset,
    ) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let Some(copy) = &mut partition.copy else { return };

        // A new leader may not know yet how much is committed.
        copy.fetched(partition.log.end(), high.max(metadata.image().compaction_watermark(log)));
        self.finish_copy(metadata, step, log);
    }

    /// Lets the copy of a log take the place of the outdated one, if it is complete.
    pub(crate) fn finish_copy(&mut self, metadata: &Metadata, step: &mut StepContext, log: LogId) {
        let Some(partition) = self.partitions.get(&log) else { return };
        if !partition.copy.as_ref().is_some_and(|copy| copy.is_due(partition.log.flushed())) {
            return;
        }

        self.keep_outdated_tail(metadata, step, log);

        let partition = self.partitions.get_mut(&log).expect("a partition that is here");
        partition.copy = Some(LogCopy::Finishing);
        self.lanes.store_and_wait(
            step,
            Deletion::CopiedAnew.of(log),
            Completion::CopyFinished(log),
        );
    }

    /// Returns whether a log may have records whose tombstones or markers other replicas have
    /// removed.
    fn is_outdated(&self, metadata: &Metadata, id: LogId) -> bool {
        let Some(log) = self.partitions.get(&id).map(|partition| &partition.log) else {
            return false;
        };
        let image = metadata.image();

        let is_passed = log.compacted_below() < image.compaction_watermark(id);
        log.start() < log.end()
            && (is_passed || image.has_lost_watermark_since(id, OffsetAndEpoch::of(log).epoch))
    }

    /// Removes an incomplete copy, and uses the outdated log again. Returns whether there was one.
    fn abandon_copy(&mut self, step: &mut StepContext, log: LogId) -> bool {
        let partition = self.partitions.get_mut(&log);
        let copy = partition
            .and_then(|partition| partition.copy.take_if(|copy| copy.outdated().is_some()));
        let Some(LogCopy::Fetching { outdated, .. }) = copy else { return false };

        self.exchange_log(log, *outdated);
        self.lanes.store(step, Deletion::UnfinishedCopy.of(log));
        // The disk may have records that were not flushed when the copy began.
        truncate_retry::truncate_on_disk(self, step, log);
        true
    }

    /// Takes back [`Replicas::begin_as_compacted`] for records that the log has yet to get, beyond
    /// `watermark`. After an unclean election, these offsets are used again.
    fn limit_compacted(&mut self, step: &mut StepContext, log: LogId, watermark: Offset) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };

        let to = partition.log.end().max(watermark);
        if partition.log.limit_compacted(to) {
            self.lanes.store(step, StoreOp::Compacted { log, to });
        }
    }

    fn begin_copy(&mut self, metadata: &Metadata, step: &mut StepContext, log: LogId, why: &str) {
        let partition = &self.partitions[&log];
        let start = partition.log.start();
        // The disk has nothing to keep yet, or it is still busy with the previous copy.
        if partition.log.flushed() <= start || partition.copy.is_some() {
            self.keep_uncompared_log(metadata, step, log);
            return apply_truncation::restart_follower(self, step, log, start, why);
        }

        step.warn(partition.line(format!(
            "{partition}: the log is copied anew from the leader, and kept until then: {why}"
        )));
        let mut outdated = self.exchange_log(log, Log::empty(log));
        // Nothing will tell whether the appends under way succeed.
        outdated.truncate(outdated.flushed().max(outdated.high_watermark()), &mut self.tails);

        let partition = self.partitions.get_mut(&log).expect("a partition that is here");
        partition.copy =
            Some(LogCopy::Fetching { outdated: Box::new(outdated), caught_up_at: None });
        self.lanes.store(step, StoreOp::BeginCopy { log });
    }

    /// Gives a partition another log, and returns the one that it had.
    fn exchange_log(&mut self, log: LogId, other: Log) -> Log {
        self.lanes.forget(log);
        self.forget_compaction(log);
        self.tasks.checkpoints.forget(log);

        let partition = self.partitions.get_mut(&log).expect("a partition that is here");
        partition.log.clear_tail(&mut self.tails);
        std::mem::replace(&mut partition.log, other)
    }
}

/// Handles the end of [`StoreOp::FinishCopy`]. If the disk was full, a timer tries again.
pub(crate) fn copy_finished(
    replicas: &mut Replicas,
    step: &mut StepContext,
    log: LogId,
    is_saved: bool,
) {
    let Some(partition) = replicas.partitions.get_mut(&log) else { return };
    if !matches!(partition.copy, Some(LogCopy::Finishing)) {
        return;
    }
    if !is_saved {
        partition.copy = Some(LogCopy::Unfinished);
        return;
    }

    partition.copy = None;
    step.info(partition.line(format!(
        "{partition}: the log was copied anew, and the old one is deleted. Any .damaged, \
         .diverged or .stray files of it are now in a directory whose name ends with .aside"
    )));
    if let Role::Follows(following) = &partition.role {
        replicas.replication.followed_changed(following.leader(), log);
    }
    replicas.trim_new_files(step, log);
}
