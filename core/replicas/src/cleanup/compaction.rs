//! Log compaction: the broker chooses the log with the largest share of new records, and has its
//! cleaner compact it step by step (Kafka: `LogCleaner`, `LogCleanerManager`).
//!
//! ```text
//! timer ──► dirtiest log ──► Effect::Clean(order) ──► Input::Cleaned: more ─────► after a pause: next step
//!                                                     a new segment ──► StoreOp::Replace ──► checkpoint ──► next step
//!                                                     done ──► StoreOp::Compacted ──► checkpoint
//! ```
//!
//! Every replica compacts its own log, at its own time. A replaced segment stays on disk until a
//! checkpoint, so the cleaner waits for one whenever it has written half a segment or more.

use quipu_base::config::remote::compaction_lag_ms;
use quipu_log::log::cleanable_range::CompactionRules;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_step::interface::Effect;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;
use quipu_storage::compaction::progress::{
    CleanerError, CleanerOrder, Compaction, Progress, Summary,
};
use quipu_storage::ops::{CleanedSegment, StoreOp, Stored};

use crate::cleanup::compaction_reports;
use crate::cleanup::compaction_state::{CompactionFailure, Current, Stage};
use crate::cleanup::deletions::Deletion;
use crate::completion::Completion;
use crate::task_timers::PeriodicTask;
use crate::{Replicas, write_completions};

/// The delay before a checkpoint that found the disk full is retried, in milliseconds.
const CHECKPOINT_RETRY_MS: i64 = 1_000;

impl Replicas {
    /// Forgets the compaction of a log that is removed or restarted.
    pub(crate) fn forget_compaction(&mut self, log: LogId) {
        if let Some(replica) = self.partitions.get_mut(&log) {
            replica.compaction = CompactionFailure::default();
        }

        self.compactions.best.take_if(|(best, _)| *best == log);
        if let Some(current) =
            self.compactions.current.as_mut().filter(|current| current.log == log)
        {
            current.is_void = true;
        }
    }

    /// Compares a log with the dirtiest one so far.
    pub(crate) fn consider_compaction(
        &mut self,
        metadata: &Metadata,
        step: &StepContext,
        log: LogId,
    ) {
        let config = metadata.topic_config(log.topic);
        if !config.compacts || metadata.is_cleanup_paused(log.topic) || self.moves.is_copying(log) {
            return;
        }

        let Some(partition) = self.partitions.get_mut(&log) else { return };
        if let Some(rounds) = partition.compaction.rounds_left_out.checked_sub(1) {
            partition.compaction.rounds_left_out = rounds;
            return;
        }
        if partition.is_offline() || partition.copy.is_some() || self.unassigned.contains_key(&log)
        {
            return;
        }

        let rules = CompactionRules {
            min_dirty_ratio: config.min_cleanable_dirty_ratio,
            min_lag_ms: config
                .min_compaction_lag_ms
                .max(metadata.config().remote.upload_interval_ms.map_or(0, compaction_lag_ms)),
            max_lag_ms: config.max_compaction_lag_ms,
        };

        let now = step.clock_step.unwrap_or_default().without(step.now.wall);
        let Some(found) = partition.log.cleanable(&rules, now) else { return };

        if self.compactions.best.is_none_or(|(_, best)| found.dirty_ratio > best.dirty_ratio) {
            self.compactions.best = Some((log, found));
        }
    }

