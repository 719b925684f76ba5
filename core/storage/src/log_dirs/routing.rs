//! Passing reads and compactions to the directory that has the log.

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock};

use quipu_protocol::ids::{LogDirId, LogId};

use crate::compaction::cleaner::Cleaner;
use crate::compaction::progress::{CleanerError, CleanerOrder, Progress};
use crate::disk::{Disk, DiskError, DiskErrorKind};
use crate::error::ReadError;
use crate::lanes::METADATA_DIR;
use crate::locks::{read, write};
use crate::reader::Reader;

/// Reads the logs of all directories from any thread. Clones share their state.
#[derive(Clone)]
pub struct Readers<D: Disk> {
    readers: Arc<[Option<Reader<D>>]>,
    /// The directory of each log that is not in the first one.
    placed: Arc<RwLock<BTreeMap<LogId, LogDirId>>>,
}

impl<D: Disk> Readers<D> {
    pub(super) fn new(readers: Vec<Option<Reader<D>>>) -> Readers<D> {
        Readers { readers: readers.into(), placed: Arc::default() }
    }

    /// Reads a log from this directory from now on, or forgets it.
    pub fn place(&self, log: LogId, dir: Option<LogDirId>) {
        let mut placed = write(&self.placed);
        match dir {
            None | Some(METADATA_DIR) => placed.remove(&log),
            Some(dir) => placed.insert(log, dir),
        };
    }

    /// Runs a read in the directory of a log. It runs again if the log has moved meanwhile.
    ///
    /// # Errors
    /// The error of the read, or the directory is offline.
    pub fn of<T>(
        &self,
        log: LogId,
        read: impl Fn(&Reader<D>) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        let read_in =
            |dir: LogDirId| self.readers[dir.0 as usize].as_ref().map_or_else(offline, &read);

        let dir = self.dir_of(log);
        read_in(dir).or_else(|error| match self.dir_of(log) {
            now if now == dir => Err(error),
            now => read_in(now),
        })
    }

    fn dir_of(&self, log: LogId) -> LogDirId {
        if self.readers.len() == 1 {
            return METADATA_DIR;
        }

        let placed = read(&self.placed);
        let dir = placed.get(&log).or_else(|| placed.get(&log.outdated()));
        dir.copied().unwrap_or(METADATA_DIR)
    }
}

fn offline<T>() -> Result<T, ReadError> {
    let message = "the log directory is offline".to_string();
    Err(ReadError::Io(DiskError { kind: DiskErrorKind::Io, message }))
}

/// Compacts the logs of all directories, one at a time.
pub struct Cleaners<D: Disk> {
    cleaners: Vec<Option<Cleaner<D>>>,
    readers: Readers<D>,
    /// The directory of the compaction that was begun last.
    current: LogDirId,
}

impl<D: Disk> Cleaners<D> {
    pub(super) fn new(cleaners: Vec<Option<Cleaner<D>>>, readers: Readers<D>) -> Cleaners<D> {
        Cleaners { cleaners, readers, current: METADATA_DIR }
    }

    /// Does one step of a compaction, as [`Cleaner::run`] does.
    ///
    /// # Errors
    /// See [`CleanerError`].
    pub fn run(&mut self, order: CleanerOrder) -> Result<Progress, CleanerError> {
        if let CleanerOrder::Begin(compaction) = &order {
            self.current = self.readers.dir_of(compaction.log);
        }

        let cleaner = self.cleaners[self.current.0 as usize].as_mut();
        cleaner.ok_or(CleanerError::Changed)?.run(order)
    }
}
