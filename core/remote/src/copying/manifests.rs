//! Manifests and take-overs.
//!
//! ```text
//! look at the store ──► announce ──► store the metadata ──► report it as stored
//!         └─ it has a manifest that was never announced ──► the cluster only reads
//! ```
//!
//! The keeper does this. If it stores none for a while, any broker tries, and the one that succeeds is
//! the next keeper. Each broker also looks once before it uploads anything.
//!
//! An idle keeper stores manifests too. They are the owner's sign of life, which a take-over waits for,
//! and they tell a clone that it is one.

use quipu_base::config::remote::{DELETE_DELAY, UPLOAD_INTERVAL, late_after_ms};
use quipu_base::text::duration;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::remote::catalog::RemoteRecord;
use quipu_metadata::cluster::remote::remote_log::RemoteChange;
use quipu_metadata::cluster::remote::store_state::{StoreChange, Stored};
use quipu_protocol::ids::Offset;
use quipu_protocol::time::{Instant, Now, Timestamp};
use quipu_step::step_context::StepContext;
use quipu_storage::remote::keys::{ManifestId, Stamp};
use quipu_storage::remote::manifest::ManifestHead;
use quipu_storage::remote::orders::RemoteWork;
use quipu_storage::remote::owner::{Claim, TakeOver};
use quipu_storage::remote::sign_of_life::{Attempt, OwnerWatch};
use quipu_storage::remote::store::RemoteError;

use crate::copying::claim;
use crate::copying::problems::Work;
use crate::{Job, Manifests, Remote, Stage};

/// The longest time between two attempts if the metadata has an urgent change, and after a failure, in
/// milliseconds.
const URGENT_MS: i64 = 1_000;
const RETRY_MS: i64 = 5_000;
/// The other brokers wait for the keeper for so many periods, and so many milliseconds more.
const PATIENCE_PERIODS: i64 = 3;
const PATIENCE_MS: i64 = 5_000;
/// A sign of life lasts for so many renewals, and so many milliseconds more.
const LIFETIME_RENEWALS: i64 = 2;
const LIFETIME_MS: i64 = 5_000;
/// A broker that may be a clone leaves its original the time of so many renewals to store a manifest.
const CLONE_RENEWALS: i64 = 2;

impl Manifests {
    /// Notes a committed record, after which the metadata ends at `end`.
    pub(crate) fn note(&mut self, record: &MetadataRecord, end: Offset) {
        let is_urgent = match record {
            MetadataRecord::LeaseGranted { .. } => return,
            MetadataRecord::RemoteStore { change, .. } => match **change {
                StoreChange::Announce { .. } => return,
                StoreChange::Stored(_) => {
                    self.may_be_clone = false;
                    return self.due_since = None;
                }
                _ => false,
            },
            MetadataRecord::Remote(RemoteRecord::Changed { change, .. }) => {
                matches!(change, RemoteChange::Begin { .. } | RemoteChange::Skip { .. })
            }
            MetadataRecord::TopicDeleted { .. }
            | MetadataRecord::ConfigSet { .. }
            | MetadataRecord::SettingsReported(..) => true,
            _ => false,
        };

        self.changed_to = end;
        if is_urgent {
            self.urgent_to = end;
        }
    }

    /// Returns whether this run has looked at the store, and has found that the cluster may write.
    pub(crate) fn allow_writing(&self, metadata: &Metadata) -> bool {
        let image = metadata.image();
        let is_ahead = |id| image.accepts_for_store(metadata.position().0, &StoreChange::Ahead(id));
        let is_clear =
            self.has_looked(metadata) && !self.looked.and_then(|it| it.1).is_some_and(is_ahead);

        image.remote().store.read_only.is_none() && is_clear
    }

    pub(crate) fn has_looked(&self, metadata: &Metadata) -> bool {
        self.looked.map(|(generation, _)| generation)
            == metadata.image().remote().owner.map(|owner| owner.generation)
    }

    /// Returns the earliest time for the next attempt. A pause after a slow one leaves room for sweeps.
    fn next_attempt(&self, metadata: &Metadata, is_urgent: bool) -> Instant {
        let Some(last) = &self.attempt else { return Instant::default() };
        let config = &metadata.config().remote;
        let period_ms = config.period_ms().min(config.renewal_ms());
        let period_ms = match () {
            () if self.has_failed => period_ms.min(RETRY_MS),
            () if is_urgent => period_ms.min(URGENT_MS),
            () => period_ms,
        };

        last.start.after_ms(period_ms).max(last.end + last.end.since(last.start) / 2)
    }

    /// Returns when the keeper stores a manifest although nothing has changed.
    fn next_renewal(&self, metadata: &Metadata) -> Instant {
        let renewal_ms = metadata.config().remote.renewal_ms();
        let due = self.attempt.as_ref().map(|last| last.start.after_ms(renewal_ms));

        due.unwrap_or_default().max(self.next_attempt(metadata, false))
    }

