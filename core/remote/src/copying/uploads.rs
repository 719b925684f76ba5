//! Uploads of records: the partitions take turns, within bounds on their number, memory and rate. The
//! small uploads of one scan share an object.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::remote::changes::RemoteProposal;
use quipu_metadata::cluster::remote::remote_log::RemoteChange;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_replicas::{CopiedLogs, Replicas};
use quipu_step::step_context::StepContext;
use quipu_storage::remote::orders::RemoteWork;
use quipu_storage::remote::owner::Claim;
use quipu_storage::remote::segment::{OF_SWEEP, SegmentId};
use quipu_storage::remote::shared::MOST_PARTS;
use quipu_storage::remote::store::{RemoteError, RemoteResult};
use quipu_storage::remote::upload::{Upload, Uploaded};

use crate::copying::problems::Work;
use crate::copying::repairs;
use crate::copying::upload_plan::Source;
use crate::{Job, Remote, UploadJob};

/// All uploads together may take the memory of so many full objects.
const OBJECTS_IN_MEMORY: usize = 2;
/// An upload may take so many bytes, however small its records seem to be.
const LEAST_ROOM_BYTES: usize = 4 << 20;
/// The pause after the first failure, in milliseconds. It doubles with each further one.
const FIRST_PAUSE_MS: i64 = 250;
const MAX_DOUBLINGS: u32 = 5;

/// The next work for a partition.
enum Planned {
    Upload(Upload),
    /// An upload of about so many bytes, for a shared object.
    Small(Upload, usize),
    /// The search for the end of the damage at which this upload has failed.
    FindIntact(Upload),
}

impl Remote {
    /// Begins the uploads that are due and have room.
    pub(crate) fn begin_uploads(
        &mut self,
        metadata: &Metadata,
        replicas: &Replicas,
        step: &mut StepContext,
        claim: Claim,
    ) {
        if self.uploads.paused_until.is_some_and(|until| step.now.mono < until) {
            return;
        }
        self.uploads.attempt.get_or_insert_with(|| step.draw() as u32);

        // A shared object goes first, or a backlog of large uploads would keep it waiting.
        if std::mem::take(&mut self.uploads.has_backlog) {
            self.begin_shared(metadata, replicas, step, claim);
        }

        while let Some(log) = self.uploads.queue.front().copied() {
            match self.plan(metadata, replicas, step.now.wall, log) {
                Some(Planned::Small(..)) => self.uploads.small.push_back(log),
                Some(Planned::Upload(upload)) => {
                    let began = step.now.mono;
                    let max_bytes = upload.max_bytes;
                    if !self.has_room_for(metadata, max_bytes) {
                        return self.uploads.has_backlog = true;
                    }

                    let job =
                        UploadJob { uploads: vec![upload], is_shared: false, max_bytes, began };
                    self.order_upload(step, claim, job, RemoteWork::Upload(upload));
                }
                Some(Planned::FindIntact(upload)) => {
                    let work = RemoteWork::FindIntact(log, upload.id.base..upload.below);

                    self.dequeue(log, true);
                    self.order(step, claim, Job::FindIntact(upload), work);
                }
                None => self.dequeue(log, false),
            }
            self.uploads.queue.pop_front();
        }

        self.begin_shared(metadata, replicas, step, claim);
    }

