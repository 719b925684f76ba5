//! The log directories of this broker: whether each is online, and its free space as last measured.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_base::config::BrokerConfig;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_protocol::time::Instant;
use quipu_storage::ops::Recovered;
use quipu_storage::placement::{FoundLogDir, FoundLogDirs, LogDirState};

/// The log directories. The first one has the metadata, and is online while the broker lives.
#[derive(Debug)]
pub struct LogDirs {
    all: Vec<LogDir>,
    /// The files that a start has found of logs in other directories, until it has removed them.
    pub duplicates: Vec<(LogId, LogDirId)>,
    /// Those of them that an operator may have put there.
    pub unrecorded: BTreeSet<(LogId, LogDirId)>,
    /// The directories that were requested for replicas which this broker does not have yet, by
    /// topic and partition. A restart forgets them.
    pub preferred: BTreeMap<(String, i32), LogDirId>,
    /// When the further directories are checked next.
    pub check_at: Option<Instant>,
    /// When to measure the space again. `None` while all have enough.
    pub measure_at: Option<Instant>,
}

/// A log directory.
#[derive(Debug)]
pub struct LogDir {
    /// The path, as it is configured.
    pub path: String,
    /// The directory id, as `--replaced-log-dir` takes it.
    pub id: String,
    /// Whether it can be used.
    pub state: LogDirState,
    /// The free bytes of its volume.
    pub free: u64,
    /// The total bytes of its volume.
    pub total: u64,
    /// Whether the last measurement has found less than the reserve.
    pub was_low: bool,
    /// Whether its budget has refused a write since the last measurement.
    pub has_refused: bool,
    /// For how long the checks have found that only this directory hangs.
    pub hung_for: Duration,
}

impl LogDirs {
    /// Returns the directories that a start has found.
    pub fn new(config: &BrokerConfig, found: &Recovered) -> LogDirs {
        let only = [FoundLogDir {
            path: String::new(),
            id: String::new(),
            state: LogDirState::Online,
            space: found.space,
        }];
        let (dirs, duplicates, unrecorded) = match &found.log_dirs {
            Some(FoundLogDirs { dirs, duplicates, unrecorded, .. }) => {
                (&dirs[..], duplicates.clone(), unrecorded.iter().copied().collect())
            }
            None => (&only[..], Vec::new(), BTreeSet::new()),
        };

        let mut all: Vec<LogDir> = dirs.iter().cloned().map(LogDir::new).collect();
        all[0].path = config.settings().log_dir();
        LogDirs {
            all,
            duplicates,
            unrecorded,
            preferred: BTreeMap::new(),
            check_at: None,
            measure_at: None,
        }
    }

    /// Returns whether there is more than one.
    pub fn are_several(&self) -> bool {
        self.all.len() > 1
    }

    /// Returns a directory.
    pub fn get(&self, dir: LogDirId) -> &LogDir {
        &self.all[dir.0 as usize]
    }

    /// Returns a directory, to change it.
    pub fn get_mut(&mut self, dir: LogDirId) -> &mut LogDir {
        &mut self.all[dir.0 as usize]
    }

    /// Returns all directories, in order.
    pub fn iter(&self) -> impl Iterator<Item = (LogDirId, &LogDir)> {
        (0..).map(LogDirId).zip(&self.all)
    }

    /// Returns those that can be used.
    pub fn online(&self) -> impl Iterator<Item = (LogDirId, &LogDir)> {
        self.iter().filter(|(_, dir)| dir.is_online())
    }

    /// Returns the online directory with the least free space.
    pub fn fullest(&self) -> &LogDir {
        self.online().map(|(_, dir)| dir).min_by_key(|dir| dir.free).unwrap_or(&self.all[0])
    }

    /// Returns one sentence for each directory that is offline, with the remedy.
    pub fn offline_reports(&self) -> Vec<String> {
        self.all.iter().filter_map(LogDir::offline_report).collect()
    }

    /// Returns the next deadline.
    pub fn next(&self) -> Option<Instant> {
        self.check_at.into_iter().chain(self.measure_at).min()
    }
}

impl LogDir {
    fn new(found: FoundLogDir) -> LogDir {
        let FoundLogDir { path, id, state, space: (free, total) } = found;

        LogDir {
            path,
            id,
            state,
            free,
            total,
            was_low: false,
            has_refused: false,
            hung_for: Duration::ZERO,
        }
    }

    /// Returns whether it can be used.
    pub fn is_online(&self) -> bool {
        matches!(self.state, LogDirState::Online)
    }

    /// Returns whether less space is free than the reserve.
    pub fn is_low(&self, config: &BrokerConfig) -> bool {
        self.free < config.disk_reserve_bytes
    }

    /// Returns why its logs cannot be served, if they cannot.
    pub fn outage(&self) -> Option<String> {
        let path = &self.path;
        match &self.state {
            LogDirState::Online => None,
            LogDirState::Offline(why) => {
                Some(format!("the log directory {path} is offline: {why}"))
            }
            LogDirState::Replaced => Some(format!("the disk of {path} was replaced")),
        }
    }

    /// Returns the cause and the remedy, if it waits for a repair.
    pub fn offline_report(&self) -> Option<String> {
        let outage = self.outage().filter(|_| self.state != LogDirState::Replaced)?;

        Some(format!(
            "{outage}. Repair or mount its disk, or correct log.dirs, and restart the broker. If \
             the disk is gone for good, start once with --replaced-log-dir={}",
            self.id
        ))
    }
}