    /// Returns the signs of life that the take-over with this token has seen.
    fn watch(&mut self, token: u64) -> &mut OwnerWatch {
        if self.watch.0 != token {
            self.watch = (token, OwnerWatch::default());
        }
        &mut self.watch.1
    }

    /// Logs once that a broker which may be a clone waits before its first look.
    fn log_wait(&mut self, metadata: &Metadata, step: &mut StepContext) {
        if self.may_be_clone && !std::mem::replace(&mut self.has_logged_wait, true) {
            step.info(format!(
                "after a crash, this broker writes nothing to the remote storage for up to {}: it \
                 could be a snapshot of a broker that still runs",
                duration(CLONE_RENEWALS * metadata.config().remote.renewal_ms())
            ));
        }
    }

    fn end_attempt(&mut self, now: Instant) {
        self.stage = Stage::Idle;
        self.attempt = self.attempt.take().map(|attempt| attempt.start..now);
    }
}

impl Remote {
    /// Takes the next step that the metadata allows.
    pub(crate) fn continue_manifest(&mut self, metadata: &Metadata, step: &mut StepContext) {
        if self.proposals.has_step_of_manifest() {
            return;
        }

        match self.manifests.stage {
            Stage::Idle | Stage::Working => {}
            Stage::Reporting => self.manifests.end_attempt(step.now.mono),
            Stage::Announcing { after, fences } => {
                let announced = metadata.image().remote().store.announced;
                let own =
                    announced.filter(|it| it.by == Some(metadata.me()) && Some(it.number) != after);

                match own.filter(|_| self.manifests.allow_writing(metadata)) {
                    Some(own) => self.put_manifest(metadata, step, own.number, fences),
                    None => self.manifests.end_attempt(step.now.mono),
                }
            }
        }
    }

    /// Begins a manifest, a take-over or the first look, if one is due. Otherwise returns when it is.
    pub(crate) fn begin_manifest(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        claim: Claim,
    ) -> Option<Instant> {
        if self.manifests.stage != Stage::Idle {
            return None;
        }

        let now = step.now.mono;
        let store = &metadata.image().remote().store;
        let turn = self.turn(metadata, step.now);
        let needs_look = store.read_only.is_none()
            && store.stored.is_some()
            && !self.manifests.has_looked(metadata);
        let look = needs_look.then(|| self.manifests.next_attempt(metadata, true));
        if needs_look {
            self.manifests.log_wait(metadata, step);
        }

        let mut due = turn.into_iter().chain(look).min()?;
        if needs_look && self.manifests.may_be_clone {
            let wait_ms = CLONE_RENEWALS * metadata.config().remote.renewal_ms();
            due = due.max(self.began.after_ms(wait_ms));
        }
        if now < due {
            return Some(due);
        }

        let (job, work) = match store.ordered_take_over() {
            Some(token) => {
                let watched = self.manifests.watch(token).watched(now);
                (Job::TakeOver(token), RemoteWork::TakeOver(token, watched))
            }
            None => {
                let is_for_manifest = turn.is_some_and(|at| at <= now);
                (
                    Job::Look { generation: claim.owner.generation, is_for_manifest },
                    RemoteWork::Look,
                )
            }
        };

        self.manifests.stage = Stage::Working;
        self.manifests.attempt = Some(now..now);
        self.order(step, claim, job, work);
        None
    }

    /// Handles a look that has found this newest manifest.
    pub(crate) fn looked(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        generation: u32,
        is_for_manifest: bool,
        newest: Option<ManifestId>,
    ) {
        self.manifests.looked = Some((generation, newest));
        self.problems.succeeded(step, Work::Looks);

        // Only the controller can tell whether this broker merely lags.
        if let Some(id) = newest {
            self.proposals.add_for_store(metadata, StoreChange::Ahead(id));
        }

        let catalog = metadata.image().remote();
        if !is_for_manifest || !self.manifests.allow_writing(metadata) {
            self.manifests.has_failed = false;
            self.manifests.end_attempt(step.now.mono);
        } else {
            let after = catalog.store.announced.map(|announced| announced.number);
            let fences = !self.sweeps.is_running && !self.proposals.has_replacements();
            let announcement =
                StoreChange::Announce { by: metadata.me(), generation, after, fences };

            self.sweeps.is_fenced = false;
            self.manifests.stage = Stage::Announcing { after, fences };
            self.proposals.add_for_store(metadata, announcement);
        }
    }

