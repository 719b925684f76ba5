//! `quipu restore`: prepares the data directory of a new cluster from a remote storage.

mod output;

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use quipu_admin::moment::{self, TimeError};
use quipu_cli::entropy::{EntropyError, entropy};
use quipu_cli::signals;
use quipu_cli::table::printable;
use quipu_core::config::remote::REMOTE_URL;
use quipu_core::config::{ConfigError, Settings};
use quipu_core::ids::{BrokerId, Offset, TopicId};
use quipu_core::restore::error::RestoreError;
use quipu_core::restore::report::RestoreReport;
use quipu_core::restore::target::{Discard, NewDirectory, Target};
use quipu_core::restore::{Restore, RestoreOptions};
use quipu_core::storage::remote::owner;
use quipu_core::storage::{FreshIdentity, StorageError, Store, StoreOptions};
use quipu_core::time::Timestamp;
use quipu_disk::descriptors;
use quipu_disk::real_disk::RealDisk;

use self::output::Progress;
use crate::data_dir::error::DataDirError;
use crate::data_dir::{DataDir, unfinished_restore};
use crate::file_modes;
use crate::remote_storage::error::StoreError;
use crate::remote_storage::{Bucket, Use};

/// The exit code of a restore that has left out missing or damaged objects.
const INCOMPLETE: u8 = 3;
/// What an empty directory may have all the same.
const NO_DATA: [&str; 3] = ["lost+found", ".lock", unfinished_restore::MARKER];

/// Flags of `quipu restore`.
#[derive(Args, Debug)]
#[command(
    after_help = "Keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from --set. \
                        The exit code is 3 if objects were missing or damaged; the rest is \
                        restored all the same."
)]
pub(crate) struct RestoreArgs {
    /// The old cluster's quipu.remote.storage.url
    #[arg(long, value_name = "URL")]
    from: String,

    /// The data directory of the new broker, which must be empty
    #[arg(long, value_name = "DIR", required_unless_present = "dry_run")]
    data_dir: Option<PathBuf>,

    /// Leave out the records after this time, such as 2026-11-22T01:30:00Z or -2h
    #[arg(long, value_name = "TIME", value_parser = time, allow_hyphen_values = true)]
    until: Option<Timestamp>,

    /// Restore the manifest with this number, which ends its key, instead of the newest one
    #[arg(long, value_name = "NUMBER")]
    manifest: Option<i64>,

    /// Fence the old cluster and go on in its prefix; old records of tiered topics stay there
    #[arg(long, conflicts_with = "dry_run")]
    take_over: bool,

    /// Only check every object, and say what would be restored
    #[arg(long)]
    dry_run: bool,

    /// The id of the new broker
    #[arg(long, value_name = "ID", default_value_t = 1, value_parser = clap::value_parser!(i32).range(0..))]
    node_id: i32,

    /// The id of the new cluster [default: a random one]
    #[arg(long, value_name = "ID")]
    cluster_id: Option<String>,

    /// A setting of the store, such as quipu.remote.s3.endpoint=http://minio:9000
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
}

