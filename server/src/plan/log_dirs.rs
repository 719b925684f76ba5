//! The log directories in the settings.

use std::path::{self, Path, PathBuf};

use quipu_base::config::Settings;
use quipu_cli::settings::Given;

use super::error::PlanError;

/// Returns the data directory: the first log directory, which has the metadata.
pub(crate) fn data_dir(settings: &Settings) -> Result<PathBuf, PlanError> {
    let dirs = settings.log_dirs();

    for (at, dir) in dirs.iter().enumerate() {
        let overlaps = |other: &&String| {
            Path::new(dir).starts_with(other) || Path::new(other).starts_with(dir)
        };
        if let Some(other) = dirs[..at].iter().find(overlaps) {
            return Err(PlanError::OverlappingLogDirs { one: other.clone(), other: dir.clone() });
        }
    }
    Ok(PathBuf::from(&dirs[0]))
}

/// Makes the paths of several directories absolute and plain. Kafka's tools compare them as text.
pub(super) fn spell_out(settings: &mut Settings) -> Result<(), PlanError> {
    let dirs = settings.log_dirs();
    if dirs.len() == 1 {
        return Ok(());
    }

    let plain = |dir: String| {
        let absolute = path::absolute(&dir).map(|path| PathBuf::from_iter(path.components()));
        absolute.ok().and_then(|path| path.to_str().map(str::to_string)).unwrap_or(dir)
    };
    let dirs: Vec<String> = dirs.into_iter().map(plain).collect();
    settings.set("log.dirs", &dirs.join(",")).map_err(PlanError::rejected)
}

/// Returns a warning if a single directory overrides a list of several.
pub(super) fn overridden_list(settings: &Settings, layers: &[Vec<Given>]) -> Option<String> {
    let is_list = |given: &&Given| given.name == "log.dirs" && given.value.contains(',');
    let list = layers.iter().flatten().rfind(is_list)?;
    let [used] = &settings.log_dirs()[..] else { return None };

    Some(format!(
        "only the log directory {used} is used: --data-dir, QUIPU_DATA_DIR or a later log.dirs \
         overrides log.dirs={}",
        list.value
    ))
}
