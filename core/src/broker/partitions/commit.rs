//! From append to answer: batches go to the disk, completed writes advance the high watermark, and
//! that answers requests.

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::coordinators::taken_back;
use crate::broker::interface::{Effect, Note};
use crate::broker::logs::Logs;
use crate::broker::partitions::failing_logs::Access;
use crate::broker::partitions::lane::{Append, Waiting};
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::DelayedRequests;
use crate::broker::waiting::delayed_answers::{Part, Pending};
use crate::config::TopicConfig;
use crate::ids::{LaneId, LogId, Offset};
use crate::log::segments::Shape;
use crate::log::{AppendContext, Appended};
use crate::mix::mix;
use crate::record::Batch;
use crate::replica::Role;
use crate::storage::ops::{StoreOp, Stored};
use crate::wire::Response;
use crate::wire::error::ErrorCode;

impl Cluster {
    fn shape(&self, log: LogId) -> Shape {
        let config = self.topic_config(log.topic);
        // Only closed segments can be compacted.
        let compaction_ms = if config.compacts { config.max_compaction_lag_ms } else { i64::MAX };
        let age_ms = (config.segment_ms - jitter_ms(log, config)).min(compaction_ms);
        Shape { bytes: u64::from(config.segment_bytes), age_ms }
    }
}

impl Logs {
    fn write(
        &mut self,
        step: &mut StepContext,
        (log, batch): (LogId, Batch),
        appended: Appended,
        (cuts, start): (u64, Offset),
    ) {
        self.tasks.checkpoints.appended(log, batch.size());
        if log == LogId::METADATA {
            self.tasks.metadata_appended(batch.size());
        }
        let op = StoreOp::Append { log, batches: vec![batch], roll: appended.roll };
        self.lanes.append(step, op, appended.end, cuts);
        if appended.roll && start == appended.base {
            self.lanes.store(step, StoreOp::Trim { log, start });
        }
    }

    /// Lets a part of an answer wait until everything below `offset` is committed.
    pub(crate) fn wait_at(&mut self, log: LogId, offset: Offset, part: Part) {
        self.partitions
            .get_mut(&log)
            .expect("a wait at a partition that is here")
            .waiters
            .push(offset, part);
    }

    /// Appends a batch to a partition and sends it to the disk. The caller has checked that the
    /// partition is usable.
    pub(crate) fn append(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        log: LogId,
        mut batch: Batch,
    ) -> Appended {
        let shape = cluster.shape(log);
        let partition =
            self.partitions.get_mut(&log).expect("an append to a partition that is here");
        let context = AppendContext { epoch: partition.epoch, shape, at: step.now.wall };
        let before = partition.log.end();
        partition.appended_at = cluster.controller.position().0;
        let appended = partition.log.append(&mut batch, &context, &mut self.tails);
        if let Role::Leads(leading) = &mut partition.role {
            leading.appended(step.now.mono, before);
            self.news.push(log);
        } else if log == LogId::METADATA {
            // The other voters may store the batch while this broker's disk is still busy with it.
            self.metadata_changed = true;
        }
        let cuts = partition.log.truncations();
        let start = partition.log.start();
        self.write(step, (log, batch), appended, (cuts, start));
        appended
    }

    /// Appends a batch as its leader has stamped it, and sends it to the disk.
    pub(crate) fn append_as_is(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        log: LogId,
        batch: &Batch,
    ) -> Result<(), String> {
        let shape = cluster.shape(log);
        let partition =
            self.partitions.get_mut(&log).expect("an append to a partition that is here");
        let appended = partition
            .log
            .follow(batch, shape, step.now.wall, &mut self.tails)
            .map_err(|why| why.to_string())?;
        partition.appended_at = cluster.controller.position().0;
        let cuts = partition.log.truncations();
        let start = partition.log.start();
        self.write(step, (log, batch.clone()), appended, (cuts, start));
        if log != LogId::METADATA {
            let is_in_sync =
                cluster.image().partition(log).is_some_and(|state| state.isr.contains(&cluster.me));
            self.lanes.add_to_backlog(batch.size(), is_in_sync);
        }
        Ok(())
    }
}

