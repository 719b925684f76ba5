//! `quipu undelete`: brings a deleted topic back from the remote storage into a running cluster.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use quipu_admin::moment;
use quipu_base::text::counted;
use quipu_base::topic_names::is_internal;
use quipu_cli::error::CommandError;
use quipu_cli::signals;
use quipu_cli::table::printable;
use quipu_cli::topic_import::{Import, ImportFlags, ImportedTopic};
use quipu_protocol::ids::TopicId;
use quipu_remote::restore::RestoreOptions;
use quipu_remote::restore::error::RestoreError;
use quipu_remote::restore::report::RestoreReport;
use quipu_remote::restore::undelete::DeletedTopic;

use super::output::{self, Progress, say};
use super::source::{SourceError, SourceFlags, topic_id};
use super::{INCOMPLETE, PAUSE};
use crate::remote_storage::Bucket;

/// How long a deletion may take to reach the store.
const DELETION_TAKES: Duration = Duration::from_secs(5);

/// Flags of `quipu undelete`.
#[derive(Args, Debug)]
#[command(
    after_help = "The committed records keep their partitions, keys, headers and timestamps, and get \
                  new offsets. Keys of the store come from AWS_ACCESS_KEY_ID and \
                  AWS_SECRET_ACCESS_KEY, or from --set. The exit code is 3 if records may be \
                  missing; the rest comes back all the same."
)]
pub(crate) struct UndeleteArgs {
    /// The name of the deleted topic
    topic: String,

    /// The name that it gets, which no topic may have
    #[arg(long = "as", value_name = "NAME")]
    name: String,

    /// The topic that is meant, if several deleted ones have had its name
    #[arg(long, value_name = "ID", value_parser = topic_id, allow_hyphen_values = true)]
    topic_id: Option<TopicId>,

    #[command(flatten)]
    source: SourceFlags,

    #[command(flatten)]
    cluster: ImportFlags,
}

/// The reason why the command fails.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(
        "only brokers write to {0}; choose another name, or use `quipu restore --before-deleting`"
    )]
    Internal(String),
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error("nothing was restored: {0}")]
    Store(#[from] RestoreError),
    #[error("nothing was restored: {0}")]
    Cluster(#[from] CommandError),
    #[error("{why}. The topic {name} is unfinished: delete it, and run this command again")]
    Unfinished { name: String, why: String },
}

impl UndeleteArgs {
    /// Runs the command, and prints its report.
    pub(crate) fn run(&self) -> ExitCode {
        signals::end_as_process_1();

        match self.undelete() {
            Ok(report) if report.is_complete() => ExitCode::SUCCESS,
            Ok(_) => INCOMPLETE.into(),
            Err(why) => {
                eprintln!("error: {}", printable(&why.to_string()));
                ExitCode::FAILURE
            }
        }
    }

    fn undelete(&self) -> Result<RestoreReport, Failure> {
        if is_internal(&self.name) {
            return Err(Failure::Internal(self.name.clone()));
        }

        let bucket = self.source.open()?;
        let mut import = Import::prepare(&self.cluster, &self.name)?;
        let deleted = self.find(&bucket)?;

        let mut progress = Progress::new(2 * deleted.bytes());
        let checked = deleted.check(&mut |bytes| progress.advance(bytes))?;
        import.create(ImportedTopic {
            partitions: deleted.partitions,
            replication_factor: deleted.replication_factor,
            configs: deleted.configs.clone(),
        })?;

        let mut advance = |bytes| progress.advance(bytes);
        let read = checked.read(&mut advance, |partition, records| import.send(partition, records));
        drop(progress);

        let unfinished = |why| Failure::Unfinished { name: self.name.clone(), why };
        let written = import.flush().map_err(|why| unfinished(why.to_string()))?;
        let report = read.map_err(|why| unfinished(why.to_string()))?;
        import.finish().map_err(|why| unfinished(why.to_string()))?;

        self.print(&deleted, &report, written);
        Ok(report)
    }

    /// Finds the topic. If it was only just deleted, waits for the brokers to upload that and its end.
    fn find<'a>(&self, bucket: &'a Bucket) -> Result<DeletedTopic<'a>, RestoreError> {
        let begun = Instant::now();
        let mut pause = PAUSE;

        loop {
            let options = RestoreOptions {
                topic_id: self.topic_id,
                now: moment::now(),
                ..RestoreOptions::default()
            };
            let found = DeletedTopic::find(bucket, &self.topic, &options);
            let patience = match &found {
                Ok(topic) if !topic.has_all_ends() => self.cluster.timeout(),
                Err(RestoreError::NoDeletedTopic(_)) => self.cluster.timeout().min(DELETION_TAKES),
                _ => return found,
            };

            let Some(left) = patience.checked_sub(begun.elapsed()) else { return found };
            std::thread::sleep(pause.min(left));
            pause += PAUSE;
        }
    }

    fn print(&self, deleted: &DeletedTopic<'_>, report: &RestoreReport, written: u64) {
        say(format_args!(
            "brought back the topic {} ({}, deleted after {}) as {}: {}, {}",
            self.topic,
            deleted.id,
            moment::text(report.written_at),
            self.name,
            counted(deleted.partitions, "partition"),
            counted(written, "record")
        ));

        if report.aborted_transactions > 0 {
            say("transactions that were open at the deletion are left out");
        }
        if report.partitions.iter().any(|it| it.is_expired) {
            say("warning: some records are older than the topic's retention.ms, and will expire");
        }
        output::print_lacks(report);
        output::print_losses(report, false);
    }
}
