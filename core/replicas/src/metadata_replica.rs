//! This broker's copy of the metadata log, and the files of the quorum.
//!
//! It shares the lanes with the partitions, but has no role and no condition: the quorum says what
//! is appended, truncated and committed.

use bytes::Bytes;
use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_lanes::lane::Append;
use quipu_log::log::{AppendContext, Appended, Log, OutOfSequence};
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_metadata::quorum::{ServingRecords, WriteId};
use quipu_protocol::ids::{LeaderEpoch, LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::{RecoveredLog, StateFile, StoreOp};

use crate::cleanup::deletions::Deletion;
use crate::completion::Completion;
use crate::disks::failing_logs::Access;
use crate::disks::truncate_retry;
use crate::events::{Event, MetadataEvent};
use crate::log_loads::LoadPurpose;
use crate::replica::MetadataReplica;
use crate::{Replicas, log_append};

const ID: LogId = LogId::METADATA;

const IS_OPEN: &str = "the start opens the metadata log first";

impl Replicas {
    /// Returns the metadata log, which the start must have opened.
    pub fn metadata_log(&self) -> &Log {
        &self.metadata_replica().log
    }

    /// Returns its end when this run began, or the offset to which it was truncated since.
    pub fn metadata_end_at_start(&self) -> Offset {
        self.metadata_replica.as_ref().map_or(Offset(0), |it| it.end_at_start)
    }

    /// Returns true once after the metadata log has grown or was flushed.
    #[inline]
    pub fn take_metadata_changed(&mut self) -> bool {
        self.metadata_replica.as_mut().is_some_and(|it| std::mem::take(&mut it.has_changed))
    }

    /// Opens the metadata log that the start has found, and logs the signs of a loss.
    pub(crate) fn open_metadata_log(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        found: &RecoveredLog,
    ) {
        self.found.metadata_tail.clone_from(&found.truncated);
        let mut truncated = self.found.report_metadata_losses(step, found);

        if metadata.has_other_voters() {
            self.found.warn_of_lost_metadata(step);
        } else {
            truncated.leads(&mut self.losses, ID, found.end);
        }

        self.keep_metadata_log(Log::recovered(found));
    }

    /// Creates an empty metadata log.
    pub(crate) fn create_metadata_log(&mut self, step: &mut StepContext) {
        let name = CLUSTER_METADATA.to_string();
        let known_at = (Offset(0), LeaderEpoch(0));
        self.lanes
            .store(step, StoreOp::Create { log: ID, name, index_interval_bytes: 4096, known_at });

        self.keep_metadata_log(Log::empty(ID));
    }

    fn keep_metadata_log(&mut self, log: Log) {
        self.metadata_replica = Some(MetadataReplica {
            log,
            quorum_high_watermark: Offset(0),
            end_at_start: Offset(0),
            bytes_since_snapshot: 0,
            has_changed: false,
        });
    }

    /// Sets a metadata log aside that cannot be used.
    pub(crate) fn set_metadata_log_aside(&mut self, step: &mut StepContext) {
        self.found.metadata_lost();
        self.lanes.forget(ID);
        self.lanes.store(step, StoreOp::SetAside { log: ID });
    }

    /// Notes that the start has replayed the metadata log.
    pub(crate) fn metadata_replayed(&mut self, metadata: &Metadata) {
        let replica = self.metadata_replica_mut();
        replica.end_at_start = replica.log.end();

        // A snapshot contains only committed metadata. The log reaches its end, or has restarted there.
        replica.log.raise_high(metadata.position().0);
    }

    /// Appends a decision of this broker, as the leader of the quorum in an epoch.
    pub fn append_decision(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        mut batch: Batch,
        epoch: LeaderEpoch,
    ) {
        let context = AppendContext {
            epoch,
            shape: log_append::roll_params(metadata, ID),
            at: step.now.wall,
        };
        let replica = self.metadata_replica.as_mut().expect(IS_OPEN);
        let appended = replica.log.append(&mut batch, &context, &mut self.tails);

        // The other voters may store the batch while this broker's disk is still busy with it.
        replica.has_changed = true;
        self.write_metadata(step, batch, appended);
    }

    /// Appends a batch of the quorum's leader.
    pub(crate) fn append_fetched_metadata(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        batch: &Batch,
    ) -> Result<(), OutOfSequence> {
        let shape = log_append::roll_params(metadata, ID);
        let replica = self.metadata_replica.as_mut().expect(IS_OPEN);
        let appended = replica.log.follow(batch, shape, step.now.wall, &mut self.tails)?;

        self.write_metadata(step, batch.clone(), appended);
        Ok(())
    }

    fn write_metadata(&mut self, step: &mut StepContext, batch: Batch, appended: Appended) {
        let replica = self.metadata_replica_mut();
        replica.bytes_since_snapshot += batch.size() as u64;
        let truncations = replica.log.truncations();
        let start = replica.log.start();

        self.lanes.metadata_appended();
        self.write(step, ID, batch, appended, truncations, start);
    }

    /// Handles an append to the metadata log that is on disk.
    pub(crate) fn metadata_flushed(&mut self, append: Append) {
        let Some(replica) = &mut self.metadata_replica else { return };

        if replica.log.truncations() == append.truncations {
            replica.log.flushed_to(append.end);
            replica.has_changed = true;
            self.failing.end(ID, Access::Write);
            self.commit_metadata(Offset(0));
        }
    }

    /// Raises the high watermark to that of the quorum, as far as this broker's disk has the records.
    pub(crate) fn commit_metadata(&mut self, high_watermark: Offset) {
        let MetadataReplica { log, quorum_high_watermark, .. } = self.metadata_replica_mut();
        *quorum_high_watermark = high_watermark.max(*quorum_high_watermark);

        if log.raise_high(log.flushed().min(*quorum_high_watermark).max(log.high_watermark())) {
            self.committed.insert(ID);
        }
    }

    /// Notes that the metadata is applied up to its high watermark.
    pub fn metadata_applied(&mut self, high_watermark: Offset) {
        if self.metadata_log().end() <= high_watermark {
            self.lanes.metadata_applied();
        }
    }

    /// Truncates records that the leader's log does not have.
    pub(crate) fn truncate_metadata_log(&mut self, step: &mut StepContext, to: Offset) {
        let replica = self.metadata_replica.as_mut().expect(IS_OPEN);
        replica.end_at_start = replica.end_at_start.min(to);
        replica.log.truncate(to, &mut self.tails);

        self.lanes.store(step, Deletion::Uncommitted(to).of(ID));
    }

    /// Truncates the records that the disk has refused. Returns the new end.
    pub(crate) fn undo_metadata_appends(&mut self, step: &mut StepContext, why: &str) -> Offset {
        let log = &mut self.metadata_replica.as_mut().expect(IS_OPEN).log;
        let to = log.flushed().max(log.high_watermark());
        let had_more = to < log.end();
        log.truncate(to, &mut self.tails);

        let line = format!("{CLUSTER_METADATA}-0: the log is truncated to offset {to}: {why}");
        step.warn(Subject::partition(CLUSTER_METADATA, 0).line(line));
        truncate_retry::truncate_refused(self, step, ID, had_more);
        to
    }

    /// Restarts the log at the end of a snapshot.
    pub(crate) fn restart_metadata_log(&mut self, step: &mut StepContext, at: OffsetAndEpoch) {
        let replica = self.metadata_replica.as_mut().expect(IS_OPEN);
        replica.log.restart(at.end, Some(at.epoch), &mut self.tails);
        replica.quorum_high_watermark = at.end;
        replica.bytes_since_snapshot = 0;

        let op = Deletion::Superseded(at.end, Some(at.epoch)).of(ID);
        self.lanes.append(step, op, at.end, replica.log.truncations());
    }

    /// Does the same at the leader's snapshot, which commits all that precedes its end.
    pub(crate) fn begin_at_fetched_snapshot(&mut self, step: &mut StepContext, at: OffsetAndEpoch) {
        self.restart_metadata_log(step, at);
        self.committed.insert(ID);
    }

    /// Deletes the records that a snapshot has replaced.
    pub(crate) fn trim_metadata_log(&mut self, step: &mut StepContext, to: Offset) {
        let log = &mut self.metadata_replica.as_mut().expect(IS_OPEN).log;

        if log.raise_start(to) {
            log.trim_tail(&mut self.tails);
            self.lanes.store(step, Deletion::BelowStart(to).of(ID));
        }
    }

    /// Has the next append begin a segment, since only whole segments are deleted.
    pub(crate) fn roll_metadata_log(&mut self) {
        self.metadata_replica_mut().log.roll_next();
    }

    /// Returns whether so much was appended that a snapshot is due.
    pub fn is_snapshot_due(&self, metadata: &Metadata) -> bool {
        self.metadata_replica().bytes_since_snapshot >= metadata.config().snapshot_bytes
    }

    /// Stores a snapshot of this broker's own image. [`MetadataEvent::SnapshotWritten`] follows.
    pub(crate) fn store_own_snapshot(
        &mut self,
        step: &mut StepContext,
        of: OffsetAndEpoch,
        bytes: Bytes,
    ) {
        self.metadata_replica_mut().bytes_since_snapshot = 0;
        self.store_snapshot(step, of, bytes);
    }

    /// Does the same for any snapshot.
    pub(crate) fn store_snapshot(
        &mut self,
        step: &mut StepContext,
        of: OffsetAndEpoch,
        bytes: Bytes,
    ) {
        let op = StoreOp::Snapshot { log: ID, at: of.end, epoch: of.epoch, bytes };
        self.lanes.store_and_wait(step, op, Completion::Snapshot);
    }

    /// Prepares the disk for a fetched snapshot. [`MetadataEvent::ReadyForSnapshot`] follows.
    ///
    /// The restart at that snapshot advances the metadata's recovery point, which must not pass the partitions'.
    pub(crate) fn prepare_for_snapshot(&mut self, step: &mut StepContext) {
        if self.lanes.layout.has_metadata_lane {
            self.move_recovery_point(step, Completion::BeforeSnapshot);
        } else {
            self.emit(MetadataEvent::ReadyForSnapshot);
        }
    }

    /// Stores the election state. [`MetadataEvent::ElectionStored`] follows.
    pub(crate) fn store_election(&mut self, step: &mut StepContext, write: WriteId, state: Bytes) {
        self.lanes.store_and_wait(step, StoreOp::Election { state }, Completion::Election(write));
    }

    /// Stores a new id of the data directory. [`MetadataEvent::DirectoryStored`] follows.
    pub(crate) fn store_directory_id(&mut self, step: &mut StepContext, directory_id: DirectoryId) {
        self.lanes.store_and_wait(step, StoreOp::Directory { directory_id }, Completion::Directory);
    }

    /// Creates or removes a file whose presence is all that it says.
    pub(crate) fn store_flag(&mut self, step: &mut StepContext, file: StateFile, is_set: bool) {
        self.lanes.store(step, StoreOp::Remember(file, is_set.then(Bytes::new)));
    }

    /// Reads records for another node. [`MetadataEvent::Read`] follows.
    pub(crate) fn read_metadata_for(
        &mut self,
        step: &mut StepContext,
        range: LogRange,
        serving: ServingRecords,
    ) {
        self.loads.read(step, range, LoadPurpose::Serve(serving));
    }

    pub(crate) fn emit(&mut self, event: MetadataEvent) {
        self.events.push_back(Event::Metadata(event));
    }

    fn metadata_replica(&self) -> &MetadataReplica {
        self.metadata_replica.as_ref().expect(IS_OPEN)
    }

    fn metadata_replica_mut(&mut self) -> &mut MetadataReplica {
        self.metadata_replica.as_mut().expect(IS_OPEN)
    }
}
