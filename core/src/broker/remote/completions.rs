//! The results of work in the remote storage.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::remote::problems::Work;
use crate::broker::remote::state::{Job, Remote};
use crate::broker::step_context::StepContext;
use crate::ids::LoadId;
use crate::storage::remote::object::RemoteObject;
use crate::storage::remote::orders::RemoteOutcome;
use crate::storage::remote::store::{RemoteError, RemoteResult};

impl Remote {
    /// Handles the result of an order.
    pub(crate) fn job_ended(
        &mut self,
        metadata: &Metadata,
        logs: &mut Logs,
        step: &mut StepContext,
        job: LoadId,
        result: RemoteResult<RemoteOutcome>,
    ) {
        let Some(job) = self.jobs.remove(&job) else { return };
        self.has_work = true;

        match (job, result) {
            (Job::Upload(upload, began), Ok(RemoteOutcome::Uploaded(uploaded))) => {
                self.upload_ended(metadata, step, &upload, began, Ok(uploaded))
            }
            (Job::Upload(upload, began), Err(error)) => {
                // If the cause is damage, the scrubber finds it too, and has it repaired.
                if matches!(error, RemoteError::Local(_)) {
                    logs.scrubber.check(step.now.mono, upload.log, upload.id.base..upload.below);
                }

                self.upload_ended(metadata, step, &upload, began, Err(error))
            }
            (Job::Survey(log, epoch), Ok(RemoteOutcome::Surveyed(finding))) => {
                self.survey_ended(metadata, step, log, epoch, Ok(finding))
            }
            (Job::Survey(log, epoch), Err(error)) => {
                self.survey_ended(metadata, step, log, epoch, Err(error))
            }
            (Job::Manifest(id), Ok(_)) => {
                self.problems.succeeded(step, Work::Manifests);
                self.manifest_stored(metadata, id);
            }
            (Job::Manifest(_), Err(error)) => self.problems.failed(step, Work::Manifests, &error),
            (Job::List, Ok(RemoteOutcome::Listed(keys))) => {
                self.problems.succeeded(step, Work::Listing);
                self.listed(metadata, step, Some(keys));
            }
            (Job::List, Err(error)) => {
                self.problems.failed(step, Work::Listing, &error);
                self.listed(metadata, step, None);
            }
            (Job::Delete, result) => self.deleted(step, result.err()),
            (job, outcome) => unreachable!("{job:?} has ended with {outcome:?}"),
        }
    }

    /// Counts a download for a client, and notes what it has found.
    pub(crate) fn downloaded(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        object: &RemoteObject,
        position: u64,
        result: RemoteResult<usize>,
    ) {
        let RemoteObject { log, segment, .. } = *object;
        let part = (log, segment.name(), position);
        self.counts.fetches += 1;
        self.counts.fetch_errors += u64::from(result.is_err());

        match result {
            Ok(bytes) => {
                self.counts.fetch_bytes += bytes as u64;
                self.problems.succeeded(step, Work::Downloads);
                self.problems.set_lost(step, part, None);
            }
            Err(error @ (RemoteError::Missing(_) | RemoteError::Damaged { .. })) => {
                let remote = metadata.image().remote().log(log);
                let is_in_use = remote.is_some_and(|it| it.segments.contains(segment.name()));
                let topic = metadata.image().topic_by_id(log.topic).filter(|_| is_in_use);

                let text = topic.map(|topic| {
                    format!(
                        "{}-{} cannot be read between the offsets {} and {}: {error}. Put it back, \
                         move the consumers past it, or give it up with `quipu topic delete-records`",
                        topic.name, log.partition, segment.id.base, segment.end
                    )
                });
                self.problems.set_lost(step, part, text);
            }
            Err(error) => self.problems.failed(step, Work::Downloads, &error),
        }
    }

    /// The next sweep finds the objects again that are still there.
    fn deleted(&mut self, step: &mut StepContext, error: Option<RemoteError>) {
        self.counts.deletes += 1;
        self.counts.delete_errors += u64::from(error.is_some());

        match error {
            None => self.problems.succeeded(step, Work::Deletions),
            Some(error) => self.problems.failed(step, Work::Deletions, &error),
        }
    }
}
