//! Reads from the log directories, from any thread, for connections and for the machine.

use quipu_protocol::ids::{LogDirId, LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_storage::disk::Disk;
use quipu_storage::error::ReadError;
use quipu_storage::log_dirs::Readers;
use quipu_storage::ops::{Found, Lookup};
use quipu_storage::reader::Stretch;
use quipu_storage::remote::upload::LocalLogs;

/// The [`Readers`] of the log directories, without their type of disk.
pub(crate) trait AnyReader: LocalLogs + Send + Sync + 'static {
    /// Returns the bytes of the batches in a range, as they are in the log.
    fn stretch(&self, range: LogRange) -> Result<Stretch, ReadError>;
    /// Returns whether reading the range of a stretch again would return the same batches, and
    /// perhaps more. Does not block.
    fn stands(&self, stretch: &Stretch) -> bool;
    /// Returns the batches in a range.
    fn batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError>;
    /// Looks up a record by its timestamp.
    fn look(&self, search: &TimestampLookup) -> Result<Option<Found>, ReadError>;

    /// Reads a log from this directory from now on. Does not block.
    fn place(&self, log: LogId, dir: Option<LogDirId>);
}

/// A lookup of a record by its timestamp.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimestampLookup {
    pub(crate) log: LogId,
    pub(crate) what: Lookup,
    /// Only a record below this offset may be returned.
    pub(crate) below: Offset,
}

impl<D: Disk> AnyReader for Readers<D> {
    fn stretch(&self, range: LogRange) -> Result<Stretch, ReadError> {
        self.of(range.log, |reader| reader.stretch(range))
    }

    fn stands(&self, stretch: &Stretch) -> bool {
        self.of(stretch.range.log, |reader| Ok(reader.stands(stretch))).unwrap_or(false)
    }

    fn batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError> {
        self.of(range.log, |reader| reader.batches(range))
    }

    fn look(&self, search: &TimestampLookup) -> Result<Option<Found>, ReadError> {
        self.of(search.log, |reader| reader.look(search.log, search.what, search.below))
    }

    fn place(&self, log: LogId, dir: Option<LogDirId>) {
        Readers::place(self, log, dir);
    }
}
