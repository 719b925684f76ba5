//! Appending a batch to a log, and sending it to the disk.

use quipu_base::config::TopicConfig;
use quipu_lanes::order::Order;
use quipu_log::log::roll_and_retention::RollParams;
use quipu_log::log::{AppendContext, Appended, OutOfSequence};
use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::mix::mix;
use quipu_protocol::record::Batch;
use quipu_step::reply::reply;
use quipu_step::step_context::StepContext;
use quipu_storage::ops::StoreOp;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::waiting::delayed_answers::{AnswerPart, CommitWait};

impl Replicas {
    /// Sends a response once these logs are committed up to their present ends.
    ///
    /// If that takes until the deadline, or one of them is no longer led here, `take_back` replaces it.
    pub(crate) fn answer_once_committed(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        waiting: CommitWait,
    ) {
        let CommitWait { to, response, mut logs, deadline, take_back } = waiting;

        logs.retain(|log| {
            self.partitions.get(log).is_some_and(|it| it.log.high_watermark() < it.log.end())
        });
        if logs.is_empty() {
            return reply(metadata, step, to, response);
        }

        let answer = self.answers.reserve();
        self.answers.wait(answer, to, response, logs.len(), Some(deadline)).take_back =
            Some(take_back);

        for log in logs {
            let replica = self.partitions.get_mut(&log).expect("it was retained");
            replica.waiters.push(replica.log.end(), AnswerPart { answer, topic: 0, partition: 0 });
        }
    }

    /// Appends a batch to a partition and sends it to the disk. The caller has checked that the
    /// partition is usable.
    pub(crate) fn append(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        mut batch: Batch,
    ) -> Appended {
        let shape = roll_params(metadata, log);
        let partition =
            self.partitions.get_mut(&log).expect("an append to a partition that is here");
        let context = AppendContext { epoch: partition.epoch, shape, at: step.now.wall };
        let before = partition.log.end();

        partition.appended_at = metadata.position().0;
        partition.is_unrecorded = false;
        let appended = partition.log.append(&mut batch, &context, &mut self.tails);
        if let Role::Leads(leading) = &mut partition.role {
            leading.appended(step.now.mono, before);
            self.changed_for_followers.push(log);
        }

        let truncations = partition.log.truncations();
        let start = partition.log.start();
        self.write(step, log, batch, appended, truncations, start);
        appended
    }

    /// Appends a batch as its leader has stamped it, and sends it to the disk.
    pub(crate) fn append_as_is(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        batch: &Batch,
    ) -> Result<(), OutOfSequence> {
        let shape = roll_params(metadata, log);
        let partition =
            self.partitions.get_mut(&log).expect("an append to a partition that is here");
        let appended = partition.log.follow(batch, shape, step.now.wall, &mut self.tails)?;
        partition.appended_at = metadata.position().0;
        partition.is_unrecorded = false;

        let truncations = partition.log.truncations();
        let start = partition.log.start();
        self.write(step, log, batch.clone(), appended, truncations, start);

        let is_in_sync =
            metadata.image().partition(log).is_some_and(|state| state.isr.contains(&metadata.me()));
        self.lanes.order(step, log, Order::Fetched { bytes: batch.size(), is_in_sync });

        Ok(())
    }

    pub(crate) fn write(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        batch: Batch,
        appended: Appended,
        truncations: u64,
        start: Offset,
    ) {
        self.tasks.checkpoints.appended(log, batch.size());

        let op = StoreOp::Append { log, batches: vec![batch], roll: appended.roll };
        self.lanes.append(step, op, appended.end, truncations);
        if appended.roll && start == appended.base {
            self.lanes.store(step, Deletion::BelowStart(start).of(log));
        }
    }
}

pub(crate) fn roll_params(metadata: &Metadata, log: LogId) -> RollParams {
    let config = metadata.topic_config(log.topic);
    // Only closed segments can be compacted.
    let compaction_ms = if config.compacts { config.max_compaction_lag_ms } else { i64::MAX };
    let age_ms = (config.segment_ms - jitter_ms(log, config)).min(compaction_ms);
    RollParams { bytes: u64::from(config.segment_bytes), age_ms }
}

/// Returns how much earlier the segments of a log roll, in milliseconds, so that those of one topic
/// do not all roll at the same moment.
fn jitter_ms(log: LogId, config: &TopicConfig) -> i64 {
    let [a, b] = [0, 8]
        .map(|at| u64::from_be_bytes(log.topic.0[at..at + 8].try_into().expect("eight bytes")));
    let most = config.segment_jitter_ms.min(config.segment_ms).max(0) as u64;
    (mix(a ^ mix(b ^ log.partition as u64)) % (most + 1)) as i64
}
