//! The phases of a broker, from the scan of its disk to its shutdown.

use std::collections::BTreeMap;

use crate::ids::LogId;
use crate::storage::ops::RecoveredLog;

/// The phase of the broker's life.
#[derive(Debug)]
pub(crate) enum Phase {
    /// The storage has reported which logs are on disk.
    Found { logs: Vec<RecoveredLog> },
    /// The metadata log is being replayed. The other logs wait for it.
    Replaying { logs: BTreeMap<LogId, RecoveredLog> },
    /// The metadata log is replayed. The broker waits for the election, and for its start to be
    /// committed.
    Starting { logs: BTreeMap<LogId, RecoveredLog> },
    /// The broker answers clients.
    Ready,
    /// The broker waits for the last checkpoint.
    Stopping,
    /// The log directory has failed, or the metadata cannot be read.
    Dead(String),
}

impl Phase {
    /// Returns why the broker has ended all service, if it has.
    pub(crate) fn failure(&self) -> Option<&str> {
        match self {
            Phase::Dead(why) => Some(why),
            _ => None,
        }
    }
}
