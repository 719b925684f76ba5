//! Appending a batch to a log, and sending it to the disk.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::AnswerPart;
use crate::config::TopicConfig;
use crate::ids::{LogId, Offset};
use crate::log::roll_and_retention::RollParams;
use crate::log::{AppendContext, Appended, OutOfSequence};
use crate::mix::mix;
use crate::record::Batch;
use crate::replica::Role;
use crate::storage::ops::StoreOp;

impl Logs {
    /// Lets a part of an answer wait until everything below `offset` is committed.
    pub(crate) fn wait_at(&mut self, log: LogId, offset: Offset, part: AnswerPart) {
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
        let appended = partition.log.append(&mut batch, &context, &mut self.tails);
        if let Role::Leads(leading) = &mut partition.role {
            leading.appended(step.now.mono, before);
            self.changed_for_followers.push(log);
        } else if log == LogId::METADATA {
            // The other voters may store the batch while this broker's disk is still busy with it.
            self.metadata_changed = true;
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

        let truncations = partition.log.truncations();
        let start = partition.log.start();
        self.write(step, log, batch.clone(), appended, truncations, start);

        if log != LogId::METADATA {
            let is_in_sync = metadata
                .image()
                .partition(log)
                .is_some_and(|state| state.isr.contains(&metadata.me()));
            self.lanes.add_to_backlog(step, log, batch.size(), is_in_sync);
        }

        Ok(())
    }

    fn write(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        batch: Batch,
        appended: Appended,
        truncations: u64,
        start: Offset,
    ) {
        self.tasks.checkpoints.appended(log, batch.size());
        if log == LogId::METADATA {
            self.tasks.metadata_appended(batch.size());
            self.lanes.metadata_appended();
        }

        let op = StoreOp::Append { log, batches: vec![batch], roll: appended.roll };
        self.lanes.append(step, op, appended.end, truncations);
        if appended.roll && start == appended.base {
            self.lanes.store(step, Deletion::BelowStart(start).of(log));
        }
    }
}

fn roll_params(metadata: &Metadata, log: LogId) -> RollParams {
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
