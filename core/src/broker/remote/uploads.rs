//! Uploads of records: the partitions take turns, within bounds on their number, memory and rate.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::remote::problems::Work;
use crate::broker::remote::repairs;
use crate::broker::remote::state::{Job, Remote};
use crate::broker::remote::upload_plan::Source;
use crate::broker::step_context::StepContext;
use crate::cluster::remote::changes::RemoteProposal;
use crate::cluster::remote::remote_log::RemoteChange;
use crate::ids::{LeaderEpoch, LogId};
use crate::storage::remote::orders::RemoteWork;
use crate::storage::remote::segment::SegmentId;
use crate::storage::remote::store::{RemoteError, RemoteResult};
use crate::storage::remote::survey::Finding;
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
        self.uploads.attempt.get_or_insert_with(|| step.draw() as u32);

        while self.uploads.paused_until.is_none()
            && let Some(log) = self.uploads.queue.front().copied()
        {
            let planned = self.plan(metadata, logs, step, log);
            if planned.as_ref().is_some_and(|(job, _)| !self.has_room_for(metadata, job)) {
                return;
            }

            self.uploads.queue.pop_front();
            let Some(led) = self.led.get_mut(&log) else { continue };
            led.is_queued = false;

            if let Some((job, work)) = planned {
                led.is_uploading = true;
                self.uploads.attempt = self.uploads.attempt.map(|last| last.wrapping_add(1));
                self.order(step, claim, job, work);
            }
        }
    }

    /// Handles the result of a survey that began in this leader epoch.
    pub(super) fn survey_ended(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        log: LogId,
        epoch: LeaderEpoch,
        result: RemoteResult<Finding>,
    ) {
        self.led.entry(log).and_modify(|led| led.is_uploading = false);

        match result {
            Ok(finding) => {
                repairs::warn(metadata, step, log, &finding);
                self.led.entry(log).and_modify(|led| led.surveyed = Some((epoch, finding)));
                self.touch(log);

                if !self.uploads.has_failed_upload {
                    self.store_works(step);
                }
            }
            Err(error) => self.store_fails(step, log, &error),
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
        if let Some(led) = self.led.get_mut(&log) {
            led.is_uploading = false;

            // A repair is followed by another survey.
            led.surveyed.take_if(|(_, finding)| !matches!(finding, Finding::Nothing { .. }));
        }
        self.counts.copies += 1;
        self.counts.copy_errors += u64::from(result.is_err());

        let Uploaded { segment, last_epoch } = match result {
            Ok(uploaded) => uploaded,
            Err(error) => return self.upload_failed(metadata, step, upload, &error),
        };
        self.counts.copy_bytes += u64::from(segment.bytes);
        self.store_works(step);
        self.problems.set_unreadable(step, metadata, log, None);

        let rate = metadata.config().remote.copy_bytes_per_second;
        let owed_ms = (u64::from(segment.bytes) * 1000 / rate) as i64;
        if owed_ms > 0 {
            let from = self.uploads.paused_until.map_or(began, |until| until.max(began));
            self.uploads.paused_until = Some(from.after_ms(owed_ms));
        }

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

        self.uploads.has_failed_upload = true;
        self.store_fails(step, upload.log, error);
    }

    fn store_works(&mut self, step: &mut StepContext) {
        self.uploads.failures = 0;
        self.uploads.has_failed_upload = false;
        self.problems.succeeded(step, Work::Uploads);
    }

    fn store_fails(&mut self, step: &mut StepContext, log: LogId, error: &RemoteError) {
        let pause_ms = FIRST_PAUSE_MS << self.uploads.failures.min(MOST_DOUBLINGS);
        self.uploads.failures = self.uploads.failures.saturating_add(1);
        self.uploads.paused_until = Some(step.now.mono.after_ms(pause_ms));
        self.problems.failed(step, Work::Uploads, error);
        self.touch(log);
    }

    /// Returns the next work for a partition: its survey, a repair, or an upload of new records.
    fn plan(
        &self,
        metadata: &Metadata,
        logs: &Logs,
        step: &StepContext,
        log: LogId,
    ) -> Option<(Job, RemoteWork)> {
        let is_idle = !self.proposals.others.contains_key(&log);
        let led = self.led.get(&log).filter(|led| is_idle && !led.is_uploading)?;
        let replica = logs.usable(metadata, log).ok()?;
        let catalog = metadata.image().remote();
        let source = Source::of(metadata, &replica.log);
        let source = source.filter(|it| !it.remote.is_lacking_in(it.local))?;

        let Some(finding) = led.finding(replica.epoch) else {
            let survey = repairs::survey(catalog, &source);
            return Some((Job::Survey(log, replica.epoch), RemoteWork::Survey(survey)));
        };
        let range = match finding {
            _ if repairs::needs_rewrite(led, replica.epoch, &source) => return None,
            Finding::Nothing { .. } => source.next_range(led.copy_to, step.now.wall)?,
            Finding::OnDisk(_) if source.stable() < source.remote.end => return None,
            Finding::OnDisk(from) => *from..source.remote.end,
            Finding::Gap { from, .. } if *from < led.delete_to => return None,
            Finding::Gap { from, below, .. } => *from..*below,
        };

        let id = SegmentId {
            base: range.start,
            generation: catalog.owner?.generation,
            seen: metadata.position().0,
            epoch: replica.epoch,
            attempt: self.uploads.attempt?,
        };
        let mut upload = Upload {
            log,
            id,
            below: range.end,
            max_bytes: source.room_for(&range),
            may_end_in_gap: source.config.compacts || source.remote.rewritten_to.is_some(),
            now: step.now.wall,
        };

        let work = if let Finding::Gap { sources, .. } = finding {
            // The old object is in memory too, so a salvage takes the room of all uploads.
            upload.max_bytes = OBJECTS_IN_MEMORY * source.object_bytes;
            upload.may_end_in_gap = true;
            RemoteWork::Salvage(upload, sources.clone())
        } else {
            RemoteWork::Upload(upload)
        };
        Some((Job::Upload(upload, step.now.mono), work))
    }

    /// While the store fails, one upload at a time finds out whether it works again.
    fn has_room_for(&self, metadata: &Metadata, job: &Job) -> bool {
        let config = &metadata.config().remote;
        let most = if self.uploads.failures > 0 { 1 } else { config.uploads_at_once };
        let sizes = || {
            self.jobs.values().chain([job]).filter_map(|job| match job {
                Job::Upload(upload, _) => Some(upload.max_bytes),
                Job::Survey(..) => Some(0),
                Job::Manifest(_) | Job::List | Job::Delete => None,
            })
        };

        sizes().count() <= most && sizes().sum::<usize>() <= OBJECTS_IN_MEMORY * config.object_bytes
    }
}
