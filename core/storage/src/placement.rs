//! Which of several log directories has which log: plain values, no I/O.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogDirId, LogId};
use serde::{Deserialize, Serialize};

/// The directories in which a log has files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The directory whose files count.
    pub dir: LogDirId,
    /// The directory that the log moves to. A start removes what was copied so far.
    pub target: Option<LogDirId>,
    /// The directory that a move has left or given up. A start removes what remains there.
    pub former: Option<LogDirId>,
}

impl Placement {
    /// Returns the placement of a log that has never moved.
    pub fn at(dir: LogDirId) -> Placement {
        Placement { dir, target: None, former: None }
    }
}

/// Changes that are stored together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlacementChanges {
    /// The new placement of each log, or `None` for a removed one.
    pub logs: BTreeMap<LogId, Option<Placement>>,
    /// The directories that have failed. Their recovery points fall behind the metadata's.
    pub failed: Vec<LogDirId>,
}

/// What a start has found of several log directories.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoundLogDirs {
    /// The directories, by id.
    pub dirs: Vec<FoundLogDir>,
    /// The stored placements.
    pub placements: BTreeMap<LogId, Placement>,
    /// The logs that were found without a stored placement, each with its directory.
    pub unplaced: BTreeMap<LogId, LogDirId>,
    /// The files of logs that are placed in another directory.
    pub duplicates: Vec<(LogId, LogDirId)>,
    /// Those of them that are [unrecorded](crate::ops::RecoveredLog::is_unrecorded).
    pub unrecorded: Vec<(LogId, LogDirId)>,
    /// The directories that an orderly stop has closed, and that remember no earlier crash. A crash
    /// that the start reports concerns only the others.
    pub intact: Vec<LogDirId>,
}

/// One of several log directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundLogDir {
    /// The path, as it is configured or last was.
    pub path: String,
    /// The directory id as text, which `--replaced-log-dir` takes.
    pub id: String,
    /// Whether it can be used.
    pub state: LogDirState,
    /// The free and the total bytes of its volume.
    pub space: (u64, u64),
}

/// Whether a log directory can be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogDirState {
    /// It is read and written.
    Online,
    /// It cannot be used in this run, for this reason. It may return with all its logs.
    Offline(String),
    /// An operator has declared that it is gone for good.
    Replaced,
}
