//! The filter of the process's logs. The binary supplies it, and operators change it at run time.

use std::fmt::Debug;

use quipu_core::config::log_levels::LogLevels;

/// Decides which events are logged.
pub trait LogFilter: Debug + Send + Sync {
    /// Returns the loggers, with the levels that they had at the start of the process.
    fn initial_levels(&self) -> LogLevels;
    /// Logs at these levels from now on. This must not block.
    fn set(&self, levels: &LogLevels);
}
