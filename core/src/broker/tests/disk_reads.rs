//! The reads from the disk of a test's broker.

use super::Rig;
use crate::broker::interface::Input;
use crate::disk::{DiskError, DiskErrorKind};
use crate::ids::{LoadId, LogRange};
use crate::record::Batch;
use crate::storage::error::ReadError;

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
        let result = self
            .stored_batches(range)
            .map(|all| all.iter().map(Batch::to_bytes).collect::<Vec<_>>().into());
        self.step(Input::Read { load, result });
    }

    /// Completes the reads that were held back.
    pub(super) fn release_loads(&mut self) {
        self.hold_loads = false;
        std::mem::take(&mut self.loads)
            .into_iter()
            .for_each(|(load, range)| self.load(load, range));
    }
}