/// The reason why the command fails.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("--set takes NAME=VALUE, with a name that begins with quipu.remote.")]
    NotOfStore,
    #[error(transparent)]
    Setting(#[from] ConfigError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{} is not empty; a restore needs a new directory", .0.display())]
    NotEmpty(PathBuf),
    #[error("cannot read {}: {cause}", path.display())]
    Unreadable { path: PathBuf, cause: io::Error },
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Entropy(#[from] EntropyError),
    #[error("nothing was restored: {0}")]
    Plan(RestoreError),
    #[error("{0}; empty the data directory before you try again")]
    Write(RestoreError),
}

impl RestoreArgs {
    /// Runs the restore, and prints its report.
    pub(crate) fn run(&self) -> ExitCode {
        signals::end_as_process_1();

        match self.restore() {
            Ok(report) => {
                output::print_report(&report, self.dry_run);
                self.print_next_step(report.interval_ms);
                if report.is_intact() { ExitCode::SUCCESS } else { INCOMPLETE.into() }
            }
            Err(why) => {
                eprintln!("error: {}", printable(&why.to_string()));
                ExitCode::FAILURE
            }
        }
    }

    fn restore(&self) -> Result<RestoreReport, Failure> {
        let settings = self.settings()?;
        let open = |usage| Bucket::open(&settings, usage).map(|it| it.expect("it has a URL"));

        // A wrong endpoint is reported at once. Later failures are tried again.
        owner::current(&open(Use::Probe)?).map_err(|why| Failure::Plan(why.into()))?;

        let bucket = open(Use::Restore)?;
        let options = RestoreOptions {
            broker: BrokerId(self.node_id),
            until: self.until,
            manifest: self.manifest.map(Offset),
            takes_over: self.take_over,
            now: moment::now(),
        };

        // A directory that cannot be used must not leave the old cluster fenced.
        let held =
            self.data_dir.as_deref().filter(|_| !self.dry_run).map(hold_empty).transpose()?;
        let restore = Restore::plan(&bucket, options).map_err(Failure::Plan)?;

        let mut progress = Progress::new(restore.bytes());
        let mut write = |restore: Restore<'_>, target: &mut dyn Target| {
            restore.write(target, &mut |bytes| progress.advance(bytes))
        };
        let Some(held) = held else { return write(restore, &mut Discard).map_err(Failure::Plan) };

        let report = write(restore, &mut self.open(&held)?).map_err(Failure::Write)?;
        unfinished_restore::end(held.path())?;

        held.release();
        Ok(report)
    }

    fn settings(&self) -> Result<Settings, Failure> {
        let mut settings = Settings::new();
        for pair in &self.set {
            let pair = pair.split_once('=').filter(|(name, _)| name.starts_with("quipu.remote."));
            let (name, value) = pair.ok_or(Failure::NotOfStore)?;
            settings.set(name, value)?;
        }

        settings.set(REMOTE_URL, &self.from)?;
        Ok(settings)
    }

    fn open(&self, held: &DataDir) -> Result<NewDirectory<RealDisk>, Failure> {
        let fresh = FreshIdentity {
            cluster_id: None,
            new_cluster_id: self.cluster_id.clone().unwrap_or(TopicId(entropy()?).to_string()),
            node_id: self.node_id,
            directory_id: entropy()?,
        };
        let files = descriptors::claim().files;
        let options = StoreOptions { max_open_files: files, ..StoreOptions::default() };

        let disk = RealDisk::new(held.path().to_path_buf(), files / 4);
        Ok(NewDirectory::new(Store::open(disk, options, &fresh, moment::now())?.0))
    }

    fn print_next_step(&self, interval_ms: i64) {
        let Some(directory) = self.data_dir.as_deref().filter(|_| !self.dry_run) else { return };
        let url = if self.take_over { &self.from } else { "NEW_URL" };

        output::say(format_args!(
            "next: quipu serve --data-dir {} --node-id {} --set {REMOTE_URL}={url} \
             --set quipu.remote.upload.interval.ms={interval_ms}",
            directory.display(),
            self.node_id
        ));
    }
}

/// Locks an empty directory and marks it, so that no broker starts there before the restore has ended.
fn hold_empty(path: &Path) -> Result<DataDir, Failure> {
    let is_data =
        |entry: &std::fs::DirEntry| !NO_DATA.iter().any(|name| entry.file_name() == *name);

    match std::fs::read_dir(path).map(|entries| entries.flatten().any(|entry| is_data(&entry))) {
        Ok(true) => {
            unfinished_restore::check(path)?;
            return Err(Failure::NotEmpty(path.to_path_buf()));
        }
        Err(cause) if cause.kind() != io::ErrorKind::NotFound => {
            return Err(Failure::Unreadable { path: path.to_path_buf(), cause });
        }
        Ok(false) | Err(_) => {}
    }

    file_modes::close_new_files();
    let held = DataDir::hold(path)?;
    unfinished_restore::begin(held.path())?;
    Ok(held)
}

fn time(text: &str) -> Result<Timestamp, TimeError> {
    moment::parse(text, 0)
}
