//! The data directory that a restore writes.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use quipu_admin::moment;
use quipu_cli::entropy::entropy;
use quipu_disk::descriptors;
use quipu_disk::guarded_disk::{Guard, GuardedDisk};
use quipu_disk::real_disk::RealDisk;
use quipu_disk::start::open_restore_target;
use quipu_protocol::ids::TopicId;
use quipu_remote::restore::error::RestoreError;
use quipu_remote::restore::journal::Journal;
use quipu_remote::restore::target::Target;
use quipu_storage::ops::{RecoveredLog, StoreOp};
use quipu_storage::{FreshIdentity, StoreOptions};

use super::Failure;
use crate::data_dir::error::DataDirError;
use crate::data_dir::{DataDir, unfinished_restore};
use crate::file_modes;

/// What an empty directory may have all the same.
const NO_DATA: [&str; 2] = ["lost+found", ".lock"];

/// A directory that is locked and marked, so that no broker starts there before the restore has ended.
pub(super) struct HeldDirectory(DataDir);

/// Its logs and its journal.
pub(super) struct OpenDirectory {
    logs: Box<dyn Target>,
    journal: File,
}

impl HeldDirectory {
    /// Holds a directory that is empty, or has an interrupted restore. Returns that one's journal.
    pub(super) fn hold(path: &Path) -> Result<(HeldDirectory, Option<Journal>), Failure> {
        let is_data =
            |entry: &std::fs::DirEntry| !NO_DATA.iter().any(|name| entry.file_name() == *name);

        match std::fs::read_dir(path).map(|entries| entries.flatten().any(|entry| is_data(&entry)))
        {
            Ok(true) if unfinished_restore::check(path).is_ok() => {
                return Err(Failure::NotEmpty(path.to_path_buf()));
            }
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => {
                return Err(Failure::Unreadable { path: path.to_path_buf(), cause });
            }
            Ok(_) | Err(_) => {}
        }

        file_modes::close_new_files();
        let held = DataDir::hold(path).map_err(|error| match error {
            DataDirError::InUse { path, process } => Failure::InUse { path, process },
            error => error.into(),
        })?;
        let journal = Journal::read(&unfinished_restore::begin(held.path())?);
        Ok((HeldDirectory(held), journal))
    }

    /// Opens it, and returns the logs that it has. Without `kept_bytes` of a journal, it must have none.
    pub(super) fn open(
        &self,
        node_id: i32,
        cluster_id: Option<String>,
        kept_bytes: usize,
    ) -> Result<(OpenDirectory, Vec<RecoveredLog>), Failure> {
        let path = self.0.path();
        let fresh = FreshIdentity {
            cluster_id: None,
            new_cluster_id: cluster_id.unwrap_or(TopicId(entropy()?).to_string()),
            node_id,
            directory_id: entropy()?,
        };
        let files = descriptors::claim().files;
        let options = StoreOptions { max_open_files: files, ..StoreOptions::default() };

        let disk = RealDisk::new(path.to_path_buf(), files / 4);
        let disk = GuardedDisk::new(disk, Guard::default());
        let (logs, found) = open_restore_target(disk, options, &fresh, moment::now())?;
        if kept_bytes == 0 && !found.logs.is_empty() {
            return Err(Failure::NotEmpty(path.to_path_buf()));
        }

        let journal = unfinished_restore::journal(path, kept_bytes)?;
        Ok((OpenDirectory { logs, journal }, found.logs))
    }

    /// Lets a broker start there.
    pub(super) fn finish(self) -> Result<(), Failure> {
        unfinished_restore::end(self.0.path())?;
        self.0.release();
        Ok(())
    }
}

impl Target for OpenDirectory {
    fn run(&mut self, ops: Vec<StoreOp>) -> Result<(), RestoreError> {
        self.logs.run(ops)
    }

    fn note(&mut self, entry: &[u8]) -> Result<(), RestoreError> {
        let written = self.journal.write_all(entry).and_then(|()| self.journal.sync_data());

        written.map_err(|why| RestoreError::Disk(why.to_string()))
    }
}
