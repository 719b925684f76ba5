//! When the work in the remote storage runs: at the end of a step, and on its timers.

use std::ops::Bound;

use crate::broker::metadata::state::Metadata;
use crate::broker::parts::Parts;
use crate::broker::remote::claim::{self, has_store_state};
use crate::broker::remote::state::{Job, Remote};
use crate::broker::remote::{leader, proposals, purpose};
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::records::MetadataRecord;
use crate::cluster::remote::catalog::RemoteRecord;
use crate::cluster::remote::store_state::StoreChange;
use crate::ids::LogId;
use crate::time::{Instant, Now};

impl Remote {
    /// Starts the timers if the cluster has a store or has used one, and looks at everything anew.
    pub(crate) fn begin(&mut self, metadata: &Metadata, now: Instant) {
        if !metadata.config().remote.cluster_has_store && metadata.image().remote().owner.is_none()
        {
            return;
        }

        if self.scan.next.replace(now).is_none() {
            self.began = now;
        }
        self.manifests.changed_to = metadata.position().0;
    }

    /// Handles a committed record.
    pub(crate) fn applied(&mut self, metadata: &Metadata, now: Instant, record: &MetadataRecord) {
        if !self.is_in_use() || matches!(record, MetadataRecord::SettingsReported(..)) {
            self.begin(metadata, now);
        }
        if !self.is_in_use() {
            return;
        }

        self.has_work = true;
        self.manifests.note(record, metadata.position().0);

        match record {
            MetadataRecord::Remote(RemoteRecord::Changed { log, .. })
                if self.led.contains_key(log) =>
            {
                self.touch(*log)
            }
            MetadataRecord::RemoteStore { change, .. } => match **change {
                StoreChange::Stored(_) => self.touched.append(&mut self.uploads.unknown),
                StoreChange::GiveUp | StoreChange::TookOver { .. } => self.sweeps.list_at = now,
                _ => {}
            },
            _ => {}
        }
    }

    /// Returns when the next work is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        let scan = self.scan.next?;
        let others = [self.proposals.retry_at, self.uploads.paused_until, self.upkeep_at];

        Some(others.into_iter().flatten().fold(scan, Instant::min))
    }

    /// Tells the controller how far the copies have come, and that this cluster is no copy.
    fn report_standing(&mut self, metadata: &Metadata) {
        let has_copies = metadata.config().remote.upload_interval_ms.is_some();
        let read_only = metadata.image().remote().store.read_only;

        if let Some(until) = self.progress.until().filter(|_| has_copies && read_only.is_none()) {
            self.proposals.add_for_store(metadata, StoreChange::CopiedUntil(metadata.me(), until));
        }

        // A directory that had that record at its start may be part of the copy.
        if let Some((read_only, until)) = read_only.zip(self.original_until)
            && read_only.since >= until
        {
            self.proposals.add_for_store(metadata, StoreChange::Original(read_only.since));
        }
    }
}

/// Does the work that the step has caused.
pub(crate) fn settle(parts: &mut Parts, step: &mut StepContext) {
    parts.remote.has_work = false;
    if !parts.logs.is_ready() {
        return;
    }

    while let Some(log) = parts.remote.touched.pop_first() {
        leader::visit(parts, step, log);
    }

    let Parts { metadata, lifecycle, logs, remote, .. } = parts;
    remote.proposals.settle_upkeep(metadata);
    remote.continue_manifest(metadata, step);
    remote.upkeep_at = None;

    if has_store_state(metadata) && !metadata.config().cluster.is_controller_only {
        remote.report_standing(metadata);
    }
    if !claim::is_keeper(metadata) {
        remote.sweeps.is_fenced = false;
        remote.problems.forget_upkeep();
    }

    if let Some(claim) = claim::of(metadata) {
        let trusts_clock = lifecycle.clock_is_trusted(metadata, step.now);
        let sweep_at = remote.begin_sweep(metadata, step, claim, trusts_clock);
        let manifest_at = remote.begin_manifest(metadata, step, claim);
        remote.upkeep_at = sweep_at.into_iter().chain(manifest_at).min();

        if remote.manifests.allow_writing(metadata) {
            remote.begin_uploads(metadata, logs, step, claim);
        }
        if remote.scan.cursor.is_none() {
            remote.begin_checks(metadata, step, claim);
        }
    }

    let lacks_owner = metadata.config().remote.has_store
        && metadata.has_feature(FeatureLevel::REMOTE_STORAGE)
        && metadata.image().remote().owner.is_none()
        && remote.proposals.retry_at.is_none();
    proposals::send(parts, step, lacks_owner);
}

