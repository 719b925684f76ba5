//! The file in which `kafka-storage format --add-scram` leaves the first users for the broker's
//! start.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use quipu_core::config::Settings;
use quipu_core::security::initial_users::{InitialUser, parse};

use super::{file_modes, random};

const SETTING: &str = "quipu.scram.initial.users";
const FILE: &str = "initial-users";

/// Writes the users to a data directory, with salted passwords.
pub(crate) fn store(data_dir: &Path, entries: &[String]) -> Result<(), String> {
    let users =
        parse(&entries.join(";"), &random()?).map_err(|why| format!("--add-scram: {why}"))?;
    file_modes::close_new_files();

    let write = || {
        fs::create_dir_all(data_dir)?;
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(data_dir.join(FILE))?;
        file.write_all(
            users.iter().map(InitialUser::entry).collect::<Vec<_>>().join(";").as_bytes(),
        )?;
        file.sync_all()
    };
    write().map_err(|e| format!("cannot write {}: {e}", data_dir.join(FILE).display()))
}

/// Takes the users from the file unless the setting names any, and checks them.
pub(crate) fn adopt(settings: &mut Settings, data_dir: &Path) -> Result<(), String> {
    let path = data_dir.join(FILE);
    let (list, origin) = match settings.get(SETTING).filter(|list| !list.is_empty()) {
        Some(list) => (io::Result::Ok(list.to_owned()), SETTING.to_owned()),
        None if path.exists() => (fs::read_to_string(&path), path.display().to_string()),
        None => return Ok(()),
    };
    let users = list
        .map_err(|e| e.to_string())
        .and_then(|list| parse(&list, &random()?))
        .map_err(|why| format!("{origin}: {why}"))?;
    settings.set(SETTING, &users.iter().map(InitialUser::entry).collect::<Vec<_>>().join(";"))
}