    /// Begins to compact the dirtiest log, unless another one is being compacted.
    pub(crate) fn begin_compaction(&mut self, metadata: &Metadata, step: &mut StepContext) {
        let Some((log, part)) = self.compactions.best.take() else { return };

        let Some(now) = step.clock_step.map(|it| it.without(step.now.wall)) else { return };

        let allowed = metadata.config().cleaner.enabled;
        let is_idle = self.compactions.current.is_none() && !self.moves.is_copying(log);
        let Some(partition) = self.partitions.get(&log).filter(|_| allowed && is_idle) else {
            return;
        };
        let config = metadata.topic_config(log.topic);

        self.compactions.current = Some(Current {
            log,
            dir: self.lanes.placements.dir_of(log),
            stage: Stage::Cleaning,
            resumes: None,
            unsaved_bytes: 0,
            unsaved_limit_bytes: u64::from(config.segment_bytes) / 2,
            is_void: false,
        });
        step.emit(Effect::Clean(CleanerOrder::Begin(Box::new(Compaction {
            log,
            from: part.from,
            below: part.below,
            producers: partition.log.producers().clone(),
            now,
            delete_retention_ms: config.delete_retention_ms,
            removable_below: compaction_reports::removable_below(metadata, log),
            links_kept_after: metadata.config().remote.links_kept_after(now),
            segment_bytes: u64::from(config.segment_bytes),
            keys_bytes: metadata.config().cleaner.keys_bytes,
            step_bytes: metadata.config().cleaner.step_bytes,
            reserve_bytes: metadata.config().disk_reserve_bytes,
        }))));
    }

    /// Continues the compaction if its pause is over.
    pub(crate) fn resume_compaction(&mut self, metadata: &Metadata, step: &mut StepContext) {
        let Some(current) = &mut self.compactions.current else { return };
        if current.resumes.take_if(|at| *at <= step.now.mono).is_some() {
            let stage = current.stage;
            self.enter_stage(metadata, step, stage);
        }
    }

    /// Notes the segments that a round of disk operations has replaced.
    pub(crate) fn segments_replaced(&mut self, stored: &Stored) {
        let Some(current) = &mut self.compactions.current else { return };

        for (log, new) in &stored.replaced {
            current.stage = Stage::Cleaning;
            current.unsaved_bytes += new.span.bytes;

            if let Some(partition) = self.partitions.get_mut(log).filter(|_| !current.is_void) {
                partition.log.replaced(new, &mut self.tails);
            }
        }
    }

    /// Continues after a new segment was put in its place, or discarded because the log has
    /// changed.
    pub(crate) fn segment_placed(&mut self, metadata: &Metadata, step: &mut StepContext) {
        let Some(current) = self.compactions.current else { return };

        // The old segments may have values that later tombstones delete. If the compaction went on,
        // it would count these tombstones as applied, and a later one would remove them.
        let is_discarded = current.stage == Stage::Placing;
        let next = if is_discarded {
            Stage::Ending(None)
        } else if current.unsaved_bytes >= current.unsaved_limit_bytes {
            Stage::Freeing
        } else {
            Stage::Cleaning
        };
        self.enter_stage(metadata, step, next);
    }

    /// Continues after a checkpoint that the compaction has waited for. `is_saved` is false if the
    /// disk was full.
    pub(crate) fn compaction_saved(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        is_saved: bool,
    ) {
        let Some(current) = &mut self.compactions.current else { return };
        if !is_saved {
            current.resumes = Some(step.now.mono.after_ms(CHECKPOINT_RETRY_MS));
            return;
        }

        current.unsaved_bytes = 0;
        let current = *current;
        match current.stage {
            Stage::Ending(compacted_to) => self.end_compaction(step, current, compacted_to),
            Stage::Cleaning | Stage::Placing | Stage::Freeing => {
                self.enter_stage(metadata, step, Stage::Cleaning)
            }
        }
    }

    /// Begins the next stage of the compaction under way, or repeats one.
    fn enter_stage(&mut self, metadata: &Metadata, step: &mut StepContext, stage: Stage) {
        let is_ready = metadata.is_ready();
        let Some(current) = self.compactions.current.as_mut().filter(|_| is_ready) else { return };
        current.stage = stage;

        match stage {
            Stage::Cleaning => step.emit(Effect::Clean(CleanerOrder::Continue)),
            Stage::Placing => {}
            Stage::Freeing | Stage::Ending(_) => {
                let logs = Some(current.log).filter(|log| self.partitions.contains_key(log));
                self.lanes.tidy(step, logs.into_iter().collect(), None);
                self.move_recovery_point(step, Completion::CompactionSaved);
            }
        }
    }