    /// Handles the results of an object's uploads. Those beyond its size have none.
    pub(crate) fn upload_ended(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CopiedLogs,
        step: &mut StepContext,
        job: &UploadJob,
        results: RemoteResult<Vec<RemoteResult<Uploaded>>>,
    ) {
        let has_failed = |it: &Vec<RemoteResult<Uploaded>>| it.iter().any(Result::is_err);
        self.counts.copies += 1;
        self.counts.copy_errors += u64::from(results.as_ref().ok().is_none_or(has_failed));

        match &results {
            Ok(results) => self.store_works(metadata, step, job, results),
            Err(error) => self.store_fails(step, error),
        }

        let mut results = results.into_iter().flatten();
        for upload in &job.uploads {
            let log = upload.log;
            let Some(led) = self.led.get_mut(&log) else {
                results.next();
                continue;
            };
            led.is_uploading = false;

            match results.next() {
                Some(Ok(uploaded)) => {
                    self.problems.set_unreadable(step, metadata, log, None);
                    self.propose(metadata, upload, RemoteChange::adding(uploaded));
                }
                // The next scan tries again. If the cause is damage, the scrubber finds it too, and
                // has it repaired.
                Some(Err(error)) => {
                    // The records may have been deleted since the upload was ordered.
                    let remote = metadata.image().remote().log(log);
                    let is_wanted = remote.is_some_and(|remote| remote.start <= upload.id.base)
                        && replicas.get(log).is_some_and(|it| it.log.start() <= upload.id.base);

                    led.unreadable_at = Some(upload.id.base);
                    replicas.scrub_now(step.now.mono, log, upload.id.base..upload.below);
                    self.problems.set_unreadable(step, metadata, log, is_wanted.then_some(&error));
                }
                None => self.touch(log),
            }
        }
    }

    /// Lets the uploads of a partition go on at the first intact offset after some damage.
    pub(crate) fn intact_found(
        &mut self,
        metadata: &Metadata,
        upload: &Upload,
        to: Option<Offset>,
    ) {
        let Some(led) = self.led.get_mut(&upload.log) else { return };
        led.is_uploading = false;
        led.unreadable_at = None;

        if let Some(to) = to.filter(|to| *to > upload.id.base) {
            self.propose(metadata, upload, RemoteChange::Skip { to, is_forgotten: false });
        }
    }

    fn begin_shared(
        &mut self,
        metadata: &Metadata,
        replicas: &Replicas,
        step: &mut StepContext,
        claim: Claim,
    ) {
        let object_bytes = metadata.config().remote.object_bytes;
        let is_shared = |job: &Job| matches!(job, Job::Upload(job) if job.is_shared);
        if self.uploads.small.is_empty()
            || self.scan.cursor.is_some()
            || self.jobs.values().any(is_shared)
            || !self.has_room_for(metadata, 0)
        {
            return;
        }

        let mut uploads = Vec::new();
        let mut bytes = 0;
        while uploads.len() < MOST_PARTS
            && bytes < object_bytes / 2
            && let Some(log) = self.uploads.small.pop_front()
        {
            match self.plan(metadata, replicas, step.now.wall, log) {
                Some(Planned::Small(upload, expected)) => {
                    uploads.push(upload);
                    bytes += expected;
                }
                Some(_) => self.uploads.queue.push_back(log),
                None => self.dequeue(log, false),
            }
        }

        uploads.sort_by_key(|upload| upload.log);
        uploads.dedup_by_key(|upload| upload.log);
        if !uploads.is_empty() {
            let max_bytes = room_for(bytes, object_bytes / 2);
            let work = RemoteWork::UploadShared { uploads: uploads.clone(), max_bytes };
            let job = UploadJob { uploads, is_shared: true, max_bytes, began: step.now.mono };

            self.order_upload(step, claim, job, work);
        }
    }

    fn order_upload(
        &mut self,
        step: &mut StepContext,
        claim: Claim,
        job: UploadJob,
        work: RemoteWork,
    ) {
        job.uploads.iter().for_each(|upload| self.dequeue(upload.log, true));
        self.uploads.attempt = self.uploads.attempt.map(|last| last.wrapping_add(1));
        self.order(step, claim, Job::Upload(job), work);
    }

    fn dequeue(&mut self, log: LogId, begins_work: bool) {
        if let Some(led) = self.led.get_mut(&log) {
            led.is_queued = false;
            led.is_uploading |= begins_work;
        }
    }

    fn propose(&mut self, metadata: &Metadata, upload: &Upload, change: RemoteChange) {
        let SegmentId { epoch, seen, .. } = upload.id;
        let proposal = RemoteProposal { log: upload.log, epoch, seen, change };
        self.proposals.add(metadata, proposal);

        // Unchanged metadata would refuse the next upload too, so that waits for the next scan.
        if metadata.image().accepts(&proposal) || metadata.position().0 > seen {
            self.touch(upload.log);
        }
    }