    /// Handles an attempt to take the store over. An owner that is alive keeps it, and the order is
    /// withdrawn: it must not take effect at some later outage of that owner.
    pub(crate) fn take_over_tried(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        token: u64,
        attempt: Attempt,
    ) {
        let sign = match attempt {
            Attempt::TookOver(owner) => {
                let generation = owner.generation;
                return self.report(metadata, step, StoreChange::TookOver { token, generation });
            }
            Attempt::Saw(sign) => sign,
        };

        let watch = self.manifests.watch(token);
        watch.note(sign, step.now.mono);

        if watch.has_seen_life() {
            step.warn("the remote storage is not taken over, because its owner is running");
            let withdrawn = TakeOver { token, is_ordered: false };
            return self.report(metadata, step, StoreChange::TakeOver(withdrawn));
        }

        self.manifests.has_failed = false;
        self.manifests.end_attempt(step.now.mono);
        self.problems.succeeded(step, Work::TakeOver);
    }

    /// Handles a manifest or a take-over that has ended.
    pub(crate) fn report(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        result: StoreChange,
    ) {
        self.manifests.stage = Stage::Reporting;
        self.manifests.has_failed = false;
        self.problems.succeeded(step, Work::Manifests);
        self.problems.succeeded(step, Work::TakeOver);

        self.proposals.add_for_store(metadata, result);
    }

    /// Handles a look, a manifest or a take-over that has failed.
    pub(crate) fn manifest_failed(
        &mut self,
        step: &mut StepContext,
        work: Work,
        error: &RemoteError,
    ) {
        self.manifests.has_failed = true;
        self.manifests.end_attempt(step.now.mono);
        self.problems.failed(step, work, error);
    }

    /// Returns when this broker is to store a manifest or to take the store over, if anybody is.
    fn turn(&mut self, metadata: &Metadata, now: Now) -> Option<Instant> {
        let catalog = metadata.image().remote();
        let config = &metadata.config().remote;
        let is_keeper = claim::is_keeper(metadata);
        let stored_to = catalog.stored_position();

        let is_due = match catalog.store.read_only {
            Some(_) => catalog.store.ordered_take_over().is_some(),
            None => {
                stored_to < Some(self.manifests.changed_to)
                    || is_keeper && (!self.sweeps.is_fenced || hides_lateness(metadata, now.wall))
            }
        };
        if !is_due {
            self.manifests.due_since = None;

            let renews = is_keeper && catalog.store.read_only.is_none();
            return renews.then(|| self.manifests.next_renewal(metadata));
        }

        let is_first = stored_to.is_none() || catalog.store.read_only.is_some();
        let is_urgent = is_first || stored_to < Some(self.manifests.urgent_to);
        let own = self.manifests.next_attempt(metadata, is_urgent);

        let periods = if is_first { 0 } else { PATIENCE_PERIODS };
        let patience_ms = config.period_ms().saturating_mul(periods).saturating_add(PATIENCE_MS);
        let due_since = *self.manifests.due_since.get_or_insert(now.mono);
        Some(if is_keeper { own } else { own.max(due_since.after_ms(patience_ms)) })
    }

    fn put_manifest(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        number: Offset,
        fences: bool,
    ) {
        let Some((claim, url)) = claim::of(metadata).zip(claim::own_url(metadata)) else {
            return self.manifests.end_attempt(step.now.mono);
        };

        let image = metadata.image();
        let interval_ms = metadata.config().remote.upload_interval_ms.unwrap_or(0);
        let head = ManifestHead { written_at: step.now.wall, interval_ms };
        let stamp = Stamp {
            at: head.written_at,
            deletions: image.remote().times_given_up(),
            changes: image.remote().store.rule_changes,
        };
        let id = ManifestId { generation: claim.owner.generation, number, stamp: Some(stamp) };

        let restore_point = image.restore_point(head);
        if restore_point.is_none() && image.remote().store.restore_point().is_some() {
            step.warn(format!(
                "{UPLOAD_INTERVAL} has switched the copies for a restore off, so they are deleted \
                 after {DELETE_DELAY}"
            ));
        }

        let stored = Stored { id, by: metadata.me(), url: url.to_owned(), restore_point };
        let manifest =
            head.seal(Some(lifetime_ms(metadata)), |start| image.encode_for_manifest(start));

        self.manifests.stage = Stage::Working;
        self.order(
            step,
            claim,
            Job::Manifest { stored, fences },
            RemoteWork::PutManifest(id, manifest),
        );
    }
}

/// Returns the time within which this cluster stores its next manifest, even if its keeper fails.
fn lifetime_ms(metadata: &Metadata) -> i64 {
    let config = metadata.config();
    let failover_ms = if metadata.is_alone() { 0 } else { config.cluster.session_ms };

    LIFETIME_RENEWALS * config.remote.renewal_ms() + LIFETIME_MS + failover_ms
}

/// Returns whether the copies are late, and a restore could not tell that from the newest manifest.
fn hides_lateness(metadata: &Metadata, now: Timestamp) -> bool {
    let stored = metadata.image().remote().store.stored.as_ref();
    let times = stored.and_then(|it| it.restore_point.zip(it.id.stamp));

    times.zip(metadata.config().remote.upload_interval_ms).is_some_and(|((point, stamp), ms)| {
        (stamp.at.0..now.0).contains(&point.0.saturating_add(late_after_ms(ms)))
    })
}
