//! Records that a follower has and its leader lacks. They are kept in a file before they are truncated.
//!
//! | the records were | the file stays | health |
//! |---|---|---|
//! | committed, or acknowledged by this broker with acks=1 | until an operator removes it | a loss |
//! | perhaps acknowledged by other brokers | until an operator removes it | a note |
//! | never committed | for a while, if the disk has room | a note |
//!
//! A diverging tail was never committed, unless the other disks have lost it without a trace and
//! elected a leader while this broker was away. Only a restart can bring such a loss to light. So
//! the tail may have been acknowledged if the leader has restarted since it was written, if an
//! election or a recovery of the quorum may have given it up, or if an operator may have put it here.

use std::ops::Range;

use quipu_log::log::Log;
use quipu_log::replica::divergence;
use quipu_log::replica::log_copy::LogCopy;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{Keep, StoreOp};
use quipu_storage::{kept, names};

use crate::Replicas;
use crate::cleanup::kept_records;
use crate::damage::loss_ledger::Loss;
use crate::damage::truncation_reports;

/// Whether the records of a tail were acknowledged.
#[derive(Clone, Copy)]
enum Acknowledged {
    /// Those below this offset were, as the text says.
    Below(Offset, &'static str),
    /// They may have been, as the text says.
    Perhaps(&'static str),
}

const UNLESS_LOST: Acknowledged = Acknowledged::Perhaps(
    "They were never acknowledged with acks=all, unless the disks of other brokers have lost synced \
     data",
);
const LEFT_BEHIND: Acknowledged =
    Acknowledged::Perhaps("They may have been acknowledged: the leader was chosen without them");

impl Replicas {
    /// Keeps the records that a truncation to `from` will remove.
    pub(crate) fn keep_diverged_tail(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        from: Offset,
    ) {
        // A copy has only what a leader has sent, and the old log is compared once it is complete.
        let Some(partition) = self.partitions.get(&log).filter(|it| it.copy.is_none()) else {
            return;
        };

        let to = partition.log.end();
        let doubt = if partition.may_be_left_behind(metadata.image()) {
            Some(LEFT_BEHIND)
        } else {
            has_restarted_leader(metadata, log, partition.appended_at).then_some(UNLESS_LOST)
        };

        if let Some(acknowledged) = self.take_acknowledged_alone(log, from).or(doubt) {
            self.keep_tail(step, log, from, acknowledged);
        } else if from < to && kept_records::has_room_for_tail(metadata, self, log) {
            self.lanes.store(step, StoreOp::KeepTail { log, from, to, keep: Keep::ForAWhile });
        }
    }

    /// Keeps the records that a truncation of the metadata log will remove. Returns whether there are any.
    pub(crate) fn keep_diverged_metadata(&mut self, step: &mut StepContext, from: Offset) -> bool {
        self.keep_tail(step, LogId::METADATA, from, UNLESS_LOST)
    }

    /// Keeps the committed records that an unclean election has given up, and those after them.
    pub(crate) fn keep_abandoned_tail(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        committed: Range<Offset>,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };
        let from = committed.start.max(partition.log.start());
        let to = committed.end.max(partition.acknowledged_alone);

        let meaning = "An unclean election has given them up, although they were committed";
        self.keep_tail(step, log, from, Acknowledged::Below(to, meaning));
    }

    /// Keeps a log that is about to begin again, if its leader may lack committed records of it.
    pub(crate) fn keep_uncompared_log(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
    ) {
        let Some(partition) = self.partitions.get(&log) else { return };

        if partition.may_be_left_behind(metadata.image()) {
            let meaning = "The leader may have some of them: the logs could not be compared";
            self.keep_tail(step, log, partition.log.start(), Acknowledged::Perhaps(meaning));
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

        let is_left_behind = partition.may_be_left_behind(metadata.image());
        let has_expired = old.end() <= partition.log.start() && !is_left_behind;
        let common_end = divergence::common_end(divergence::epoch_ranges(old), &partition.log);
        let from = common_end.unwrap_or(old.start());
        let to = old.end();
        let high = old.high_watermark();

        let alone = self.take_acknowledged_alone(log, from);
        if has_expired || from >= to {
            return;
        }

        let were_committed = "Some were committed, so the leader may have lost them";
        let acknowledged = match (common_end, alone) {
            (Some(_), _) if from < high => Acknowledged::Below(high, were_committed),
            (Some(_), Some(alone)) => alone,
            _ if from < high => Acknowledged::Perhaps(were_committed),
            _ if is_left_behind => LEFT_BEHIND,
            _ => UNLESS_LOST,
        };
        self.report_tail(step, log, from..to, acknowledged);
        self.lanes.store(step, StoreOp::KeepOutdatedTail { log, from, to });
    }

    /// Forgets that this broker has acknowledged records from an offset on, and returns that it has.
    fn take_acknowledged_alone(&mut self, log: LogId, from: Offset) -> Option<Acknowledged> {
        let end = &mut self.partitions.get_mut(&log)?.acknowledged_alone;
        let meaning = "This broker had acknowledged records among them with acks=1";

        (from < *end).then(|| Acknowledged::Below(std::mem::replace(end, from), meaning))
    }

    fn keep_tail(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        from: Offset,
        acknowledged: Acknowledged,
    ) -> bool {
        let end = self.log(log).map(Log::end);
        let Some(to) = end.filter(|end| from < *end) else { return false };

        self.report_tail(step, log, from..to, acknowledged);
        self.lanes.store(step, StoreOp::KeepTail { log, from, to, keep: Keep::UntilRemoved });

        true
    }

    fn report_tail(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        offsets: Range<Offset>,
        acknowledged: Acknowledged,
    ) {
        let topic = self.topic_of(log).unwrap_or_default();
        let Range { start: from, end: to } = offsets;
        let (Acknowledged::Below(_, meaning) | Acknowledged::Perhaps(meaning)) = acknowledged;

        let file = kept::diverged_tail(&names::log_dir(log, topic), from, to, Keep::UntilRemoved);
        let description = format!(
            "{topic}-{} had records that its leader lacks: {} truncated, and the bytes are kept in \
             {file}. {meaning}",
            log.partition,
            truncation_reports::offsets_were(from, to)
        );
        step.warn(Subject::log(log).line(description.clone()));

        if let Acknowledged::Below(end, _) = acknowledged
            && from < end
        {
            let loss = Loss::new(log, topic, from..end, description);
            self.losses.note(loss);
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
