//! The log levels of a broker, which operators can change while it runs (KIP-412).

use std::collections::BTreeMap;

use quipu_protocol::quoted::quoted;

use super::alter::AlterOp;

/// The logger whose level applies where no other one has a level.
pub const ROOT: &str = "root";

/// The levels, by their names in Kafka.
const LEVELS: [&str; 7] = ["OFF", "FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

/// The loggers of a broker. The name of a logger is a prefix of the targets that it applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLevels {
    /// The level of each logger that has one of its own. [`ROOT`] always has.
    loggers: BTreeMap<String, Option<&'static str>>,
}

/// The reason why a log level cannot be altered.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogLevelError {
    /// There is no logger with this name.
    #[error("Logger {} does not exist! Describe the broker's loggers to see their names.", quoted(.0))]
    UnknownLogger(String),
    /// There is no level with this name.
    #[error("'{}' is not a supported log level. Valid log levels are {}", quoted(.0), LEVELS.join(", "))]
    UnknownLevel(String),
    /// The root logger needs a level.
    #[error("Removing the log level of the root logger is not allowed")]
    RootDeleted,
    /// The operation is for lists, or does not exist.
    #[error("A log level can only be set or deleted")]
    Operation,
}

impl Default for LogLevels {
    fn default() -> LogLevels {
        LogLevels { loggers: BTreeMap::from([(ROOT.to_owned(), Some("INFO"))]) }
    }
}

impl LogLevels {
    /// Adds a logger without a level of its own, unless it exists.
    pub fn add(&mut self, logger: &str) {
        self.loggers.entry(logger.to_owned()).or_default();
    }

    /// Sets or deletes the level of a logger. The case of a level does not matter.
    pub fn alter(
        &mut self,
        logger: &str,
        op: AlterOp,
        level: Option<&str>,
    ) -> Result<(), LogLevelError> {
        let Some(own) = self.loggers.get_mut(logger) else {
            return Err(LogLevelError::UnknownLogger(logger.to_owned()));
        };

        *own = match op {
            AlterOp::Set => {
                let level = level.unwrap_or_default().trim();
                let known = LEVELS.into_iter().find(|known| known.eq_ignore_ascii_case(level));
                Some(known.ok_or_else(|| LogLevelError::UnknownLevel(level.to_owned()))?)
            }
            AlterOp::Delete if logger == ROOT => return Err(LogLevelError::RootDeleted),
            AlterOp::Delete => None,
            AlterOp::Append | AlterOp::Subtract => return Err(LogLevelError::Operation),
        };
        Ok(())
    }

    /// Returns every logger with its level in force: its own, or that of the longest prefix of its
    /// name that has one.
    pub fn effective(&self) -> impl Iterator<Item = (&str, &'static str)> {
        self.loggers.keys().filter_map(|name| {
            let mut prefixes =
                self.loggers.iter().rev().filter(|(prefix, _)| name.starts_with(prefix.as_str()));
            let level = prefixes.find_map(|(_, level)| *level).or(self.loggers[ROOT])?;

            Some((name.as_str(), level))
        })
    }
}