impl DelayedRequests {
    pub(crate) fn part_is_done(&mut self, step: &mut StepContext, part: Part) {
        if let Some(Pending { to, response, .. }) = self.answers.part_is_done(part.answer) {
            step.reply(to, response);
        }
    }

    /// Handles a part of an answer that will never be complete. Responses to produce and
    /// DeleteRecords requests contain the error. Clients of a group are told to look up its
    /// coordinator. Other responses have no field for the error, so the connection is closed, and
    /// the client finds out by asking again.
    pub(crate) fn part_failed(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        part: Part,
        code: ErrorCode,
        why: &str,
    ) {
        let Some(pending) = self.answers.get_mut(part.answer) else { return };
        if let Response::Produce(response) = &mut pending.response {
            let slot = &mut response.responses[part.topic].partition_responses[part.partition];
            slot.error_code = code;
            slot.error_message = Some(why.to_string());
            // The offset is kept if the batch may still be in the log: it tells the client so, as
            // Kafka's DelayedProduce does.
            if code != ErrorCode::NOT_LEADER_OR_FOLLOWER {
                slot.base_offset = -1;
            }
            self.part_is_done(step, part);
        } else if let Response::DeleteRecords(response) = &mut pending.response {
            if matches!(logs.phase, Phase::Dead(_)) {
                return self.deletion_failed(step, part.answer);
            }
            let slot = &mut response.topics[part.topic].partitions[part.partition];
            (slot.error_code, slot.low_watermark) = (code, -1);
            self.part_is_done(step, part);
        } else if let Some(Pending { to, response, .. }) = self.answers.take(part.answer) {
            let key = response.key();
            match taken_back(response, ErrorCode::NOT_COORDINATOR) {
                Some(refusal) => step.reply(to, refusal),
                // The broker that forwarded the request is told separately.
                None if crate::broker::membership::forwarding::is_forwarded(to) => {}
                None => step
                    .close(to.conn, format!("a {} request cannot be answered: {why}", key.name())),
            }
        }
    }
}

impl Broker {
    /// Handles the end of a round of disk operations.
    pub(crate) fn stored(
        &mut self,
        step: &mut StepContext,
        lane: LaneId,
        result: Result<Stored, String>,
    ) {
        if self.logs.lanes.has_failed {
            return;
        }
        self.logs.lanes.has_failed = result.is_err();

        let stored = match result {
            Ok(stored) => stored,
            Err(why) => return self.disk_died(step, why),
        };
        self.round_ended(step, lane, stored.done);
        (self.logs.space.free, self.logs.space.total) = (stored.free_bytes, stored.total_bytes);
        self.logs.watch_space(&self.cluster, step);

        while let Some(append) = self.logs.lanes.get(lane).next_append(stored.done) {
            if !stored.failed.iter().any(|f| f.log == append.log) {
                self.flushed(step, append);
            }
        }
        for (log, start) in self.logs.lanes.checkpoints_done(step, lane, &stored) {
            self.start_kept(log, start);
        }
        for failure in &stored.failed {
            if failure.full {
                self.undo_failed_appends(step, failure)
            } else {
                self.take_offline(step, failure)
            }
        }
        self.logs.segments_replaced(&stored);
        while let Some(waiting) = self.logs.lanes.get(lane).next_wait(stored.done) {
            let metadata = stored.failed.iter().any(|failure| failure.log == LogId::METADATA);
            self.operation_done(step, waiting, (stored.kept, !metadata));
        }
        self.logs.free_more(step, lane, &stored);
    }

    fn flushed(&mut self, step: &mut StepContext, append: Append) {
        // A write from before a truncation says nothing about the records that are at these offsets
        // now.
        let current = self
            .logs
            .partitions
            .get_mut(&append.log)
            .filter(|p| p.log.truncations() == append.cuts);
        let Some(partition) = current else { return };
        partition.log.flushed_to(append.end);
        self.logs.failing.end(append.log, Access::Write);
        match &partition.role {
            // The quorum determines what is committed in the metadata log.
            _ if append.log == LogId::METADATA => {
                self.logs.metadata_changed = true;
                self.logs.follow_marks(step, LogId::METADATA);
            }
            Role::Leads(_) => {
                self.logs.touched.insert(append.log);
                self.logs.news.push(append.log);
                self.locally_durable(step, append.log);
            }
            Role::Follows(following) => {
                self.replication.followed_changed(following.leader(), append.log);
                self.logs.follow_marks(step, append.log);
                self.logs.finish_copy(step, append.log);
            }
            Role::Idle => {}
        }
    }

