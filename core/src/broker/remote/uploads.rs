//! Uploads of records: the partitions take turns, within bounds on their number, memory and rate.

use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::remote::problems::Work;
use crate::broker::remote::state::{Job, Remote};
use crate::broker::remote::upload_plan::Source;
use crate::broker::step_context::StepContext;
use crate::cluster::remote::changes::RemoteProposal;
use crate::cluster::remote::remote_log::RemoteChange;
use crate::ids::LogId;
use crate::storage::remote::orders::RemoteWork;
use crate::storage::remote::segment::SegmentId;
use crate::storage::remote::store::{RemoteError, RemoteResult};
use crate::storage::remote::upload::{Upload, Uploaded};
use crate::time::Instant;

/// All uploads together may take the memory of so many full objects.
const OBJECTS_IN_MEMORY: usize = 2;
/// The pause after the first failure, in milliseconds. It doubles with each further one.
const FIRST_PAUSE_MS: i64 = 250;
const MOST_DOUBLINGS: u32 = 5;

impl Remote {
    /// Begins the uploads that are due and have room.
    pub(super) fn begin_uploads(
        &mut self,
        metadata: &Metadata,
        logs: &Logs,
        step: &mut StepContext,
    ) {
        let config = &metadata.config().remote;
        let Some(claim) = metadata.image().remote().claim().filter(|_| config.has_store) else {
            return;
        };
        self.uploads.paused_until.take_if(|until| *until <= step.now.mono);

        while self.uploads.paused_until.is_none()
            && let Some(log) = self.uploads.queue.front().copied()
        {
            let upload = self.plan_upload(metadata, logs, step, log);
            if upload.is_some_and(|upload| !self.has_room_for(metadata, &upload)) {
                return;
            }

            self.uploads.queue.pop_front();
            let Some(led) = self.led.get_mut(&log) else { continue };
            led.is_queued = false;

            if let Some(upload) = upload {
                led.is_uploading = true;
                self.uploads.attempts = upload.id.attempt;

                let job = Job::Upload(upload, step.now.mono);
                self.order(step, claim, job, RemoteWork::Upload(upload));
            }
        }
    }

    /// Handles the result of an upload that began at `began`.
    pub(super) fn upload_ended(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        upload: &Upload,
        began: Instant,
        result: RemoteResult<Uploaded>,
    ) {
        let log = upload.log;
        self.led.entry(log).and_modify(|led| led.is_uploading = false);
        self.counts.copies += 1;
        self.counts.copy_errors += u64::from(result.is_err());

        let Uploaded { segment, last_epoch } = match result {
            Ok(uploaded) => uploaded,
            Err(error) => return self.upload_failed(metadata, step, upload, &error),
        };
        self.counts.copy_bytes += u64::from(segment.bytes);
        self.uploads.failures = 0;
        self.problems.succeeded(step, Work::Uploads);
        self.problems.set_unreadable(step, metadata, log, None);

        let rate = metadata.config().remote.copy_bytes_per_second;
        let owed_ms = (u64::from(segment.bytes) * 1000 / rate) as i64;
        if owed_ms > 0 {
            let from = self.uploads.paused_until.map_or(began, |until| until.max(began));
            self.uploads.paused_until = Some(from.after_ms(owed_ms));
        }

        warn_of_gap(metadata, step, upload);

        let SegmentId { epoch, seen, .. } = upload.id;
        let change = RemoteChange::Add(segment, last_epoch);
        self.proposals.add(metadata, RemoteProposal { log, epoch, seen, change });
        self.touch(log);
    }

    fn upload_failed(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        upload: &Upload,
        error: &RemoteError,
    ) {
        // The next scan tries again. The other partitions need not wait for that.
        if let RemoteError::Local(why) = error {
            let remote = metadata.image().remote().log(upload.log);
            let is_wanted = remote.is_some_and(|remote| remote.start <= upload.id.base);

            let why = Some(why.as_str()).filter(|_| is_wanted);
            return self.problems.set_unreadable(step, metadata, upload.log, why);
        }

        let pause_ms = FIRST_PAUSE_MS << self.uploads.failures.min(MOST_DOUBLINGS);
        self.uploads.failures = self.uploads.failures.saturating_add(1);
        self.uploads.paused_until = Some(step.now.mono.after_ms(pause_ms));
        self.problems.failed(step, Work::Uploads, error);
        self.touch(upload.log);
    }

    fn plan_upload(
        &self,
        metadata: &Metadata,
        logs: &Logs,
        step: &StepContext,
        log: LogId,
    ) -> Option<Upload> {
        let is_idle = !self.proposals.others.contains_key(&log);
        let led = self.led.get(&log).filter(|led| is_idle && !led.is_uploading)?;
        let replica = logs.usable(metadata, log).ok()?;
        let catalog = metadata.image().remote();

        let source = Source {
            remote: catalog.log(log)?,
            local: &replica.log,
            config: metadata.topic_config(log.topic),
            object_bytes: metadata.config().remote.object_bytes,
        };
        let range = source.next_range(led.copy_to, step.now.wall)?;
        let id = SegmentId {
            base: range.start,
            generation: catalog.owner?.generation,
            seen: metadata.position().0,
            epoch: replica.epoch,
            attempt: self.uploads.attempts.wrapping_add(1),
        };

        Some(Upload {
            log,
            id,
            below: range.end,
            max_bytes: source.room_for(&range),
            may_end_in_gap: source.config.compacts || source.remote.rewritten_to.is_some(),
            now: step.now.wall,
        })
    }

    /// While the store fails, one upload at a time finds out whether it works again.
    fn has_room_for(&self, metadata: &Metadata, upload: &Upload) -> bool {
        let config = &metadata.config().remote;
        let most = if self.uploads.failures > 0 { 1 } else { config.uploads_at_once };
        let sizes = || {
            self.jobs.values().filter_map(|job| match job {
                Job::Upload(upload, _) => Some(upload.max_bytes),
                Job::Manifest(_) | Job::List | Job::Delete => None,
            })
        };

        sizes().count() < most
            && sizes().sum::<usize>() + upload.max_bytes <= OBJECTS_IN_MEMORY * config.object_bytes
    }
}

/// An object leaves a gap if the metadata has lost the ones before it.
fn warn_of_gap(metadata: &Metadata, step: &mut StepContext, upload: &Upload) {
    let Upload { log, id, .. } = *upload;
    let tier = metadata.image().remote().tier(log).filter(|tier| tier.end < id.base);

    if let Some((tier, topic)) = tier.zip(metadata.image().topic_by_id(log.topic)) {
        step.warn(Subject::log(log).line(format!(
            "{}-{}: neither the disk nor a known object has the offsets from {} to {}, so consumers \
             skip them. If the metadata has gone back in time, stop the brokers and copy the bucket",
            topic.name, log.partition, tier.end, id.base
        )));
    }
}
