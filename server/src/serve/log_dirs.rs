//! Opening the log directories of a broker.

use std::path::Path;

use quipu_admin::moment;
use quipu_base::config::Durability;
use quipu_cli::entropy::entropy;
use quipu_disk::descriptors::Descriptors;
use quipu_disk::guarded_disk::{GuardedDisk, OnLoss};
use quipu_disk::real_disk::RealDisk;
use quipu_disk::start::{ServerDisk, open_log_dirs};
use quipu_protocol::ids::TopicId;
use quipu_storage::log_dirs::{ListedDir, LogDirs};
use quipu_storage::ops::Recovered;
use quipu_storage::placement::LogDirState;
use quipu_storage::{FreshIdentity, StoreOptions};
use tracing::{info, warn};

use super::error::ServeError;
use crate::cli::ServeArgs;
use crate::data_dir::error::DataDirError;
use crate::data_dir::{DataDir, guard, unfinished_restore};
use crate::lane_count;
use crate::plan::Plan;

/// The directories that this process owns.
pub(super) struct HeldDirs {
    /// The one with the metadata.
    pub(super) first: DataDir,
    /// The others, each with its configured path, or with the reason why it cannot be used.
    further: Vec<(String, Result<DataDir, DataDirError>)>,
}

impl HeldDirs {
    /// Locks all directories. The storage decides whether the broker can start without one.
    pub(super) fn hold(plan: &Plan) -> Result<HeldDirs, DataDirError> {
        let hold = |path: &Path| {
            unfinished_restore::check(path)?;
            DataDir::check_broker(path, plan.config.node_id.0)?;
            DataDir::hold(path)
        };

        let first = hold(&plan.data_dir)?;
        let mut further = Vec::new();
        for path in plan.config.settings().log_dirs().into_iter().skip(1) {
            match hold(Path::new(&path)) {
                Err(in_use @ DataDirError::InUse { .. }) => return Err(in_use),
                held => further.push((path, held)),
            }
        }
        Ok(HeldDirs { first, further })
    }

    /// Returns the directories that are locked.
    pub(super) fn iter(&self) -> impl Iterator<Item = &DataDir> {
        let further = self.further.iter().filter_map(|(_, held)| held.as_ref().ok());
        std::iter::once(&self.first).chain(further)
    }

    /// Recovers the logs in all directories. This blocks.
    pub(super) fn open(
        &self,
        plan: &Plan,
        args: &ServeArgs,
        descriptors: Descriptors,
    ) -> Result<(LogDirs<ServerDisk>, Recovered), ServeError> {
        let paths: Vec<&Path> = self.iter().map(DataDir::path).collect();
        let options = StoreOptions {
            synced: plan.config.durability == Durability::Synced,
            lanes: plan.config.disks.lanes.unwrap_or_else(|| lane_count::choose(&paths)),
            max_open_files: descriptors.files,
            rescan: args.rescan,
            restored: args.restored,
            salvage: args.salvage.clone(),
            replaced_dirs: args.replaced_log_dir.clone(),
            ..StoreOptions::default()
        };
        let fresh = FreshIdentity {
            cluster_id: None,
            new_cluster_id: plan
                .config
                .cluster
                .id
                .clone()
                .unwrap_or(TopicId(entropy()?).to_string()),
            node_id: plan.config.node_id.0,
            directory_id: entropy()?,
        };

        let disk = |dir: &DataDir, on_loss| -> Result<ServerDisk, DataDirError> {
            let disk = RealDisk::new(dir.path().to_path_buf(), descriptors.files / 4 / paths.len());
            Ok(GuardedDisk::new(disk, guard::start(dir, on_loss)?))
        };
        let mut further = Vec::new();
        for (path, held) in &self.further {
            let disk = match held {
                Ok(dir) => Ok(disk(dir, OnLoss::FailWrites)?),
                Err(why) => Err(why.to_string()),
            };
            further.push(ListedDir { path: path.clone(), disk, new_id: entropy()? });
        }

        let first = disk(&self.first, OnLoss::EndProcess)?;
        let (dirs, found) =
            open_log_dirs(first, further, &options, &fresh, moment::now()).map_err(|e| {
                ServeError::Storage { path: self.first.path().to_path_buf(), reason: e.to_string() }
            })?;

        log_recovery(&found, &options);
        Ok((dirs, found))
    }
}

fn log_recovery(found: &Recovered, options: &StoreOptions) {
    info!(
        logs = found.logs.len(),
        clean = found.clean,
        lanes = options.lanes,
        "opened the data directory"
    );

    let dirs = || found.log_dirs.iter().flat_map(|found| &found.dirs);
    let has_offline = dirs().any(|dir| matches!(dir.state, LogDirState::Offline(_)));
    for id in &options.replaced_dirs {
        match dirs().find(|dir| dir.id == *id) {
            Some(dir) if dir.state != LogDirState::Replaced => {
                warn!("--replaced-log-dir={id} has no effect: that directory is still there")
            }
            None if has_offline => warn!(
                "--replaced-log-dir={id} names none of the offline directories. Their ids follow"
            ),
            _ => {}
        }
    }

    if options.rescan && !found.lost_tail {
        warn!(
            "--rescan has no effect while the file recovery-point is usable. To read every log in \
             full, stop the broker, delete that file, and start with --rescan again"
        );
    }

    let set_aside = || found.set_aside.values().flatten();
    if let Some(first) = set_aside().next() {
        warn!(
            places = set_aside().count(),
            first = ?first.path,
            "records are set aside; `quipu log list` shows them"
        );
    }

    for log in &found.logs {
        if let Some(damage) = &log.damage {
            warn!(log = ?log.log, "{damage}");
        }
    }
}