    /// Handles new durable records in a log that this broker leads. Requests with acks=1 wait for
    /// nothing else.
    fn locally_durable(&mut self, step: &mut StepContext, log: LogId) {
        while let Some(partition) = self.logs.partitions.get_mut(&log)
            && let Some(part) = partition.local.pop(partition.log.flushed())
        {
            self.waiting.part_is_done(step, part);
        }
        let flushed = self.logs.partitions.get(&log).map_or(Offset(0), |p| p.log.flushed());
        self.shard_flushed(step, log, flushed);
    }

    /// Handles the end of an operation that something waits for. `kept`: the recovery point has
    /// advanced. `metadata`: no operation on the metadata log has failed.
    fn operation_done(
        &mut self,
        step: &mut StepContext,
        waiting: Waiting,
        (kept, metadata): (bool, bool),
    ) {
        match waiting {
            // The disk is full: a start after a crash would find the old log start offsets.
            Waiting::Answer(answer) if !kept => self.waiting.deletion_failed(step, answer),
            Waiting::Answer(answer) => {
                self.waiting.part_is_done(step, Part { answer, topic: 0, partition: 0 })
            }
            Waiting::Nothing => {}
            Waiting::Tidied => self.logs.checkpoint_next_logs(step),
            Waiting::Moved => self.logs.tasks.checkpoints.moved(),
            Waiting::Starts => self.logs.tasks.checkpoints.starts_kept(),
            Waiting::Election(write) => {
                self.drive_quorum(step, |quorum, now, log, out| quorum.kept(now, write, log, out));
                self.cluster.runs_kept(step);
            }
            Waiting::BeforeSnapshot if kept => self.cluster.write_snapshot(&mut self.logs, step),
            Waiting::BeforeSnapshot => self.snapshot_stored(step, false),
            Waiting::Snapshot => self.snapshot_stored(step, metadata),
            Waiting::Replaced => self.logs.segment_placed(step),
            Waiting::CompactionSaved => self.logs.compaction_saved(step, kept),
            Waiting::CopyFinished(log) => self.copy_finished(step, log, kept),
            Waiting::Directory => self.cluster.directory_changed(step),
            Waiting::RecordsClosed { clean } if kept => self.logs.lanes.close_metadata(step, clean),
            Waiting::RecordsClosed { .. } | Waiting::Stop => step.out.push(Effect::Stopped),
        }
    }

    /// Handles a new high watermark.
    pub(crate) fn committed(&mut self, step: &mut StepContext, log: LogId) {
        let Some(partition) = self.logs.partitions.get(&log) else { return };
        let high = partition.log.high_watermark();
        step.out.push(Effect::Note(Note::Committed { log, high }));
        self.logs.tasks.mark_moved();
        if log == LogId::METADATA {
            self.metadata_committed(step, high);
        }
        while let Some(part) = self.logs.partitions.get_mut(&log).and_then(|p| p.waiters.pop(high))
        {
            self.waiting.part_is_done(step, part);
        }
        self.decisions_committed(step, log, high);
        self.share_state_committed(step, log, high);
        self.shares.log_changed(log);
        self.logs.news.push(log);
        self.waiting.wake_fetches(&self.cluster, &mut self.logs, step, log);
    }

    fn metadata_committed(&mut self, step: &mut StepContext, high: Offset) {
        while let Some(records) = self.cluster.controller.commit(high) {
            records.iter().for_each(|record| self.apply_committed(step, record));
        }
    }
}

/// Returns how much earlier the segments of a log roll, in milliseconds, so that those of one topic
/// do not all roll at the same moment.
fn jitter_ms(log: LogId, config: &TopicConfig) -> i64 {
    let [a, b] = [0, 8]
        .map(|at| u64::from_be_bytes(log.topic.0[at..at + 8].try_into().expect("eight bytes")));
    let most = config.segment_jitter_ms.min(config.segment_ms).max(0) as u64;
    (mix(a ^ mix(b ^ log.partition as u64)) % (most + 1)) as i64
}
