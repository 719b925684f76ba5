//! `quipu undelete`: brings a deleted topic back from the remote storage into a running cluster.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::Args;
use quipu_admin::moment;
use quipu_base::text::{counted, duration};
use quipu_base::topic_names::is_internal;
use quipu_cli::error::CommandError;
use quipu_cli::signals;
use quipu_cli::table::printable;
use quipu_cli::topic_import::{Import, ImportFlags, ImportedTopic};
use quipu_protocol::ids::TopicId;
use quipu_remote::restore::RestoreOptions;
use quipu_remote::restore::error::RestoreError;
use quipu_remote::restore::report::{RestoreReport, RestoredPartition};
use quipu_remote::restore::undelete::{DeletedTopic, newest_id};

use super::output::{self, Progress, say};
use super::source::{SourceError, SourceFlags, topic_id};
use super::{INCOMPLETE, PAUSE};
use crate::remote_storage::Bucket;

/// How long the first manifest with a new topic may take to reach the store.
const MANIFEST_TAKES: Duration = Duration::from_secs(5);
/// How long a deletion may take to reach the store. After a crash, a cluster writes nothing for up to a
/// minute.
const DELETION_TAKES: Duration = Duration::from_secs(90);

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
    #[error(
        "nothing was restored: the deletion of the topic {name} ({id}) has not reached the bucket \
         yet. Try again later; `quipu cluster health` says if the bucket fails. If you mean an earlier \
         topic of that name, give its --topic-id, which `quipu restore --dry-run --topic {name}` lists"
    )]
    DeletionNotStored { name: String, id: TopicId },
    #[error(
        "nothing was restored: the topic {name} ({id}) was deleted before the bucket had it; `quipu \
         cluster health` says if the bucket fails. If you mean an earlier topic of that name, give its \
         --topic-id, which `quipu restore --dry-run --topic {name}` shows"
    )]
    NeverStored { name: String, id: TopicId },
    #[error(
        "{}. The topic {name} is unfinished: delete it, and run this command again",
        .why.trim_end_matches('.')
    )]
    Unfinished { name: String, why: String },
}

/// The pauses between looks at a store that is about to change.
struct Wait {
    begun: Instant,
    pauses: u32,
}

impl Wait {
    fn begin() -> Wait {
        Wait { begun: Instant::now(), pauses: 0 }
    }

    /// Sleeps, unless the wait has lasted for `patience`. Returns whether it did. The first pause says
    /// what is awaited.
    fn pause(&mut self, patience: Duration, awaited: &str) -> bool {
        let Some(left) = patience.checked_sub(self.begun.elapsed()) else { return false };
        if self.pauses == 0 {
            let patience_ms = i64::try_from(patience.as_millis()).unwrap_or(i64::MAX);
            eprintln!("waiting up to {} for {awaited}", duration(patience_ms));
        }

        self.pauses += 1;
        std::thread::sleep((PAUSE * self.pauses).min(left));
        true
    }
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
        self.await_deletion(&bucket, &import)?;
        let deleted = self.find(&bucket, &import)?;

        let mut progress = Progress::new("checking", deleted.bytes());
        let checked = deleted.check(&mut |bytes| progress.advance(bytes))?;
        drop(progress);

        let unfinished = |why: String| Failure::Unfinished { name: self.name.clone(), why };
        let interrupted = unfinished("the command was interrupted".to_owned());
        import.end_on_signal(format!("error: {}", printable(&interrupted.to_string())))?;
        import.create(ImportedTopic {
            partitions: deleted.partitions,
            replication_factor: deleted.replication_factor,
            configs: deleted.configs.clone(),
        })?;

        let mut progress = Progress::new("copying", deleted.bytes());
        let mut advance = |bytes| progress.advance(bytes);
        let read = checked.read(&mut advance, |partition, records| import.send(partition, records));
        drop(progress);

        let written = import.flush().map_err(|why| unfinished(why.to_string()))?;
        let report = read.map_err(|why| unfinished(why.to_string()))?;
        import.finish().map_err(|why| unfinished(why.to_string()))?;

        self.print(&deleted, &report, written);
        Ok(report)
    }

    /// Waits while the newest manifest has a topic of the name that the cluster has deleted. Until then,
    /// the store would offer only the earlier topics of that name.
    fn await_deletion(&self, bucket: &Bucket, import: &Import) -> Result<(), Failure> {
        let patience = self.cluster.own_timeout().unwrap_or(DELETION_TAKES);
        let mut wait = Wait::begin();

        while let Some(id) = newest_id(bucket, &self.topic)?
            && self.topic_id.is_none_or(|meant| meant == id)
            && import.id_of(&self.topic)? != Some(id)
        {
            if !wait.pause(patience, "the deletion to reach the bucket") {
                return Err(Failure::DeletionNotStored { name: self.topic.clone(), id });
            }
        }
        Ok(())
    }

    /// Finds the topic. If it was only just deleted, waits for the brokers to upload its end.
    fn find<'a>(&self, bucket: &'a Bucket, import: &Import) -> Result<DeletedTopic<'a>, Failure> {
        let timeout = self.cluster.timeout();
        let mut wait = Wait::begin();
        let mut stored_bytes = 0;

        loop {
            let options = RestoreOptions {
                topic_id: self.topic_id,
                now: moment::now(),
                ..RestoreOptions::default()
            };
            let mut unsaved = import.unsaved_ids_of(&self.topic)?;
            let found = DeletedTopic::find(bucket, &self.topic, &options);

            // The store offers only the earlier topics of that name, if it has never had the last one.
            unsaved.retain(|id| self.topic_id.is_none_or(|meant| meant == *id));
            let found = match (found, unsaved.as_slice()) {
                (Ok(topic), ids) if ids.iter().all(|id| *id == topic.id) => Ok(topic),
                (Ok(_) | Err(RestoreError::NoDeletedTopic(_)), [.., id]) => {
                    Err(Failure::NeverStored { name: self.topic.clone(), id: *id })
                }
                (found, _) => found.map_err(Failure::Store),
            };

            let has_paused = match &found {
                Ok(topic) if !topic.has_all_ends() => {
                    // Large ends take longer than the timeout, so it counts from the last one.
                    if std::mem::replace(&mut stored_bytes, topic.bytes()) < topic.bytes() {
                        wait.begun = Instant::now();
                    }
                    wait.pause(timeout, "the ends of the partitions to reach the bucket")
                }
                Err(
                    Failure::Store(RestoreError::NoDeletedTopic(_)) | Failure::NeverStored { .. },
                ) => wait.pause(timeout.min(MANIFEST_TAKES), "a deleted topic of that name"),
                _ => false,
            };
            if !has_paused {
                return found;
            }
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

        let may_be_unused = |it: &RestoredPartition| {
            it.reaches_deletion == Some(false)
                && it.offsets.as_ref().is_none_or(|all| all.end.0 == 0)
        };
        if report.partitions.iter().any(may_be_unused) {
            say(
                "a partition that never had a record counts as lacking too, if its brokers stopped \
                 right after the deletion",
            );
        }
        output::print_losses(report, false);
    }
}
