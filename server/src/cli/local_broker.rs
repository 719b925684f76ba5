//! The files of a broker on this machine, for the commands that need them.

use std::path::PathBuf;

use quipu_base::config::Settings;
use quipu_cli::check_status::Status;
use quipu_cli::local_broker::{LocalBroker, LocalError};

use super::doctor_local;
use crate::{initial_users, plan};

/// The broker that `quipu serve` would run.
pub(crate) struct ThisBroker;

impl LocalBroker for ThisBroker {
    fn check(&self, config: Option<PathBuf>, note: &mut dyn FnMut(Status, &str, String)) {
        doctor_local::check(config, note);
    }

    fn store_users(&self, settings: &Settings, users: &[String]) -> Result<(), LocalError> {
        Ok(initial_users::store(&plan::data_dir(settings)?, users)?)
    }
}
