//! When the work in the remote storage runs: at the end of a step, and on its timers.

use std::ops::Bound;

use quipu_metadata::Metadata;
use quipu_metadata::cache::delta::MetadataDelta;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::remote::catalog::RemoteRecord;
use quipu_metadata::cluster::remote::store_state::StoreChange;
use quipu_protocol::time::{Instant, Now};
use quipu_replicas::{CopiedLogs, Replicas, purpose};
use quipu_step::peer::message::ToController;
use quipu_step::step_context::StepContext;

use crate::copying::{claim, leader, proposals};
use crate::{Job, Remote};

impl Remote {
    /// Starts the timers if the cluster has a store or has used one, and looks at everything anew.
    fn begin(&mut self, metadata: &Metadata, now: Instant) {
        if !metadata.config().remote.cluster_has_store && metadata.image().remote().owner.is_none()
        {
            return;
        }

        if self.scan.next.replace(now).is_none() {
            self.began = now;
        }
        self.manifests.changed_to = metadata.position().0;
    }

    /// Follows a change of the committed metadata.
    pub fn apply(
        &mut self,
        metadata: &Metadata,
        replicas: &Replicas,
        now: Instant,
        delta: &MetadataDelta,
    ) {
        match &delta.records {
            Some(records) => records.iter().for_each(|record| self.applied(metadata, now, record)),
            None => self.begin(metadata, now),
        }

        if self.is_in_use() {
            for log in delta.configured_topics.iter().flat_map(|topic| replicas.logs_of(*topic)) {
                self.touch(log);
            }
        }
    }

    /// Returns whether the step has caused work for [`Remote::settle`].
    #[inline]
    pub fn has_work(&self) -> bool {
        self.has_work
    }

    /// Takes the next message for the active controller, which may be this broker.
    #[inline]
    pub fn next_proposal(&mut self) -> Option<ToController> {
        self.to_controller.pop_front()
    }

    /// Handles a committed record.
    fn applied(&mut self, metadata: &Metadata, now: Instant, record: &MetadataRecord) {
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
                StoreChange::Stored(_) => {
                    self.touched.append(&mut self.uploads.unknown);

                    // Otherwise this broker looks again, until that succeeds.
                    if self.manifests.has_looked(metadata) {
                        self.problems.forget_manifests();
                    }
                }
                StoreChange::GiveUp | StoreChange::TookOver { .. } => self.sweeps.list_at = now,
                _ => {}
            },
            _ => {}
        }
    }

    /// Returns when the next work is due.
    pub fn next_deadline(&self) -> Option<Instant> {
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

    /// Does the work that the step has caused.
    pub fn settle(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CopiedLogs,
        step: &mut StepContext,
    ) {
        self.has_work = false;
        if !metadata.is_ready() {
            return;
        }

        while let Some(log) = self.touched.pop_first() {
            leader::visit(metadata, replicas, self, step, log);
        }

        self.proposals.settle_upkeep(metadata);
        self.continue_manifest(metadata, step);
        self.upkeep_at = None;

        if !metadata.config().cluster.is_controller_only {
            self.report_standing(metadata);
        }
        if !claim::is_keeper(metadata) {
            self.sweeps.is_fenced = false;
            self.problems.forget_upkeep();
        }

        if let Some(claim) = claim::of(metadata) {
            let sweep_at = self.begin_sweep(metadata, step, claim);
            let manifest_at = self.begin_manifest(metadata, step, claim);
            self.upkeep_at = sweep_at.into_iter().chain(manifest_at).min();

            if self.manifests.allow_writing(metadata) {
                self.begin_uploads(metadata, replicas, step, claim);
            }
            if self.scan.cursor.is_none() {
                self.begin_checks(metadata, step, claim);
            }
        }

        let claim = claim::of(metadata).filter(|_| self.manifests.allow_writing(metadata));
        let deleted_at = self.deleted.settle(metadata, replicas, step, claim);
        self.upkeep_at = self.upkeep_at.into_iter().chain(deleted_at).min();

        let lacks_owner = metadata.config().remote.has_store
            && metadata.image().remote().owner.is_none()
            && self.proposals.retry_at.is_none();
        proposals::send(metadata, self, step, lacks_owner);
    }

    /// Handles the timers that are due.
    pub fn wake(&mut self, metadata: &Metadata, replicas: &Replicas, step: &mut StepContext) {
        let now = step.now.mono;
        if !metadata.is_ready() || self.next_deadline().is_none_or(|at| at > now) {
            return;
        }

        self.has_work = true;
        self.uploads.paused_until.take_if(|until| *until <= now);

        if self.proposals.retry_at.take_if(|at| *at <= now).is_some() {
            self.touched.extend(self.proposals.repeat());
        }
        if self.scan.next.is_some_and(|at| at <= now) {
            scan(metadata, replicas, self, step.now);
        }
    }
}

/// Looks at the next partitions on this broker.
fn scan(metadata: &Metadata, replicas: &Replicas, remote: &mut Remote, now: Now) {
    let config = &metadata.config().remote;
    if remote.scan.cursor.is_none() {
        let period_ms = config.copy_period_ms().filter(|_| remote.scan.copy_at <= now.mono);

        remote.scan.copies_all = period_ms.is_some();
        remote.scan.copy_at = period_ms.map_or(remote.scan.copy_at, |ms| now.mono.after_ms(ms));
        remote.progress.scan_begins(now.wall);
    }

    let after = remote.scan.cursor.take().map_or(Bound::Unbounded, Bound::Excluded);
    let at_once = metadata.bounds().logs_per_wake;
    for (count, replica) in (1..=at_once).zip(replicas.range(after)) {
        let log = replica.log.id();
        remote.scan.cursor = Some(log).filter(|_| count == at_once);

        remote.touched.insert(log);
        if remote.scan.copies_all && purpose::is_copied(metadata, log) {
            let end = replica.log.high_watermark();

            remote.led.entry(log).or_default().copy_to = end;
            remote.progress.scanned(log, end);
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
    review_problems(metadata, replicas, remote, now.mono);
}

/// Forgets the partitions that have left this broker, and the problems that are over.
fn review_problems(metadata: &Metadata, replicas: &Replicas, remote: &mut Remote, now: Instant) {
    for (log, _) in remote.led.extract_if(.., |log, _| !metadata.is_leader_of(*log)) {
        remote.progress.forget(log);
        remote.uploads.unknown.remove(&log);
    }

    let is_uploading = remote.uploads.paused_until.is_some()
        || remote.jobs.values().any(|job| matches!(job, Job::Upload(_)));
    let is_led = |log| replicas.usable(metadata, log).is_ok();
    remote.problems.forget_past(metadata, now, is_led, is_uploading);
    remote.problems.lacks_store = !metadata.config().remote.has_store && !remote.led.is_empty();
}