/// Handles the timers that are due.
pub(crate) fn wake(parts: &mut Parts, step: &mut StepContext) {
    let now = step.now.mono;
    if !parts.logs.is_ready() || parts.remote.next_due().is_none_or(|at| at > now) {
        return;
    }

    let remote = &mut parts.remote;
    remote.has_work = true;
    remote.uploads.paused_until.take_if(|until| *until <= now);

    if remote.proposals.retry_at.take_if(|at| *at <= now).is_some() {
        remote.touched.extend(remote.proposals.repeat());
    }
    if remote.scan.next.is_some_and(|at| at <= now) {
        scan(parts, step.now);
    }
}

/// Looks at the next partitions on this broker.
fn scan(parts: &mut Parts, now: Now) {
    let Parts { metadata, logs, remote, .. } = parts;

    let config = &metadata.config().remote;
    if remote.scan.cursor.is_none() {
        let period_ms = config.copy_period_ms().filter(|_| remote.scan.copy_at <= now.mono);

        remote.scan.copies_all = period_ms.is_some();
        remote.scan.copy_at = period_ms.map_or(remote.scan.copy_at, |ms| now.mono.after_ms(ms));
        remote.progress.scan_begins(now.wall);
    }

    let after = remote.scan.cursor.take().map_or(Bound::Unbounded, Bound::Excluded);
    let at_once = metadata.bounds().logs_per_wake;
    for (count, (log, replica)) in
        (1..=at_once).zip(logs.partitions.range((after, Bound::Unbounded)))
    {
        remote.scan.cursor = Some(*log).filter(|_| count == at_once);
        if *log == LogId::METADATA {
            continue;
        }

        remote.touched.insert(*log);
        if remote.scan.copies_all && purpose::is_copied(metadata, *log) {
            let end = replica.log.high_watermark();

            remote.led.entry(*log).or_default().copy_to = end;
            remote.progress.scanned(*log, end);
        }
    }

    if remote.scan.cursor.is_some() {
        return remote.scan.next = Some(now.mono.after_ms(1));
    }
    if remote.scan.copies_all {
        remote.progress.scan_ends();
    }

    let period_ms = config.task_interval_ms.min(metadata.config().retention_check_interval_ms);
    let copy_at = config.upload_interval_ms.map(|_| remote.scan.copy_at);
    remote.scan.next = copy_at.into_iter().chain([now.mono.after_ms(period_ms)]).min();
    review_problems(parts, now.mono);
}

/// Forgets the partitions that have left this broker, and the problems that are over.
fn review_problems(parts: &mut Parts, now: Instant) {
    let Parts { metadata, logs, remote, .. } = parts;

    let has_left = |log: &LogId| {
        metadata.image().partition(*log).is_none_or(|state| state.leader != Some(metadata.me()))
    };
    for (log, _) in remote.led.extract_if(.., |log, _| has_left(log)) {
        remote.progress.forget(log);
        remote.uploads.unknown.remove(&log);
    }

    let is_uploading = remote.uploads.paused_until.is_some()
        || remote.jobs.values().any(|job| matches!(job, Job::Upload(_)));
    let is_led = |log| logs.usable(metadata, log).is_ok();
    remote.problems.forget_past(metadata, now, is_led, is_uploading);
    remote.problems.lacks_store = !metadata.config().remote.has_store && !remote.led.is_empty();
}
