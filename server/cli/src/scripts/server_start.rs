//! `kafka-server-start`: replaces this process with `quipu serve`.

use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use clap::Args;

use super::error::ScriptError;
use crate::error::CommandError;

/// Run a broker
#[derive(Args, Debug)]
pub(super) struct ServerStart {
    /// The server.properties
    file: PathBuf,
    /// Set one config; may be given more than once
    #[arg(long = "override", value_name = "NAME=VALUE")]
    overrides: Vec<String>,
    #[arg(long, hide = true)]
    daemon: bool,
}

impl ServerStart {
    pub(super) fn run(self) -> Result<(), CommandError> {
        if self.daemon {
            return Err(ScriptError::Daemon.into());
        }
        let failed = |cause| ScriptError::Exec { cause };
        let mut serve = Command::new(std::env::current_exe().map_err(failed)?);
        serve.arg0("quipu").args(["serve", "--config"]).arg(self.file);
        serve.args(self.overrides.iter().map(|set| format!("--set={set}")));
        Err(failed(serve.exec()).into())
    }
}
