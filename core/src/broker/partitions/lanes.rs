//! The lanes of the disk: each operation gets a mark, and goes to the lane of its log.
//!
//! Elections after a crash rely on one order between lanes. The metadata in the recovery point must
//! not be newer than the partitions in it, so a checkpoint reaches the metadata's lane only after
//! that of the records has completed it. Nor may it contain metadata that was not applied when the
//! records' checkpoint began: until a broker applies the fencing of another one, it goes on
//! committing records with that broker.

use crate::broker::partitions::backlog::Backlog;
use crate::broker::partitions::disk_speed::DiskSpeed;
use crate::broker::partitions::lane::{Completion, Lane};
use crate::broker::step_context::StepContext;
use crate::ids::{LaneId, LogId, Offset, WriteSequence};
use crate::storage::lanes::{LaneLayout, RECORDS_LANE};
use crate::storage::ops::{StoreOp, Stored};
use crate::time::Instant;

/// All operations under way.
#[derive(Debug)]
pub(crate) struct Lanes {
    pub(crate) layout: LaneLayout,
    lanes: Vec<Lane>,
    /// The last mark. Marks count across all lanes.
    last: WriteSequence,
    /// The queued bytes that came from leaders, and those among them for in-sync replicas.
    pub(crate) fetched: Backlog,
    pub(crate) fetched_in_sync: Backlog,
    pub(crate) speed: DiskSpeed,
    /// The last operation before the whole metadata log was applied. `None` while a part of it is
    /// not applied.
    metadata_applied_after: Option<WriteSequence>,
    /// True if a checkpoint has left out the metadata, because it was applied too late.
    owes_metadata_checkpoint: bool,
    /// True once the checkpoint of an orderly shutdown was sent.
    closed: bool,
    /// True once a lane has reported that the disk has failed. No later result of any lane counts.
    pub(crate) has_failed: bool,
}

impl Lanes {
    pub(crate) fn new(layout: LaneLayout) -> Lanes {
        Lanes {
            layout,
            lanes: layout.lanes().map(Lane::new).collect(),
            last: WriteSequence(0),
            fetched: Backlog::default(),
            fetched_in_sync: Backlog::default(),
            speed: DiskSpeed::default(),
            metadata_applied_after: Some(WriteSequence(0)),
            owes_metadata_checkpoint: false,
            closed: false,
            has_failed: false,
        }
    }

    pub(crate) fn get(&mut self, lane: LaneId) -> &mut Lane {
        &mut self.lanes[lane.0 as usize]
    }

    /// Sends an operation, and returns its mark. After the clean checkpoint, others like it are not
    /// sent and never complete.
    pub(crate) fn store(&mut self, step: &mut StepContext, op: StoreOp) -> WriteSequence {
        self.store_in(step, self.layout.of_op(&op), op)
    }

    /// Does the same for an operation that every lane can execute.
    pub(crate) fn store_in(
        &mut self,
        step: &mut StepContext,
        lane: LaneId,
        op: StoreOp,
    ) -> WriteSequence {
        let mark = self.next_mark();
        if !self.is_too_late_for(&op) {
            self.get(lane).send(step, mark, op);
        }
        mark
    }

    fn next_mark(&mut self) -> WriteSequence {
        self.last.0 += 1;
        self.last
    }

    /// Returns whether an operation would follow the clean checkpoint, and undo it. A truncation is
    /// still needed: an append may fail while the broker stops.
    fn is_too_late_for(&self, op: &StoreOp) -> bool {
        self.closed && matches!(op, StoreOp::Checkpoint { .. } | StoreOp::Tidy { .. })
    }

    /// Sends an append, restart or truncation. `end` and `truncations` are the log's end and its
    /// number of truncations after it.
    pub(crate) fn append(
        &mut self,
        step: &mut StepContext,
        op: StoreOp,
        end: Offset,
        truncations: u64,
    ) {
        let (StoreOp::Append { log, .. }
        | StoreOp::Restart { log, .. }
        | StoreOp::Truncate { log, .. }) = op
        else {
            panic!("not an append: {op:?}")
        };
        let lane = self.layout.of_log(log);

        self.store_in(step, lane, op);
        self.get(lane).note_append(log, end, truncations);
    }

    /// Advances the start offset of a log.
    pub(crate) fn trim(&mut self, step: &mut StepContext, log: LogId, start: Offset) {
        self.store(step, StoreOp::Trim { log, start });
        self.get(self.layout.of_log(log)).note_trim(log, start);
    }

