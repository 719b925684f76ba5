//! The file that marks a data directory while a restore writes it. A broker would take what an
//! interrupted restore has left for a new or a damaged cluster. The file holds the restore's journal.

use std::fs::File;
use std::path::Path;
use std::{fs, io};

use super::error::DataDirError;
use quipu_disk::real_disk::sync_directory;

/// The name of the file.
pub(crate) const MARKER: &str = "restore-is-unfinished";

/// Refuses a directory that a restore has not finished.
pub(crate) fn check(directory: &Path) -> Result<(), DataDirError> {
    match directory.join(MARKER).exists() {
        true => Err(DataDirError::UnfinishedRestore { path: directory.to_path_buf() }),
        false => Ok(()),
    }
}

/// Marks a directory, before anything else is written to it. Returns what the file has so far.
pub(crate) fn begin(directory: &Path) -> Result<Vec<u8>, DataDirError> {
    change(directory, |marker| open(marker).and_then(|_| fs::read(marker)))
}

/// Opens the file for further entries, after so many bytes.
pub(crate) fn journal(directory: &Path, kept_bytes: usize) -> Result<File, DataDirError> {
    change(directory, |marker| {
        let file = open(marker)?;
        file.set_len(kept_bytes as u64).map(|()| file)
    })
}

/// Removes the mark, once everything else is durable.
pub(crate) fn end(directory: &Path) -> Result<(), DataDirError> {
    change(directory, |marker| fs::remove_file(marker))
}

fn open(marker: &Path) -> io::Result<File> {
    File::options().create(true).append(true).open(marker)
}

fn change<T>(directory: &Path, change: impl Fn(&Path) -> io::Result<T>) -> Result<T, DataDirError> {
    let path = directory.join(MARKER);
    let sync = |result| sync_directory(directory).map(|()| result).map_err(io::Error::other);

    change(&path).and_then(sync).map_err(|cause| DataDirError::Denied {
        doing: "write",
        path,
        cause,
        advice: "",
    })
}
