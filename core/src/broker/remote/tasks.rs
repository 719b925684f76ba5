//! When the work in the remote storage runs: at the end of a step, and on its timers.

use std::ops::Bound;

use crate::broker::metadata::state::Metadata;
use crate::broker::parts::Parts;
use crate::broker::remote::state::{Job, Remote};
use crate::broker::remote::{leader, proposals, purpose};
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::cluster::remote::remote_log::RemoteRecord;
use crate::ids::LogId;
use crate::time::Instant;

impl Remote {
    /// Starts the timers if this broker has a store, or the cluster has used one.
    pub(crate) fn begin(&mut self, metadata: &Metadata, now: Instant) {
        if metadata.config().remote.has_store || metadata.image().remote().owner.is_some() {
            self.scan.next.get_or_insert(now);
        }
    }

    /// Handles a committed record.
    pub(crate) fn applied(&mut self, metadata: &Metadata, now: Instant, record: &RemoteRecord) {
        self.begin(metadata, now);
        self.has_work = true;

        if let RemoteRecord::Changed { log, .. } = record
            && self.led.contains_key(log)
        {
            self.touch(*log);
        }
    }

    /// Returns when the next work is due.
    pub(crate) fn next_due(&self, metadata: &Metadata) -> Option<Instant> {
        let scan = self.scan.next?;
        let resumes = self.uploads.paused_until;

        [Some(scan), self.proposals.retry_at, resumes, self.next_upkeep(metadata)]
            .into_iter()
            .flatten()
            .min()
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

    let Parts { metadata, logs, remote, .. } = parts;
    remote.begin_uploads(metadata, logs, step);
    remote.keep_up(metadata, step);

    let lacks_owner = metadata.config().remote.has_store
        && metadata.has_feature(FeatureLevel::REMOTE_STORAGE)
        && metadata.image().remote().owner.is_none()
        && remote.proposals.retry_at.is_none();
    proposals::send(parts, step, lacks_owner);
}

/// Handles the timers that are due.
pub(crate) fn wake(parts: &mut Parts, step: &mut StepContext) {
    let now = step.now.mono;
    if !parts.logs.is_ready() || parts.remote.next_due(&parts.metadata).is_none_or(|at| at > now) {
        return;
    }

    let remote = &mut parts.remote;
    remote.has_work = true;
    remote.uploads.paused_until.take_if(|until| *until <= now);

    if remote.proposals.retry_at.take_if(|at| *at <= now).is_some() {
        remote.touched.extend(remote.proposals.repeat());
    }
    if remote.scan.next.is_some_and(|at| at <= now) {
        scan(parts, now);
    }
}

/// Looks at the next partitions on this broker.
fn scan(parts: &mut Parts, now: Instant) {
    let Parts { metadata, logs, remote, .. } = parts;

    let config = &metadata.config().remote;
    if remote.scan.cursor.is_none() {
        let period_ms = config.copy_period_ms().filter(|_| remote.scan.copy_at <= now);
        remote.scan.copies_all = period_ms.is_some();
        remote.scan.copy_at = period_ms.map_or(remote.scan.copy_at, |ms| now.after_ms(ms));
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
        if remote.scan.copies_all && purpose::wanted(metadata, *log).is_some() {
            remote.led.entry(*log).or_default().copy_to = replica.log.high_watermark();
        }
    }

    if remote.scan.cursor.is_some() {
        return remote.scan.next = Some(now.after_ms(1));
    }

    let period_ms = config.task_interval_ms.min(metadata.config().retention_check_interval_ms);
    let copy_at = config.upload_interval_ms.map(|_| remote.scan.copy_at);
    remote.scan.next = copy_at.into_iter().chain([now.after_ms(period_ms)]).min();
    review_problems(parts, now);
}

/// Forgets the partitions that have left this broker, and the problems that are over.
fn review_problems(parts: &mut Parts, now: Instant) {
    let Parts { metadata, logs, remote, .. } = parts;

    remote.led.retain(|log, _| {
        metadata.image().partition(*log).is_some_and(|state| state.leader == Some(metadata.me()))
    });

    let is_uploading = remote.uploads.paused_until.is_some()
        || remote.jobs.values().any(|job| matches!(job, Job::Upload(..) | Job::Survey(..)));
    let is_led = |log| logs.usable(metadata, log).is_ok();
    remote.problems.forget_past(metadata, now, is_led, is_uploading);
    remote.forget_upkeep_of_others(metadata);

    let is_tiered = |log: &LogId| metadata.image().remote().tier(*log).is_some();
    remote.problems.lacks_store =
        !metadata.config().remote.has_store && remote.led.keys().any(is_tiered);
}
