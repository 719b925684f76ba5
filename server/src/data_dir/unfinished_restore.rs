//! The file that marks a data directory while a restore writes it. A broker would take what an
//! interrupted restore has left for a new or a damaged cluster.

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

/// Marks a directory, before anything else is written to it.
pub(crate) fn begin(directory: &Path) -> Result<(), DataDirError> {
    change(directory, |marker| fs::write(marker, ""))
}

/// Removes the mark, once everything else is durable.
pub(crate) fn end(directory: &Path) -> Result<(), DataDirError> {
    change(directory, |marker| fs::remove_file(marker))
}

fn change(directory: &Path, change: fn(&Path) -> io::Result<()>) -> Result<(), DataDirError> {
    let path = directory.join(MARKER);
    let sync = |()| sync_directory(directory).map_err(io::Error::other);

    change(&path).and_then(sync).map_err(|cause| DataDirError::Denied {
        doing: "write",
        path,
        cause,
        advice: "",
    })
}
