//! When the replicas do their work: on their timers, and at the end of each step.

use quipu_log::log::Log;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{ConnId, LogId, Offset};
use quipu_protocol::time::Instant;
use quipu_step::step_context::{StepContext, earliest};

use crate::completion::Completion;
use crate::damage::scrubber;
use crate::disks::{disk_timing, log_placement, move_copy, moves, truncate_retry};
use crate::fetch::delayed_fetches;
use crate::replication::{follower, leader, leader_updates};
use crate::waiting::{completion, timeouts};
use crate::{Replicas, write_completions};

impl Replicas {
    /// Returns when [`Replicas::wake`] or [`Replicas::check_stall`] is needed next.
    #[inline]
    pub fn next_deadline(&self, metadata: &Metadata) -> Option<Instant> {
        earliest([
            disk_timing::disk_stalls_at(metadata, self),
            self.truncate_retries.values().copied().min(),
            self.compactions.current.and_then(|current| current.resumes),
            self.dirs.next(),
            self.moves.resumes,
            self.lanes.placements.next(),
            self.failing.forget_at,
            self.scrubber.next(),
            self.answers.next_deadline(),
            self.fetches.next_deadline(),
            self.tasks.next(),
            self.replication.next_timer().filter(|_| metadata.is_ready()),
        ])
    }

    /// Handles what is due, except for the periodic tasks. Replication goes on at the end of every step.
    pub fn wake(&mut self, metadata: &Metadata, step: &mut StepContext) {
        truncate_retry::retry_truncations(self, step);
        write_completions::check_dirs(metadata, self, step);
        self.measure_space(metadata, step);
        self.failing.forget_old(step.now.mono);
        self.resume_compaction(metadata, step);
        scrubber::wake(metadata, self, step);
        timeouts::answer_overdue(metadata, self, step);
    }

    /// Drops the requests and sessions of a closed connection.
    pub fn connection_closed(&mut self, conn: ConnId) {
        self.answers.gone(conn);
        self.lookups.gone(conn);
        self.fetches.sessions.gone(conn);

        for parked in self.fetches.gone(conn) {
            delayed_fetches::unpark(self, parked);
        }
    }

    /// Returns whether a high watermark has advanced or the metadata log has changed, and nobody has taken that yet.
    #[inline]
    pub fn has_news(&self) -> bool {
        !self.committed.is_empty()
            || self.metadata_replica.as_ref().is_some_and(|it| it.has_changed)
    }

    /// Takes a log whose high watermark has advanced, with that.
    #[inline]
    pub fn next_committed(&mut self) -> Option<(LogId, Offset)> {
        loop {
            let id = self.committed.pop_first()?;
            if let Some(high_watermark) = self.log(id).map(Log::high_watermark) {
                self.tasks.marks_moved = true;
                return Some((id, high_watermark));
            }
        }
    }

    /// Answers the requests that have waited for the high watermark of a partition.
    pub fn answer_committed(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        high_watermark: Offset,
    ) {
        while let Some(part) =
            self.partitions.get_mut(&log).and_then(|it| it.waiters.pop(high_watermark))
        {
            completion::part_is_done(metadata, self, step, part.answer);
        }

        self.changed_for_followers.push(log);
        delayed_fetches::wake_fetches(metadata, self, step, log);
    }

    /// Has the watermarks and the ISR of a partition checked before the step ends.
    pub(crate) fn touch(&mut self, log: LogId) {
        self.touched.insert(log);
    }

    /// Checks one such partition. Returns false if there is none.
    #[inline]
    pub fn check_next_touched(&mut self, metadata: &Metadata, step: &mut StepContext) -> bool {
        let Some(log) = self.touched.pop_first() else { return false };

        leader_updates::advance(metadata, self, step, log);
        true
    }

    /// Answers the followers for which there is something new, and fetches from the leaders.
    #[inline]
    pub fn replicate(&mut self, metadata: &Metadata, step: &mut StepContext) {
        for log in self.changed_for_followers.drain(..) {
            self.replication.serving.changed(log);
        }

        if !self.replication.is_idle() {
            leader::serve_followers(metadata, self, step);
            follower::fetch_from_leaders(metadata, self, step);
        }
    }

    /// Sends the disk what the step has left for it.
    #[inline]
    pub fn flush_changes(&mut self, metadata: &Metadata, step: &mut StepContext) {
        if self.dirs.are_several() {
            if !self.moves.is_idle() || self.moves.resumes.is_some() {
                move_copy::advance(metadata, self, step);
            }
            log_placement::store_placements(self, step);
        }

        self.keep_starts(metadata, step);
        self.store_losses(metadata, step);
        self.forget_crash_when_verified(metadata, step);
    }

    /// Ends a step: drops the records that exceed the memory limit, and tests a stalled disk.
    #[inline]
    pub fn end_step(&mut self, metadata: &Metadata, step: &mut StepContext) {
        assert!(self.committed.is_empty(), "a new high watermark was not handled");

        while let Some((id, base)) = self.tails.overdue() {
            let log = match id {
                LogId::METADATA => self.metadata_replica.as_mut().map(|it| &mut it.log),
                _ => self.partitions.get_mut(&id).map(|it| &mut it.log),
            };
            if let Some(log) = log {
                log.evict(base, &mut self.tails);
            }
        }

        disk_timing::test_stalled_disk(metadata, self, step);
    }

    /// Stores what a start would otherwise have to rebuild, before an orderly stop.
    pub(crate) fn prepare_to_stop(&mut self, metadata: &Metadata, step: &mut StepContext) {
        moves::stop(self, step);
        self.snapshot_producers(step);
        self.keep_high_watermarks(metadata, step);
    }

    /// Sends the last checkpoint. Unless it is `clean`, the next start is like one after a crash.
    pub(crate) fn close(&mut self, step: &mut StepContext, clean: bool) {
        let who = match self.lanes.layout.has_metadata_lane {
            true => Completion::RecordsClosed { clean },
            false => Completion::Stop,
        };

        self.lanes.close(step, clean, who);
    }
}
