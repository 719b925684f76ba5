//! The results of work in the remote storage.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::store_state::StoreChange;
use quipu_protocol::ids::{LoadId, LogId, Offset};
use quipu_replicas::CopiedLogs;
use quipu_step::ends_order::SavedEnds;
use quipu_step::step_context::StepContext;
use quipu_storage::remote::object::RemoteObject;
use quipu_storage::remote::orders::RemoteOutcome;
use quipu_storage::remote::store::{RemoteError, RemoteResult};
use quipu_storage::remote::upload::Uploaded;

use crate::copying::problems::Work;
use crate::{Job, Remote};

impl Remote {
    /// Handles the result of an order.
    pub fn job_ended(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CopiedLogs,
        step: &mut StepContext,
        job: LoadId,
        result: RemoteResult<RemoteOutcome>,
    ) {
        let Some(job) = self.jobs.remove(&job) else { return };
        self.has_work = true;

        match (job, result) {
            (Job::Upload(job), Ok(RemoteOutcome::Uploaded(mut results))) => {
                for (upload, result) in job.uploads.iter().zip(&mut results) {
                    refuse_wrong_epoch(replicas, step, upload.log, result);
                }
                self.upload_ended(metadata, replicas, step, &job, Ok(results))
            }
            (Job::Upload(job), Err(error)) => {
                self.upload_ended(metadata, replicas, step, &job, Err(error))
            }
            (Job::FindIntact(upload), Ok(RemoteOutcome::Intact(to))) => {
                self.intact_found(metadata, &upload, Some(to))
            }
            (Job::FindIntact(upload), Err(_)) => self.intact_found(metadata, &upload, None),
            (Job::Check(checks), Ok(RemoteOutcome::Checked(results))) => {
                self.checks_ended(metadata, step, &checks, Ok(results))
            }
            (Job::Check(checks), Err(error)) => {
                self.checks_ended(metadata, step, &checks, Err(error))
            }
            (Job::Look { generation, is_for_manifest }, Ok(RemoteOutcome::Looked(newest))) => {
                self.looked(metadata, step, generation, is_for_manifest, newest)
            }
            (Job::Look { .. }, Err(error)) => self.manifest_failed(step, Work::Looks, &error),
            (Job::Manifest { stored, fences }, Ok(_)) => {
                self.sweeps.is_fenced = fences;
                self.report(metadata, step, StoreChange::Stored(stored));
            }
            (Job::Manifest { .. }, Err(error)) => {
                self.manifest_failed(step, Work::Manifests, &error)
            }
            (Job::TakeOver(token), Ok(RemoteOutcome::TakeOver(attempt))) => {
                self.take_over_tried(metadata, step, token, attempt)
            }
            (Job::TakeOver(_), Err(error)) => self.manifest_failed(step, Work::TakeOver, &error),
            (job, outcome) => unreachable!("{job:?} has ended with {outcome:?}"),
        }
    }

    /// Handles the result of uploading the ends of deleted logs.
    pub fn ends_saved(
        &mut self,
        replicas: &mut dyn CopiedLogs,
        step: &mut StepContext,
        ends: SavedEnds,
    ) {
        self.has_work = true;

        match &ends.error {
            Some(error) => self.problems.failed(step, Work::Ends, error),
            None => self.problems.succeeded(step, Work::Ends),
        }
        self.deleted.saved(replicas, step, ends);
    }

    /// Counts a download for a client, and notes what it has found.
    pub fn downloaded(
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
}

/// Fails an upload whose last batch has another leader epoch than the log has there. No checksum
/// covers that field, and the catalog would take the log for one that has lost records.
fn refuse_wrong_epoch(
    replicas: &mut dyn CopiedLogs,
    step: &mut StepContext,
    log: LogId,
    result: &mut RemoteResult<Uploaded>,
) {
    let Ok(Uploaded { segment, last_epoch: Some(read), .. }) = result else { return };
    let at = Offset(segment.end.0 - 1);
    let known = replicas.get(log).and_then(|replica| replica.log.epochs().of(at));

    if let Some(known) = known.filter(|known| known != read) {
        let why = format!("the batch at offset {at} has leader epoch {read} instead of {known}");

        replicas.log_damaged(step, log, &why);
        *result = Err(RemoteError::Local(why));
    }
}
