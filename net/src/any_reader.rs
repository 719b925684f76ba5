//! Reads from a log directory, from any thread, for connections and for the machine.

use quipu_core::disk::Disk;
use quipu_core::ids::{LogId, LogRange, Offset};
use quipu_core::record::Batch;
use quipu_core::storage::error::ReadError;
use quipu_core::storage::ops::{Found, Lookup};
use quipu_core::storage::reader::{Reader, Stretch};

/// A [`Reader`] of a log directory, without its type of disk.
pub(crate) trait AnyReader: Send + Sync + 'static {
    /// Returns the bytes of the batches in a range, as they are in the log.
    fn stretch(&self, range: LogRange) -> Result<Stretch, ReadError>;
    /// Returns whether reading the range of a stretch again would return the same batches, and
    /// perhaps more. Does not block.
    fn stands(&self, stretch: &Stretch) -> bool;
    /// Returns the batches in a range.
    fn batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError>;
    /// Looks up a record by its timestamp.
    fn look(&self, search: &TimestampLookup) -> Result<Option<Found>, ReadError>;
}

/// A lookup of a record by its timestamp.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimestampLookup {
    pub(crate) log: LogId,
    pub(crate) what: Lookup,
    /// Only a record below this offset may be returned.
    pub(crate) below: Offset,
}

impl<D: Disk> AnyReader for Reader<D> {
    fn stretch(&self, range: LogRange) -> Result<Stretch, ReadError> {
        Reader::stretch(self, range)
    }

    fn stands(&self, stretch: &Stretch) -> bool {
        Reader::stands(self, stretch)
    }

    fn batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError> {
        Reader::batches(self, range)
    }

    fn look(&self, search: &TimestampLookup) -> Result<Option<Found>, ReadError> {
        Reader::look(self, search.log, search.what, search.below)
    }
}
