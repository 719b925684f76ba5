//! The file in which `kafka-storage format --add-scram` leaves the first users for the broker's
//! start.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use quipu_base::config::Settings;
use quipu_base::security::initial_users::{InitialUser, parse};
use quipu_cli::settings::{Given, Origin};
use quipu_security::error::SecurityError;
use quipu_security::random::random;

use crate::file_modes;

const SETTING: &str = "quipu.scram.initial.users";
const FILE: &str = "initial-users";

/// Writes the users to a data directory, with salted passwords.
pub(crate) fn store(data_dir: &Path, entries: &[String]) -> Result<(), SecurityError> {
    let users = parse(&entries.join(";"), &random()?)
        .map_err(|why| SecurityError::AddScram { reason: why.to_string() })?;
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
        quipu_disk::platform::sync_all(&file)
    };

    write().map_err(|cause| SecurityError::WriteUsers { path: data_dir.join(FILE), cause })
}

/// Takes the users from the file unless the setting names any, and checks them.
pub(crate) fn adopt(settings: &mut Settings, data_dir: &Path) -> Result<(), SecurityError> {
    let path = data_dir.join(FILE);
    let (list, origin) = match settings.get(SETTING).filter(|list| !list.is_empty()) {
        Some(list) => (io::Result::Ok(list.to_owned()), SETTING.to_owned()),
        None if path.exists() => (fs::read_to_string(&path), path.display().to_string()),
        None => return Ok(()),
    };

    let invalid = |reason| SecurityError::InitialUsers { origin: origin.clone(), reason };
    let list = list.map_err(|error| invalid(error.to_string()))?;
    let users = parse(&list, &random()?).map_err(|why| invalid(why.to_string()))?;

    let entries = &users.iter().map(InitialUser::entry).collect::<Vec<_>>().join(";");
    settings
        .set(SETTING, entries)
        .map_err(|why| SecurityError::RejectedUsers { reason: why.to_string() })
}

/// Returns a warning for a cluster that exists, if an image's variable names users. Their passwords
/// of PLAIN follow the variable, so it would seem that those of SCRAM do too.
pub(crate) fn unchanged_passwords(layers: &[Vec<Given>]) -> Option<String> {
    let is_of_an_image = |given: &Given| {
        given.name == SETTING
            && matches!(&given.origin, Origin::Variable(name) if name.starts_with("KAFKA_"))
    };

    layers.iter().flatten().any(is_of_an_image).then(|| {
        "the users of SCRAM keep the passwords of the cluster's first start, whatever the variables \
         say now; change one with `quipu user set NAME`"
            .into()
    })
}
