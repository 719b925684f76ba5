//! The two ways in which the recovery of a log can fail.

use crate::disk::DiskError;
use crate::error::Refusal;
use crate::error::StorageError;
use crate::error::{LogDamage, ReadError};

/// The reason why a log cannot be recovered.
pub(crate) enum RecoveryError {
    /// The log is damaged, and goes offline. The other logs are recovered.
    Damaged(LogDamage),
    /// The start fails.
    Fatal(StorageError),
}

impl From<LogDamage> for RecoveryError {
    fn from(damage: LogDamage) -> RecoveryError {
        RecoveryError::Damaged(damage)
    }
}

impl From<Refusal> for RecoveryError {
    fn from(refusal: Refusal) -> RecoveryError {
        RecoveryError::Fatal(refusal.into())
    }
}

impl From<DiskError> for RecoveryError {
    fn from(error: DiskError) -> RecoveryError {
        RecoveryError::Fatal(error.into())
    }
}

impl From<ReadError> for RecoveryError {
    fn from(error: ReadError) -> RecoveryError {
        match error {
            // A disk error says nothing about the log.
            ReadError::Io(error) => error.into(),
            ReadError::Gone(_) | ReadError::Damaged(_) | ReadError::Remote(_) => {
                LogDamage::Unreadable(error).into()
            }
        }
    }
}
