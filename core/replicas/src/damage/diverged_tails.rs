//! Records that a follower has and its leader lacks, although they may have been acknowledged.
//!
//! A diverging tail was never committed, unless the other disks have lost it without a trace and
//! elected a leader while this broker was away. Only a restart can bring such a loss to light. So
//! the tail is kept in a file and reported if the leader has restarted since it was written, or if
//! an unclean election or a recovery of the quorum may have given it up, or if an operator may have
//! put it here.

use std::ops::Range;

use quipu_log::log::Log;
use quipu_log::replica::divergence;
use quipu_log::replica::log_copy::LogCopy;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::names;
use quipu_storage::ops::{StoreOp, TailKind};

use crate::Replicas;
use crate::cleanup::log_removal::Contents;
use crate::damage::truncation_reports;

const UNLESS_LOST: &str = "They were never acknowledged with acks=all, unless the disks of other \
                           brokers have lost synced data";
const LEFT_BEHIND: &str = "They may have been acknowledged: the leader was chosen without them";

impl Replicas {
    /// Keeps the records that a truncation to `from` will remove, if they may have been acknowledged.
    pub(crate) fn keep_diverged_tail(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        from: Offset,
    ) {
        let Some(partition) = self.partitions.get(&log).filter(|it| it.copy.is_none()) else {
            return;
        };

        if Contents::of(partition).may_be_left_behind(metadata.image(), log) {
            self.keep_tail(step, log, from, LEFT_BEHIND);
        } else if has_restarted_leader(metadata, log, partition.appended_at) {
            self.keep_tail(step, log, from, UNLESS_LOST);
        }
    }

    /// Keeps the records that a truncation of the metadata log will remove. Returns whether there are any.
    pub fn keep_diverged_metadata(&mut self, step: &mut StepContext, from: Offset) -> bool {
        self.keep_tail(step, LogId::METADATA, from, UNLESS_LOST)
    }

    /// Keeps the committed records from an offset on, which an unclean election has given up.
    pub(crate) fn keep_abandoned_tail(&mut self, step: &mut StepContext, log: LogId, from: Offset) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let from = from.max(partition.log.start());

        let meaning = "An unclean election has given them up, although they were committed";
        self.keep_tail(step, log, from, meaning);
    }

    /// Keeps a log that is about to begin again, if its leader may lack committed records of it.
    pub(crate) fn keep_uncompared_log(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };

        if Contents::of(partition).may_be_left_behind(metadata.image(), log) {
            let meaning = "The leader may have some of them: the logs could not be compared";
            self.keep_tail(step, log, partition.log.start(), meaning);
        }
    }

    /// Keeps the records of an outdated log that its complete copy lacks. The leader has never
    /// seen that log, so nothing else compares the two.
    pub(crate) fn keep_outdated_tail(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let Some(old) = partition.copy.as_ref().and_then(LogCopy::outdated) else { return };

        let is_left_behind = Contents::of(partition).may_be_left_behind(metadata.image(), log);
        let has_expired = old.end() <= partition.log.start() && !is_left_behind;
        let from = divergence::common_end(old, &partition.log).unwrap_or(old.start());
        let to = old.end();
        if has_expired || from >= to {
            return;
        }

        let meaning = if from < old.high_watermark() {
            "Some were committed, so the leader may have lost them"
        } else if is_left_behind {
            LEFT_BEHIND
        } else {
            UNLESS_LOST
        };
        self.report_tail(step, log, from..to, meaning);
        self.lanes.store(step, StoreOp::KeepOutdatedTail { log, from, to });
    }

    fn keep_tail(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        from: Offset,
        meaning: &str,
    ) -> bool {
        let end = self.log(log).map(Log::end);
        let Some(to) = end.filter(|end| from < *end) else { return false };

        self.report_tail(step, log, from..to, meaning);
        self.lanes.store(step, StoreOp::KeepTail { log, from, to });

        true
    }

    fn report_tail(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        offsets: Range<Offset>,
        meaning: &str,
    ) {
        let topic = self.topic_of(log).unwrap_or_default();
        let Range { start: from, end: to } = offsets;

        let file = names::tail(&names::log_dir(log, topic), from, to, TailKind::Diverged);
        let description = format!(
            "{topic}-{} had records that its leader lacks: {} truncated, and the bytes are kept in \
             {file}. {meaning}",
            log.partition,
            truncation_reports::offsets_were(from, to)
        );
        step.warn(Subject::log(log).line(description.clone()));

        let of_metadata = self.metadata_replica.as_mut().map(|it| &mut it.losses);
        if let Some(losses) = self.partitions.get_mut(&log).map(|it| &mut it.losses).or(of_metadata)
        {
            losses.diverged = Some(description);
        }
    }
}

/// Returns whether the leader of a partition has registered at or after an offset of the
/// metadata log.
fn has_restarted_leader(metadata: &Metadata, log: LogId, since: Offset) -> bool {
    let image = metadata.image();
    let leader = image.partition(log).and_then(|state| image.brokers().get(&state.leader?));

    leader.is_some_and(|registration| registration.at >= since)
}
