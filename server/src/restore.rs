//! `quipu restore`: prepares the data directory of a new cluster from a remote storage.

mod directory;
mod next_steps;
mod output;
mod source;
pub(crate) mod undelete;

use std::io;
use std::num::ParseIntError;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use quipu_admin::moment::{self, TimeError};
use quipu_base::text::duration;
use quipu_cli::entropy::{EntropyError, entropy};
use quipu_cli::signals;
use quipu_cli::table::printable;
use quipu_protocol::ids::{BrokerId, Offset, TopicId};
use quipu_protocol::time::{Instant, Timestamp};
use quipu_remote::restore::error::RestoreError;
use quipu_remote::restore::report::RestoreReport;
use quipu_remote::restore::take_over::PendingTakeOver;
use quipu_remote::restore::target::{Discard, Target};
use quipu_remote::restore::{Restore, RestoreOptions};
use quipu_storage::StorageError;

use self::directory::HeldDirectory;
use self::output::Progress;
use self::source::{SourceError, SourceFlags, topic_id};
use crate::data_dir::error::DataDirError;
use crate::remote_storage::Bucket;

/// The exit code of a restore that lacks anything.
const INCOMPLETE: u8 = 3;
/// The time between two looks at a store that is about to change.
const PAUSE: Duration = Duration::from_millis(500);

/// Flags of `quipu restore`.
#[derive(Args, Debug)]
#[command(
    after_help = "Keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from --set. \
                        The exit code is 3 if the result lacks anything that was asked for; the \
                        rest is restored all the same. An interrupted restore goes on when it is \
                        run again."
)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    source: SourceFlags,

    /// The data directory of the new broker, which must be empty
    #[arg(long, value_name = "DIR", required_unless_present = "dry_run")]
    data_dir: Option<PathBuf>,

    /// Leave out the records after this time, such as 2026-11-22T01:30:00Z or -2h
    #[arg(long, value_name = "TIME", value_parser = time, allow_hyphen_values = true)]
    until: Option<Timestamp>,

    /// Restore the cluster as it was before this topic was deleted
    #[arg(long, value_name = "TOPIC", conflicts_with = "manifest")]
    before_deleting: Option<String>,

    /// Restore only this topic, even if it was deleted; may be repeated
    #[arg(long, value_name = "TOPIC", conflicts_with = "take_over")]
    topic: Vec<String>,

    /// The topic that is meant, if several have had its name
    #[arg(long, value_name = "ID", value_parser = topic_id, allow_hyphen_values = true)]
    topic_id: Option<TopicId>,

    /// Restore the manifest whose key has these numbers, instead of the newest one
    #[arg(long, value_name = "[GENERATION-]NUMBER", value_parser = manifest)]
    manifest: Option<ManifestName>,

    /// Go on in the old cluster's prefix, once that shows no sign of life, and fence it; old records
    /// of tiered topics stay there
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
}

/// A manifest as an operator names it.
#[derive(Clone, Copy, Debug)]
struct ManifestName {
    generation: Option<u32>,
    number: Offset,
}

/// The reason why the command fails.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(
        "{} is not empty; a restore needs a new directory. If an earlier restore has finished \
         there, keep it and start the broker",
        .0.display()
    )]
    NotEmpty(PathBuf),
    #[error(
        "{} is in use by {process}. If that is another restore, wait for it to finish; otherwise \
         name a new directory with --data-dir",
        path.display()
    )]
    InUse { path: PathBuf, process: String },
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
    #[error(
        "{0}. Run the same command again, and it goes on; or empty the data directory to begin anew"
    )]
    Write(RestoreError),
    #[error("{} has an interrupted restore with other flags; repeat those, or empty the directory", .0.display())]
    OtherFlags(PathBuf),
}

impl RestoreArgs {
    /// Runs the restore, and prints its report.
    pub(crate) fn run(&self) -> ExitCode {
        signals::end_as_process_1();

        match self.restore() {
            Ok(report) => {
                output::print_report(&report, self.dry_run);
                next_steps::print(self, &report);
                if report.is_complete() { ExitCode::SUCCESS } else { INCOMPLETE.into() }
            }
            Err(why) => {
                eprintln!("error: {}", printable(&why.to_string()));
                ExitCode::FAILURE
            }
        }
    }

    fn restore(&self) -> Result<RestoreReport, Failure> {
        let bucket = self.source.open()?;
        let options = self.options()?;
        let write = |restore: Restore<'_>, target: &mut dyn Target| {
            let mut progress = Progress::new("downloading", restore.bytes());
            restore.write(target, &mut |bytes| progress.advance(bytes))
        };

        let Some(path) = self.data_dir.as_deref().filter(|_| !self.dry_run) else {
            let restore = Restore::plan(&bucket, options).map_err(Failure::Plan)?;
            return write(restore, &mut Discard).map_err(Failure::Plan);
        };

        // A directory that cannot be used must not leave the old cluster fenced.
        let (held, journal) = HeldDirectory::hold(path)?;
        let open = |kept_bytes| held.open(self.node_id, self.cluster_id.clone(), kept_bytes);
        let (restore, mut target) = match journal {
            Some(journal) if !journal.options().asks_the_same(&options) => {
                return Err(Failure::OtherFlags(path.to_path_buf()));
            }
            Some(journal) => {
                eprintln!("continuing the interrupted restore");
                let (target, logs) = open(journal.intact_bytes)?;
                (Restore::resume(&bucket, journal, logs).map_err(Failure::Write)?, target)
            }
            None => {
                if options.takes_over {
                    take_over(&bucket, &options).map_err(Failure::Plan)?;
                }
                (Restore::plan(&bucket, options).map_err(Failure::Plan)?, open(0)?.0)
            }
        };

        let report = write(restore, &mut target).map_err(Failure::Write)?;
        drop(target);
        held.finish()?;
        Ok(report)
    }

    fn options(&self) -> Result<RestoreOptions, Failure> {
        Ok(RestoreOptions {
            broker: BrokerId(self.node_id),
            until: self.until,
            manifest: self.manifest.map(|name| name.number),
            generation: self.manifest.and_then(|name| name.generation),
            before_deleting: self.before_deleting.clone(),
            topics: self.topic.iter().cloned().collect(),
            topic_id: self.topic_id,
            takes_over: self.take_over,
            token: u128::from_le_bytes(entropy()?) as u64,
            now: moment::now(),
        })
    }
}

/// Waits until the owner of the prefix shows no life, and fences it.
fn take_over(bucket: &Bucket, options: &RestoreOptions) -> Result<(), RestoreError> {
    let begun = std::time::Instant::now();
    let clock = || Instant(begun.elapsed().as_micros() as u64);
    let mut pending = PendingTakeOver::begin(bucket, options)?;
    let mut has_told = false;

    while let Some(lifetime_ms) = pending.advance(bucket, clock)? {
        if !std::mem::replace(&mut has_told, true) {
            eprintln!("waiting {} for a sign of life of the old cluster", duration(lifetime_ms));
        }
        std::thread::sleep(PAUSE);
    }
    Ok(())
}

fn manifest(text: &str) -> Result<ManifestName, ParseIntError> {
    let mut parts = text.split('-');
    let first = parts.next().unwrap_or_default();

    Ok(match parts.next() {
        Some(number) => {
            ManifestName { generation: Some(first.parse()?), number: Offset(number.parse()?) }
        }
        None => ManifestName { generation: None, number: Offset(first.parse()?) },
    })
}

fn time(text: &str) -> Result<Timestamp, TimeError> {
    moment::parse(text.trim_start_matches('@'), 0)
}
