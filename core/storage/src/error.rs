//! The errors of opening and reading a log directory: messages for people, and the few cases that
//! callers distinguish.

use std::fmt;

use crate::disk::DiskError;

/// The reason why a log directory cannot be used. The message names the directory entry, the
/// problem and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StorageError {
    /// The directory belongs to another broker or cluster, has another format, or its own files are
    /// damaged.
    Refused(String),
    /// The disk failed.
    Disk(DiskError),
}

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StorageError::Refused(why) => f.write_str(why),
            StorageError::Disk(e) => write!(f, "the disk failed: {e}"),
        }
    }
}

impl std::error::Error for StorageError {}

impl From<DiskError> for StorageError {
    fn from(e: DiskError) -> StorageError {
        StorageError::Disk(e)
    }
}

/// The reason why a part of a log cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// The log or the offset does not exist: it was deleted, is below the log start offset, or is
    /// not written yet.
    Gone(String),
    /// The bytes on disk differ from those that were written. The message names the file, the byte
    /// and the offset. Nothing of the damaged batch is served.
    Damaged(String),
    /// The disk failed.
    Io(DiskError),
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReadError::Gone(why) | ReadError::Damaged(why) => f.write_str(why),
            ReadError::Io(e) => write!(f, "the disk failed: {e}"),
        }
    }
}

impl std::error::Error for ReadError {}