    fn store_works(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        job: &UploadJob,
        results: &[RemoteResult<Uploaded>],
    ) {
        let bytes: u64 = results.iter().flatten().map(|it| u64::from(it.segment.bytes)).sum();
        self.counts.copy_bytes += bytes;
        self.uploads.failures = 0;
        self.problems.succeeded(step, Work::Uploads);

        let owed_ms = (bytes * 1000 / metadata.config().remote.copy_bytes_per_second) as i64;
        if owed_ms > 0 {
            let from = self.uploads.paused_until.map_or(job.began, |until| until.max(job.began));
            self.uploads.paused_until = Some(from.after_ms(owed_ms));
        }
    }

    fn store_fails(&mut self, step: &mut StepContext, error: &RemoteError) {
        let pause_ms = FIRST_PAUSE_MS << self.uploads.failures.min(MAX_DOUBLINGS);

        self.uploads.failures = self.uploads.failures.saturating_add(1);
        self.uploads.paused_until = Some(step.now.mono.after_ms(pause_ms));
        self.problems.failed(step, Work::Uploads, error);
    }

    /// Returns the next work for a partition: a repair, or an upload of new records.
    fn plan(
        &self,
        metadata: &Metadata,
        replicas: &Replicas,
        now: Timestamp,
        log: LogId,
    ) -> Option<Planned> {
        let is_idle = !self.proposals.others.contains_key(&log);
        let led = self.led.get(&log).filter(|led| is_idle && !led.is_uploading)?;
        let replica =
            replicas.usable(metadata, log).ok().filter(|it| led.epoch == Some(it.epoch))?;
        let source = Source::of(metadata, replicas, &replica.log)?;
        if source.remote.is_lacking_in(source.local)
            || led.is_compacted_ahead
            || source.is_unknown_to_store()
        {
            return None;
        }

        // A repair that fails must not hold up the new records.
        let repair = repairs::next_range(&source, led);
        let first = repair.clone().filter(|range| led.unreadable_at != Some(range.start));
        let range = first.or_else(|| source.next_range(led.copy_to, now)).or(repair)?;

        let expected = source.expected_bytes(&range);
        let is_small = expected < source.store.small_bytes();
        let most =
            if is_small { 2 * source.store.small_bytes() } else { source.store.object_bytes };
        let id = SegmentId {
            base: range.start,
            generation: source.catalog.owner?.generation,
            seen: metadata.position().0,
            epoch: replica.epoch,
            attempt: self.uploads.attempt? & !OF_SWEEP,
        };
        let upload = Upload {
            log,
            id,
            below: range.end,
            max_bytes: room_for(expected, most),
            may_end_in_gap: source.config.compacts || source.remote.rewritten_to.is_some(),
            now,
        };

        let is_at_damage = led.unreadable_at == Some(id.base) && id.base == source.remote.end;
        Some(match () {
            () if is_at_damage && source.is_beyond_repair => Planned::FindIntact(upload),
            () if is_small => Planned::Small(upload, expected),
            () => Planned::Upload(upload),
        })
    }

    /// While the store fails, one upload at a time finds out whether it works again.
    fn has_room_for(&self, metadata: &Metadata, bytes: usize) -> bool {
        let config = &metadata.config().remote;
        let most = if self.uploads.failures > 0 { 1 } else { config.uploads_at_once };
        let sizes = || {
            self.jobs.values().filter_map(|job| match job {
                Job::Upload(job) => Some(job.max_bytes),
                _ => None,
            })
        };

        sizes().count() < most
            && sizes().sum::<usize>() + bytes <= OBJECTS_IN_MEMORY * config.object_bytes
    }
}

/// Returns the most bytes for an upload of about this size. Small ones leave the memory to others.
fn room_for(expected_bytes: usize, most: usize) -> usize {
    expected_bytes.saturating_mul(2).max(LEAST_ROOM_BYTES).min(most)
}
