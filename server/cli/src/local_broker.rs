//! The two things that commands do with the files of a broker. The server supplies them.

use std::error::Error;
use std::path::PathBuf;

use quipu_base::config::Settings;

use crate::check_status::Status;

/// An error of the server. Commands only show it.
pub type LocalError = Box<dyn Error + Send + Sync>;

/// The settings and the data directory of a broker on this machine.
pub trait LocalBroker {
    /// Checks them for `quipu doctor --local`. Calls `note` with the status, the name and the text
    /// of each check.
    fn check(&self, config: Option<PathBuf>, note: &mut dyn FnMut(Status, &str, String));

    /// Stores the users of `kafka-storage format --add-scram` for the broker's first start.
    fn store_users(&self, settings: &Settings, users: &[String]) -> Result<(), LocalError>;
}