    /// Sends an operation that something waits for. An operation that comes too late, after the
    /// clean checkpoint, is dropped, and its completion is never reported.
    pub(crate) fn store_and_wait(&mut self, step: &mut StepContext, op: StoreOp, who: Completion) {
        let lane = self.layout.of_op(&op);
        let is_sent = !self.is_too_late_for(&op);

        self.store_in(step, lane, op);
        if is_sent {
            self.get(lane).note_wait(who);
        }
    }

    /// Sends the last checkpoint, that of an orderly shutdown. Another one after it would undo it:
    /// the next start would have to read the logs again.
    pub(crate) fn close(&mut self, step: &mut StepContext, clean: bool) {
        let who = match self.layout {
            LaneLayout::Single => Completion::Stop,
            LaneLayout::SeparateMetadata => Completion::RecordsClosed { clean },
        };

        self.store_and_wait(step, StoreOp::Checkpoint { clean }, who);
        self.closed = true;
    }

    /// Sends the last checkpoint to the metadata's lane, too.
    pub(crate) fn close_metadata(&mut self, step: &mut StepContext, clean: bool) {
        let mark = self.next_mark();
        let lane = self.get(self.layout.metadata());

        lane.send(step, mark, StoreOp::Checkpoint { clean });
        lane.note_wait(Completion::Stop);
    }

    /// Handles the checkpoints that a round has completed. Returns the log start offsets that they
    /// have made durable.
    pub(crate) fn checkpoints_done(
        &mut self,
        step: &mut StepContext,
        lane: LaneId,
        stored: &Stored,
    ) -> Vec<(LogId, Offset)> {
        let Some(checkpoint) = self.get(lane).take_checkpoint(stored) else { return Vec::new() };

        // Metadata that has changed since waits for the next checkpoint.
        let metadata = self.layout.metadata();
        if lane != metadata && self.get(metadata).has_changes_only_before(checkpoint) {
            let was_applied = self.metadata_applied_after.is_some_and(|last| last < checkpoint);
            if was_applied {
                self.store_in(step, metadata, StoreOp::Checkpoint { clean: false });
            }
            self.owes_metadata_checkpoint = !was_applied;
        }

        self.get(lane).take_starts(checkpoint)
    }

    /// Notes that the metadata log has records that are not applied yet.
    pub(crate) fn metadata_appended(&mut self) {
        self.metadata_applied_after = None;
    }

    /// Notes that the whole metadata log is applied.
    pub(crate) fn metadata_applied(&mut self) {
        self.metadata_applied_after.get_or_insert(self.last);
    }

    /// Returns true once if a checkpoint has left out metadata that is applied by now.
    pub(crate) fn take_owed_checkpoint(&mut self) -> bool {
        self.metadata_applied_after.is_some() && std::mem::take(&mut self.owes_metadata_checkpoint)
    }

    /// Notes that the operations sent last carry so many bytes from a leader.
    pub(crate) fn add_to_backlog(&mut self, bytes: usize, is_in_sync: bool) {
        self.fetched.add(self.last, bytes);
        if is_in_sync {
            self.fetched_in_sync.add(self.last, bytes);
        }
    }

    /// Takes the operations that are done out of the backlogs, whether they have succeeded or not.
    /// Returns when their round began.
    pub(crate) fn end_round(
        &mut self,
        now: Instant,
        lane: LaneId,
        done: WriteSequence,
        largest_round: usize,
    ) -> Instant {
        assert!(done <= self.last, "lane {lane:?} confirms {done:?}, which was never sent");
        let (began, bytes) = self.get(lane).end_round(now, done);

        if lane == RECORDS_LANE {
            self.fetched.shorten(done);
            self.fetched_in_sync.shorten(done);
            self.speed.measure(bytes, now.since(began), largest_round);
        }
        began
    }

    /// Returns the bytes that wait for the disk.
    pub(crate) fn queued_bytes(&self) -> usize {
        self.lanes.iter().map(Lane::queued_bytes).sum()
    }

    /// Returns since when some lane has had operations and completed none.
    pub(crate) fn busy_since(&self) -> Option<Instant> {
        self.lanes.iter().filter_map(Lane::busy_since).min()
    }

    /// Returns whether there are log start offsets that no checkpoint has stored yet.
    pub(crate) fn has_trims(&self) -> bool {
        self.lanes.iter().any(Lane::has_trims)
    }

