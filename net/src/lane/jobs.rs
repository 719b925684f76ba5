//! What the workers of a lane share: its store, its rounds under way, and the choice of the next job.

use std::ops::ControlFlow;
use std::time::Duration;

use quipu_protocol::ids::WriteSequence;
use quipu_protocol::time::Instant;
use quipu_storage::disk::Disk;
use quipu_storage::ops::StoreOp;
use quipu_storage::round_pipeline::{NextRound, RoundPipeline, RoundSync};
use quipu_storage::store::Store;
use quipu_storage::sync_depth::SyncDepth;
use quipu_storage::written_round::Synced;

use crate::lane::queue::Lane;
use crate::lane::sync_delay::Pace;

/// The state of a lane between jobs.
pub(super) struct Jobs<D: Disk> {
    /// `None` while a worker has it.
    pub(super) writer: Option<Box<Writer<D>>>,
    pub(super) pipeline: RoundPipeline<D>,
    pub(super) depth: SyncDepth,
}

/// What one worker at a time needs to begin a round.
pub(super) struct Writer<D: Disk> {
    pub(super) store: Store<D>,
    /// The operations that were taken from the queue and are not executed yet. This memory and the
    /// queue's are swapped each round.
    pub(super) ops: Vec<(WriteSequence, StoreOp)>,
    pub(super) pace: Pace,
    /// When the last overlapping round began.
    pub(super) last_begin: Instant,
}

/// Work that is done without the lock.
pub(super) enum Job<D: Disk> {
    /// Finishes rounds with so many bytes, and passes their result to the machine.
    Report(Synced<D>, usize),
    Sync(RoundSync<D>),
    /// Lets more operations arrive before the next round.
    Pause(Box<Writer<D>>, Duration),
    /// Writes so many appends.
    Write(Box<Writer<D>>, usize),
    /// Executes so many operations, syncs them, and reports the result.
    Run(Box<Writer<D>>, usize),
}

/// The moment at which a job is chosen.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub(super) now: Instant,
    /// The bytes that the machine allows in one round.
    pub(super) round_bytes: usize,
}

impl<D: Disk> Jobs<D> {
    pub(super) fn new(store: Store<D>) -> Jobs<D> {
        let writer = Writer {
            store,
            ops: Vec::new(),
            pace: Pace::default(),
            last_begin: Instant::default(),
        };

        Jobs {
            writer: Some(Box::new(writer)),
            pipeline: RoundPipeline::default(),
            depth: SyncDepth::default(),
        }
    }

    /// Takes the next job. Older rounds come first. Breaks if the lane is closed.
    pub(super) fn take(&mut self, lane: &Lane, moment: Moment) -> ControlFlow<(), Option<Job<D>>> {
        let next = self.next_round(lane, moment)?;

        if let Some((synced, bytes)) = self.pipeline.begin_report() {
            return ControlFlow::Continue(Some(Job::Report(synced, bytes)));
        }
        if let Some(sync) = self.pipeline.begin_sync() {
            return ControlFlow::Continue(Some(Job::Sync(sync)));
        }

        ControlFlow::Continue(self.begin_round(lane, next, moment.now))
    }

    /// Returns whether there is a job. If there is none, operations that would make one ring the bell.
    pub(super) fn has_job(&mut self, lane: &Lane, moment: Moment) -> bool {
        if self.pipeline.has_work() {
            return true;
        }

        loop {
            if self.next_round(lane, moment) != ControlFlow::Continue(NextRound::Wait) {
                return true;
            }
            if !self.awaits_operations() || lane.listen() {
                return false;
            }
        }
    }

    /// Returns whether further operations could begin a round before a running job has ended.
    pub(super) fn awaits_operations(&self) -> bool {
        self.writer.is_some() && self.pipeline.has_room(self.depth.depth())
    }

    fn next_round(&mut self, lane: &Lane, moment: Moment) -> ControlFlow<(), NextRound> {
        let Some(writer) = &mut self.writer else {
            return if lane.is_closed() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(NextRound::Wait)
            };
        };

        lane.take(&mut writer.ops)?;
        writer.store.set_round_bytes(moment.round_bytes);

        let depth = self.depth.depth();
        ControlFlow::Continue(self.pipeline.next_round(
            &writer.store,
            &writer.ops,
            moment.round_bytes,
            depth,
        ))
    }

    fn begin_round(&mut self, lane: &Lane, next: NextRound, now: Instant) -> Option<Job<D>> {
        let writer = self.writer.as_mut()?;
        let queued_bytes = if next == NextRound::Wait { 0 } else { lane.bytes() };
        let pace = writer.pace.pause(queued_bytes);

        let pause = match next {
            NextRound::Wait => return None,
            NextRound::Run(_) => pace,
            NextRound::Write(_) if self.pipeline.is_empty() || self.depth.depth() == 1 => None,
            NextRound::Write(_) => self.depth.spacing().checked_sub(now.since(writer.last_begin)),
        };

        let writer = self.writer.take()?;
        match (next, pause.filter(|pause| !pause.is_zero())) {
            (_, Some(pause)) => Some(Job::Pause(writer, pause)),
            (NextRound::Write(appends), None) => Some(Job::Write(writer, appends)),
            (NextRound::Run(length), None) => Some(Job::Run(writer, length)),
            (NextRound::Wait, None) => unreachable!("it has returned"),
        }
    }
}
