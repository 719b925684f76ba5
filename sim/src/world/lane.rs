//! One lane of a broker's disk: its store, and the operations on their way through it.

use std::collections::BTreeMap;

use quipu_protocol::ids::WriteSequence;
use quipu_storage::Store;
use quipu_storage::early_sync::EarlySync;
use quipu_storage::error::LogDirFailure;
use quipu_storage::ops::{StoreOp, Stored};
use quipu_storage::round_pipeline::{RoundNumber, RoundPipeline, RoundSync};
use quipu_storage::sync_depth::SyncDepth;
use quipu_storage::written_round::{SyncedRound, WrittenRound};

use crate::disk::SimDisk;
use crate::world::event_queue::Moment;

pub(super) struct Lane {
    pub(super) store: Store<SimDisk>,
    pub(super) queue: Vec<(WriteSequence, StoreOp)>,
    /// The round in progress, if it is executed and synced in one piece.
    pub(super) round: Option<Vec<(WriteSequence, StoreOp)>>,
    /// The result of such a round that is executed, and whose costs have not passed yet.
    pub(super) finished: Option<Result<Stored, LogDirFailure>>,
    /// The weight of the operations in `finished`.
    pub(super) finished_bytes: usize,
    /// The rounds of appends that overlap.
    pub(super) pipeline: RoundPipeline<SimDisk>,
    /// Their syncs that are under way, each with its beginning.
    pub(super) syncs: BTreeMap<RoundNumber, (RoundSync<SimDisk>, Moment)>,
    /// The early sync that is under way.
    pub(super) early: Option<EarlySync<SimDisk>>,
    pub(super) timing: Timing,
}

/// What a lane needs in a plan with costs.
#[derive(Default)]
pub(super) struct Timing {
    pub(super) depth: SyncDepth,
    /// When the last round began.
    pub(super) last_begin: Moment,
    /// Whether the lane waits for the time of its next round.
    pub(super) is_paused: bool,
    /// When the disk has all bytes of the overlapping rounds.
    pub(super) written_at: Moment,
}

impl Lane {
    pub(super) fn new(store: Store<SimDisk>) -> Lane {
        Lane {
            store,
            queue: Vec::new(),
            round: None,
            finished: None,
            finished_bytes: 0,
            pipeline: RoundPipeline::default(),
            syncs: BTreeMap::new(),
            early: None,
            timing: Timing::default(),
        }
    }

    /// Returns whether a round is executed and synced in one piece.
    pub(super) fn is_running(&self) -> bool {
        self.round.is_some() || self.finished.is_some()
    }

    pub(super) fn is_writing(&self) -> bool {
        self.is_running() || !self.pipeline.is_empty()
    }

    /// Returns the bytes that wait for the disk, in the rounds under way and behind them.
    pub(super) fn backlog_bytes(&self) -> usize {
        let waiting = self.queue.iter().chain(self.round.iter().flatten());

        waiting.map(|(_, op)| op.weight()).sum::<usize>()
            + self.finished.as_ref().map_or(0, |_| self.finished_bytes)
            + self.pipeline.bytes()
    }

    /// Lets the disk finish the rounds in progress, whose results nobody gets.
    pub(super) fn finish_round(&mut self) {
        if let Some(mut round) = self.round.take() {
            let _ = self.store.run(&mut round);
        }

        while let Some((number, (sync, _))) = self.syncs.pop_first() {
            self.pipeline.end_sync(number, sync.written.and_then(WrittenRound::sync_files));
        }
        self.take_result();
    }

    /// Writes the first operations of the queue, which are appends.
    pub(super) fn write_ahead(&mut self, appends: usize) {
        let mut round: Vec<_> = self.queue.drain(..appends).collect();
        let bytes = round.iter().map(|(_, op)| op.weight()).sum();

        self.pipeline.push(self.store.write(&mut round), bytes);
    }

    /// Takes the result of the overlapping rounds that are durable.
    pub(super) fn take_result(&mut self) -> Option<Result<Stored, LogDirFailure>> {
        let (synced, _) = self.pipeline.begin_report()?;

        self.pipeline.end_report();
        Some(synced.and_then(SyncedRound::finish))
    }

    /// Ends the early sync if it is time, and begins the next one if that is due.
    pub(super) fn continue_early_sync(&mut self, disk: &SimDisk, ends: bool) {
        if let Some(early) = self.early.take_if(|_| ends) {
            disk.run_early_sync(|| early.run());
        }
        self.early = self.store.early_sync().or(self.early.take());
    }
}