    /// Forgets a removed log: its pending operations say nothing about a new log that is created
    /// under its name.
    pub(crate) fn forget(&mut self, log: LogId) {
        self.get(self.layout.of_log(log)).forget(log);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::interface::Effect;
    use crate::broker::step_context::Outbox;
    use crate::ids::BrokerId;
    use crate::ids::TopicId;
    use crate::time::{Now, Timestamp};

    const NOW: Now = Now { mono: Instant(0), wall: Timestamp(0) };

    fn truncate(lanes: &mut Lanes, step: &mut StepContext, log: LogId) {
        lanes.append(step, StoreOp::Truncate { log, to: Offset(9) }, Offset(9), 0);
    }

    #[test]
    fn completion_for_a_removed_log_does_not_count_for_its_successor() {
        let mut lanes = Lanes::new(LaneLayout::Single);
        let outbox = &mut Outbox::new(BrokerId(1), 0);
        let out = &mut Vec::new();
        let step = &mut StepContext::new(NOW, outbox, out);
        let [gone, stays] = [0, 1].map(|partition| LogId { topic: TopicId([1; 16]), partition });

        truncate(&mut lanes, step, gone);
        truncate(&mut lanes, step, stays);
        lanes.forget(gone);

        let lane = lanes.get(RECORDS_LANE);
        assert_eq!(lane.next_append(WriteSequence(2)).map(|append| append.log), Some(stays));
        assert!(lane.next_append(WriteSequence(2)).is_none());
    }

    #[test]
    fn checkpoint_after_the_clean_one_is_never_reported_as_completed() {
        let mut lanes = Lanes::new(LaneLayout::Single);
        let outbox = &mut Outbox::new(BrokerId(1), 0);
        let out = &mut Vec::new();
        let step = &mut StepContext::new(NOW, outbox, out);

        lanes.close(step, true);
        lanes.store_and_wait(step, StoreOp::Checkpoint { clean: false }, Completion::Moved);
        truncate(&mut lanes, step, LogId::METADATA);

        let lane = lanes.get(RECORDS_LANE);
        assert!(matches!(lane.next_wait(WriteSequence(3)), Some(Completion::Stop)));
        assert!(lane.next_wait(WriteSequence(3)).is_none());
        assert_eq!(step.effects().len(), 2);
    }

    #[test]
    fn checkpoint_covers_no_metadata_that_is_newer_than_its_records() {
        let mut lanes = Lanes::new(LaneLayout::SeparateMetadata);
        let outbox = &mut Outbox::new(BrokerId(1), 0);
        let out = &mut Vec::new();
        let step = &mut StepContext::new(NOW, outbox, out);

        let mut reaches_metadata = |changes_meanwhile: bool, kept: bool| {
            let done = lanes.store(step, StoreOp::Checkpoint { clean: false });
            if changes_meanwhile {
                truncate(&mut lanes, step, LogId::METADATA);
            }

            step.effects().clear();
            lanes.checkpoints_done(step, RECORDS_LANE, &Stored { done, kept, ..Stored::default() });
            matches!(
                step.effects()[..],
                [Effect::Store { lane: LaneId(1), op: StoreOp::Checkpoint { .. }, .. }]
            )
        };

        assert!(!reaches_metadata(true, true));
        assert!(!reaches_metadata(false, false), "the disk is full");
        assert!(reaches_metadata(false, true));
        assert!(!reaches_metadata(false, true), "nothing has changed");
    }

    #[test]
    fn checkpoint_covers_no_metadata_that_was_applied_after_it_began() {
        let mut lanes = Lanes::new(LaneLayout::SeparateMetadata);
        let outbox = &mut Outbox::new(BrokerId(1), 0);
        let out = &mut Vec::new();
        let step = &mut StepContext::new(NOW, outbox, out);
        let begin = |lanes: &mut Lanes, step: &mut StepContext| {
            lanes.store(step, StoreOp::Checkpoint { clean: false })
        };
        let reaches_metadata = |lanes: &mut Lanes, step: &mut StepContext, done| {
            step.effects().clear();
            lanes.checkpoints_done(
                step,
                RECORDS_LANE,
                &Stored { done, kept: true, ..Stored::default() },
            );
            !step.effects().is_empty()
        };

        truncate(&mut lanes, step, LogId::METADATA);
        lanes.metadata_appended();
        let done = begin(&mut lanes, step);
        assert!(!reaches_metadata(&mut lanes, step, done), "it is not committed");
        assert!(!lanes.take_owed_checkpoint());

        let done = begin(&mut lanes, step);
        lanes.metadata_applied();
        assert!(!reaches_metadata(&mut lanes, step, done), "records may have arrived in between");
        assert!(lanes.take_owed_checkpoint());

        let done = begin(&mut lanes, step);
        assert!(reaches_metadata(&mut lanes, step, done));
        assert!(!lanes.take_owed_checkpoint());
    }
}
