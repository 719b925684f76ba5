//! The reads from the disk of a test's broker.

use quipu_protocol::ids::{LoadId, LogRange};
use quipu_protocol::record::Batch;
use quipu_step::interface::Input;
use quipu_step::share::dead_letters::DeadLetterOrder;
use quipu_storage::disk::{DiskError, DiskErrorKind};
use quipu_storage::error::ReadError;
use quipu_storage::reader::Chunks;

use super::Rig;

impl Rig {
    fn stored_batches(&mut self, range: LogRange) -> Result<Vec<Batch>, ReadError> {
        if let Some((_, times)) = self.unreadable.as_mut().filter(|(log, _)| *log == range.log) {
            *times += 1;
            return Err(ReadError::Io(DiskError {
                kind: DiskErrorKind::Io,
                message: "Input/output error".into(),
            }));
        }
        let is_wanted = |b: &&Batch| {
            b.header().last_offset() >= range.from && b.header().next_offset() <= range.below
        };
        Ok(self
            .disk
            .get(&range.log)
            .into_iter()
            .flatten()
            .filter(is_wanted)
            .take(2)
            .cloned()
            .collect())
    }

    /// Completes a read.
    pub(super) fn load(&mut self, load: LoadId, range: LogRange) {
        let result = self.stored_batches(range);
        self.step(Input::Loaded { load, result });
    }

    /// Completes a read for a share group.
    pub(super) fn read(&mut self, load: LoadId, range: LogRange) {
        let result = self.stored_chunks(range);
        self.step(Input::Read { load, result });
    }

    /// Builds a batch of dead letters.
    pub(super) fn build_dead_letters(&mut self, load: LoadId, order: &DeadLetterOrder) {
        let result = order.build(|range| self.stored_chunks(range));
        self.step(Input::DeadLettersBuilt { load, result });
    }

    fn stored_chunks(&mut self, range: LogRange) -> Result<Chunks, ReadError> {
        let batches = self.stored_batches(range)?;
        Ok(batches.iter().map(Batch::to_bytes).collect::<Vec<_>>().into())
    }

    /// Completes the reads that were held back.
    pub(super) fn release_loads(&mut self) {
        self.hold_loads = false;
        std::mem::take(&mut self.loads)
            .into_iter()
            .for_each(|(load, range)| self.load(load, range));
    }
}
