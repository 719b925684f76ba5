//! The configs of the log directories, and of the threads that serve disks and connections.

use std::time::Duration;

use crate::config::list::words;
use crate::config::settings::Settings;

/// The typed configs of the log directories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskConfig {
    /// `quipu.disk.lanes`; `None` lets the shell choose by the number of processors.
    pub lanes: Option<u32>,
    /// `log.dir.failure.timeout.ms`.
    pub failure_timeout: Duration,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`; `None` for no limit.
    pub move_rate: Option<u64>,
}

impl DiskConfig {
    pub(super) fn new(settings: &Settings) -> DiskConfig {
        let rate: u64 = settings.number("replica.alter.log.dirs.io.max.bytes.per.second");

        DiskConfig {
            lanes: Some(settings.number("quipu.disk.lanes")).filter(|lanes| *lanes > 0),
            failure_timeout: Duration::from_millis(settings.number("log.dir.failure.timeout.ms")),
            move_rate: Some(rate).filter(|rate| *rate < i64::MAX.unsigned_abs()),
        }
    }
}

impl Settings {
    /// Returns `quipu.network.threads`; `None` if it depends on the processors.
    pub fn network_threads(&self) -> Option<usize> {
        Some(self.number("quipu.network.threads")).filter(|threads| *threads > 0)
    }

    /// Returns the paths of the log directories, as they are configured. `log.dirs` overrides
    /// `log.dir`, as in Kafka.
    pub fn log_dirs(&self) -> Vec<String> {
        let listed: Vec<String> =
            words(self.get("log.dirs").unwrap_or_default()).map(str::to_string).collect();

        if listed.is_empty() { vec![self.text("log.dir")] } else { listed }
    }

    /// Returns the path of the first log directory, which has the metadata.
    pub fn log_dir(&self) -> String {
        self.log_dirs().swap_remove(0)
    }
}

/// Returns whether two paths are the same, but for slashes at their ends.
pub fn is_same_dir(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}
