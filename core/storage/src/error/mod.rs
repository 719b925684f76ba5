//! The errors of opening, writing and reading a log directory.

mod damage;
mod refusal;

use crate::disk::{DiskError, DiskErrorKind};
use crate::files::names;
use crate::ops::LogFailure;

pub use damage::{BatchDefect, ChecksumError, LogDamage, ReadError};
pub use refusal::{IdentityError, LogDirsRefusal, RecoveryPointError, Refusal, SalvageRefusal};

/// The reason why a log directory cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StorageError {
    /// The directory belongs to another broker or cluster, has another format, or its own files are
    /// damaged.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The disk failed.
    #[error("the disk failed: {0}{remedy}", remedy = remedy(.0))]
    Disk(#[from] DiskError),
}

impl From<LogDirsRefusal> for StorageError {
    fn from(refusal: LogDirsRefusal) -> StorageError {
        StorageError::Refused(refusal.into())
    }
}

/// The reason why a log directory is not written any more (Kafka: `KafkaStorageException`).
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogDirFailure {
    /// A disk operation failed.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// The directory's id cannot be changed, because its identity cannot be read.
    #[error(transparent)]
    IdentityUnreadable(Box<StorageError>),
    /// The directory's id cannot be changed, because its identity is gone.
    #[error("{} is missing", names::IDENTITY)]
    IdentityMissing,
}

/// The reason why an operation of a round failed.
pub(crate) enum StoreError {
    /// One log is out of disk space, or offline. The other logs continue.
    Log(LogFailure),
    /// The disk failed. The log directory is not used any more.
    LogDir(LogDirFailure),
}

impl From<LogDirFailure> for StoreError {
    fn from(failure: LogDirFailure) -> StoreError {
        StoreError::LogDir(failure)
    }
}

impl From<DiskError> for StoreError {
    fn from(error: DiskError) -> StoreError {
        StoreError::LogDir(error.into())
    }
}

fn remedy(error: &DiskError) -> &'static str {
    match error.kind {
        DiskErrorKind::Full => {
            "; free some space and start again. Do not remove the files append-journal-*: they may \
             have the only copy of acknowledged records"
        }
        _ => "",
    }
}