    /// Puts a new segment in its place.
    fn place_segment(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        with: CleanedSegment,
    ) {
        self.enter_stage(metadata, step, Stage::Placing);

        // A log that was removed may be back in another directory.
        let dir = self.lanes.placements.dir_of(log);
        let is_same_dir = self.compactions.current.is_some_and(|current| current.dir == dir);
        if self.partitions.contains_key(&log) && is_same_dir && self.dirs.get(dir).is_online() {
            self.lanes.store_and_wait(
                step,
                Deletion::Compacted(with).of(log),
                Completion::Replaced,
            );
        } else {
            self.segment_placed(metadata, step);
        }
    }

    /// Notes that a log is compacted. Returns the offset up to which it is, unless the log is gone.
    fn compaction_done(
        &mut self,
        step: &mut StepContext,
        current: Current,
        done: Summary,
    ) -> Option<Offset> {
        let log = current.log;
        let partition = self.partitions.get_mut(&log).filter(|_| !current.is_void)?;
        partition.log.compacted(done.to);
        partition.compaction = CompactionFailure::default();

        step.info(partition.line(format!(
            "{partition}: compacted to offset {}: {} bytes became {}",
            done.to, done.bytes_before, done.bytes_after
        )));
        if done.keyless > 0 {
            step.warn(partition.line(format!(
                "{partition}: compaction has removed {} records without a key, which were \
                 written before cleanup.policy was compact",
                done.keyless
            )));
        }

        self.lanes.store(step, StoreOp::Compacted { log, to: done.to });
        Some(done.to)
    }

    /// Ends the compaction under way, and looks for another log at once.
    fn end_compaction(
        &mut self,
        step: &mut StepContext,
        current: Current,
        compacted_to: Option<Offset>,
    ) {
        if let Some(to) = compacted_to.filter(|_| !current.is_void)
            && let Some(partition) = self.partitions.get_mut(&current.log)
        {
            partition.log.compaction_kept(to);
        }

        self.compactions.current = None;
        self.tasks.run_soon(step.now.mono, PeriodicTask::Compaction);
    }

    /// Handles the result of a step of the cleaner.
    pub fn cleaned(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        result: Result<Progress, CleanerError>,
    ) {
        let Some(current) = self.compactions.current.filter(|_| metadata.is_ready()) else {
            return;
        };
        if let Err(CleanerError::Damaged(why)) = &result {
            self.log_damaged(step, current.log, why);
        }

        match result {
            Ok(Progress::More { bytes }) => {
                let pause_ms = metadata.config().cleaner.pause_ms(bytes);
                let resumes = Some(step.now.mono.after_ms(pause_ms)).filter(|_| pause_ms > 0);
                self.compactions.current = Some(Current { resumes, ..current });
                if resumes.is_none() {
                    self.enter_stage(metadata, step, Stage::Cleaning);
                }
            }
            Ok(Progress::Cleaned { segment, .. }) => {
                self.place_segment(metadata, step, current.log, segment)
            }
            Ok(Progress::Done(done)) => {
                let compacted_to = self.compaction_done(step, current, done);
                self.enter_stage(metadata, step, Stage::Ending(compacted_to));
            }
            Err(CleanerError::Changed) => self.enter_stage(metadata, step, Stage::Ending(None)),
            Err(CleanerError::Failed(why) | CleanerError::Damaged(why)) => {
                let name =
                    self.partitions.get(&current.log).map_or("", |partition| &partition.topic);
                step.warn(
                    Subject::log(current.log)
                        .line(format!("{name}-{} is not compacted: {why}", current.log.partition)),
                );
                if let Some(replica) = self.partitions.get_mut(&current.log) {
                    replica.compaction.back_off();
                    replica.compaction.why = Some(why).filter(|_| !current.is_void);
                }

                // The checkpoint also tells the broker of the space that the cleaner has given
                // back.
                self.enter_stage(metadata, step, Stage::Ending(None));
            }
            Err(CleanerError::Dead(why)) => {
                write_completions::dir_failed(metadata, self, step, current.dir, &why);
                self.enter_stage(metadata, step, Stage::Ending(None));
            }
        }
    }
}
