//! One lane of a broker's disk: its store, and the operations on their way through it.

use quipu_core::ids::WriteSequence;
use quipu_core::storage::Store;
use quipu_core::storage::early_sync::EarlySync;
use quipu_core::storage::error::LogDirFailure;
use quipu_core::storage::ops::{StoreOp, Stored};
use quipu_core::storage::written_round::{Written, joined};

use crate::disk::SimDisk;

pub(super) struct Lane {
    pub(super) store: Store<SimDisk>,
    pub(super) queue: Vec<(WriteSequence, StoreOp)>,
    /// The round of writes in progress.
    pub(super) round: Option<Vec<(WriteSequence, StoreOp)>>,
    /// The result of a round that is executed, and whose costs have not passed yet.
    pub(super) finished: Option<Result<Stored, LogDirFailure>>,
    /// The appends that are being synced.
    pub(super) written: Option<Written<SimDisk>>,
    /// The appends that were written meanwhile.
    pub(super) written_next: Option<Written<SimDisk>>,
    /// The early sync that is under way.
    pub(super) early: Option<EarlySync<SimDisk>>,
    /// The weight of the operations in `finished`.
    pub(super) finished_bytes: usize,
}

impl Lane {
    pub(super) fn new(store: Store<SimDisk>) -> Lane {
        Lane {
            store,
            queue: Vec::new(),
            round: None,
            finished: None,
            written: None,
            written_next: None,
            early: None,
            finished_bytes: 0,
        }
    }

    pub(super) fn is_writing(&self) -> bool {
        self.round.is_some() || self.written.is_some() || self.finished.is_some()
    }

    /// Returns the bytes that wait for the disk, in the round under way and behind it.
    pub(super) fn backlog_bytes(&self) -> usize {
        let waiting = self.queue.iter().chain(self.round.iter().flatten());

        waiting.map(|(_, op)| op.weight()).sum::<usize>()
            + self.finished.as_ref().map_or(0, |_| self.finished_bytes)
    }

    /// Lets the disk finish the round in progress, whose result nobody gets.
    pub(super) fn finish_round(&mut self) {
        if let Some(Ok(written)) = self.written.take() {
            let _ = written.sync();
        } else if let Some(mut round) = self.round.take() {
            let _ = self.store.run(&mut round);
        }
    }

    /// Writes the first operations of the queue, which are appends.
    pub(super) fn write_ahead(&mut self, appends: usize) {
        let written = self.store.write(&mut self.queue.drain(..appends).collect());

        match self.written {
            None => self.written = Some(written),
            Some(_) => self.written_next = Some(joined(self.written_next.take(), written)),
        }
    }
}
