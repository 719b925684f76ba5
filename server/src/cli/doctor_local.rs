//! `quipu doctor --local`: checks the settings and the data directory of a broker without starting
//! it. Writes nothing.

use std::path::{Path, PathBuf};

use quipu_base::config::BrokerConfig;
use quipu_cli::check_status::Status;
use rustix::fs::{Access, access};
use rustix::process::{getgid, getuid};

use super::ServeArgs;
use crate::data_dir::error::DataDirError;
use crate::data_dir::{DataDir, check_lasting};
use crate::plan::{self, Draft};

/// Calls `note` with the status, the name and the text of each check.
pub(super) fn check(config: Option<PathBuf>, mut note: impl FnMut(Status, &str, String)) {
    let draft =
        match Draft::read(&ServeArgs { config, ..ServeArgs::default() }, std::env::vars_os()) {
            Ok(draft) => draft,
            Err(wrong) => {
                return wrong
                    .into_iter()
                    .for_each(|why| note(Status::Bad, "settings", why.to_string()));
            }
        };

    draft.warnings.iter().for_each(|warning| note(Status::Warning, "settings", warning.clone()));
    let node = BrokerConfig::new(draft.settings.clone()).node_id;
    if let Ok(path) = plan::data_dir(&draft.settings) {
        let usable = DataDir::check_broker(&path, node.0).and_then(|()| writable(&path));
        match usable.and_then(|()| check_lasting(&path)) {
            Ok(Some(warning)) => note(Status::Warning, "volume", warning),
            Ok(None) => note(
                Status::Good,
                "volume",
                format!("{} is new or belongs to node {node}", path.display()),
            ),
            Err(why) => note(Status::Bad, "volume", why.to_string()),
        }
    }

    match draft.http_listen().map_err(|why| vec![why]).and_then(|_| draft.plan(None)) {
        Ok(_) => note(Status::Good, "settings", "the settings are valid".into()),
        Err(wrong) => {
            wrong.into_iter().for_each(|why| note(Status::Bad, "settings", why.to_string()))
        }
    }
}

fn writable(path: &Path) -> Result<(), DataDirError> {
    let existing = path.ancestors().find(|part| part.exists()).unwrap_or(Path::new("."));
    access(existing, Access::WRITE_OK | Access::EXEC_OK).map_err(|cause| {
        let user = getuid().as_raw();
        let group = getgid().as_raw();
        DataDirError::NotWritable { path: existing.into(), cause, user, group }
    })
}
