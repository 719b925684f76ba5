//! Where a restore writes.

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset, WriteSequence};
use quipu_storage::Store;
use quipu_storage::disk::Disk;
use quipu_storage::ops::StoreOp;

use crate::restore::error::RestoreError;

/// The end of a restored metadata log, and the epoch of its snapshot.
pub(super) const FIRST_POSITION: (Offset, LeaderEpoch) = (Offset(1), LeaderEpoch(1));

/// A data directory.
pub trait Target {
    /// Runs operations, and makes them durable.
    ///
    /// # Errors
    /// The disk is full or has failed.
    fn run(&mut self, ops: Vec<StoreOp>) -> Result<(), RestoreError>;

    /// Appends bytes to the [journal](crate::restore::journal), durably. A target without one cannot be
    /// continued.
    ///
    /// # Errors
    /// The disk is full or has failed.
    fn note(&mut self, _entry: &[u8]) -> Result<(), RestoreError> {
        Ok(())
    }
}

/// The target of a restore that only checks the objects.
pub struct Discard;

/// A log directory that was empty when it was opened.
pub struct NewDirectory<D: Disk> {
    store: Store<D>,
    last: WriteSequence,
}

impl Target for Discard {
    fn run(&mut self, _: Vec<StoreOp>) -> Result<(), RestoreError> {
        Ok(())
    }
}

impl<D: Disk> NewDirectory<D> {
    /// Writes through this store.
    pub fn new(store: Store<D>) -> NewDirectory<D> {
        NewDirectory { store, last: WriteSequence(0) }
    }
}

impl<D: Disk> Target for NewDirectory<D> {
    fn run(&mut self, ops: Vec<StoreOp>) -> Result<(), RestoreError> {
        let has_checkpoint = ops.iter().any(|op| matches!(op, StoreOp::Checkpoint { .. }));
        let mut round = Vec::with_capacity(ops.len());
        for op in ops {
            self.last.0 += 1;
            round.push((self.last, op));
        }

        let stored =
            self.store.run(&mut round).map_err(|why| RestoreError::Disk(why.to_string()))?;
        match stored.failed.into_iter().next() {
            Some(failure) => Err(RestoreError::Disk(failure.message)),
            None if has_checkpoint && !stored.kept => Err(RestoreError::Disk("it is full".into())),
            None => Ok(()),
        }
    }
}

pub(super) fn create(log: LogId, name: &str, index_interval_bytes: u32) -> StoreOp {
    StoreOp::Create { log, name: name.to_owned(), index_interval_bytes, known_at: FIRST_POSITION }
}
