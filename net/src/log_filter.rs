//! The filter of the process's logs. The binary supplies it, and operators change it at run time.

use std::fmt::Debug;

use quipu_base::config::log_levels::LogLevels;

/// The target of the lines of the audit log. A filter must let them pass at every level.
pub const AUDIT_TARGET: &str = "quipu_audit";

/// Decides which events are logged.
pub trait LogFilter: Debug + Send + Sync {
    /// Returns the loggers, with the levels that they had at the start of the process.
    fn initial_levels(&self) -> LogLevels;
    /// Logs at these levels from now on. This must not block.
    fn set(&self, levels: &LogLevels);
}
