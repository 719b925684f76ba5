//! The work of one broker for the whole cluster: it stores manifests, and deletes garbage.
//!
//! A sweep lists all objects and asks the metadata about each, so it also finds those of failed
//! uploads and deleted topics. With manifests, an object goes only after one that does not name it is
//! stored. Two brokers that both think it is their turn do no harm.

use crate::broker::metadata::state::Metadata;
use crate::broker::remote::state::{Job, Remote};
use crate::broker::step_context::StepContext;
use crate::cluster::remote::changes::Fate;
use crate::ids::LogId;
use crate::storage::remote::keys::{ManifestId, Named, Owner};
use crate::storage::remote::manifest::ManifestHead;
use crate::storage::remote::orders::RemoteWork;
use crate::storage::remote::owner::Claim;
use crate::storage::remote::segment::SegmentName;
use crate::time::Instant;

/// The manifests that stay. The older one is for a restore that cannot read the newest.
const MANIFESTS_KEPT: usize = 2;
/// The most keys that wait to be deleted. The sweep waits for them.
const MOST_GARBAGE: usize = 50_000;
/// Sweeps list so many pages in a task interval, on average.
const PAGES_AN_INTERVAL: i64 = 10;

impl Remote {
    /// Begins the work that is due.
    pub(super) fn keep_up(&mut self, metadata: &Metadata, step: &mut StepContext) {
        let Some(claim) = claim_of_keeper(metadata) else { return self.upkeep.garbage.clear() };
        let now = step.now.mono;

        if self.manifest_due(metadata).is_some_and(|at| at <= now) {
            self.put_manifest(metadata, step, claim);
        }
        if self.sweep_due().is_some_and(|at| at <= now) {
            let after = self.upkeep.listed.as_ref().map(|(key, _)| key.clone());
            let most = metadata.bounds().reports_at_once;
            self.order(step, claim, Job::List, RemoteWork::List { after, most });
        }
        if !self.is_doing(|job| *job == Job::Delete) {
            self.delete_garbage(metadata, step, claim);
        }
    }

    /// Returns when more work is due.
    pub(super) fn next_upkeep(&self, metadata: &Metadata) -> Option<Instant> {
        claim_of_keeper(metadata)?;
        [self.manifest_due(metadata), self.sweep_due()].into_iter().flatten().min()
    }

    /// Notes that a manifest is stored.
    pub(super) fn manifest_stored(&mut self, metadata: &Metadata, id: ManifestId) {
        let upkeep = &mut self.upkeep;
        upkeep.manifests.push_back(id);

        if upkeep.manifests.len() > MANIFESTS_KEPT
            && let Some(old) = upkeep.manifests.pop_front()
            && let Some(owner) = metadata.image().remote().owner
        {
            upkeep.garbage.push_front((old.number, owner.manifest_key(old)));
        }
    }

    /// Handles a page of the sweep, or `None` if it has failed.
    pub(super) fn listed(
        &mut self,
        metadata: &Metadata,
        step: &mut StepContext,
        keys: Option<Vec<String>>,
    ) {
        let now = step.now.mono;
        let interval_ms = metadata.config().remote.task_interval_ms;
        let Some(keys) = keys else { return self.upkeep.sweep_at = now.after_ms(interval_ms) };

        let is_full = keys.len() >= metadata.bounds().reports_at_once;
        let last = keys.last().filter(|_| is_full).cloned();

        keys.into_iter().for_each(|key| self.judge(metadata, key));

        let pages = 1 + self.upkeep.listed.take().map_or(0, |(_, pages)| pages);
        self.upkeep.listed = last.map(|last| (last, pages));

        if self.upkeep.listed.is_none() {
            let intervals = (pages / PAGES_AN_INTERVAL).max(1);
            self.upkeep.sweep_at = now.after_ms(interval_ms.saturating_mul(intervals));
            self.problems.set_strays(step, self.upkeep.strays.end_sweep());
        }
    }

    /// Forgets the failures of this work once another broker does it.
    pub(super) fn forget_upkeep_of_others(&mut self, metadata: &Metadata) {
        if claim_of_keeper(metadata).is_none() {
            self.problems.forget_upkeep();
        }
    }

    /// Decides what becomes of a listed object. Keys that the cluster would not write are left alone.
    fn judge(&mut self, metadata: &Metadata, key: String) {
        let Some(owner) = metadata.image().remote().owner else { return };
        let position = metadata.position().0;

        let is_garbage = match owner.parse(&key) {
            None => false,
            Some(Named::Manifest(id)) => self.judge_manifest(metadata, owner, id),
            Some(Named::Segment(log, name)) => {
                let fate = metadata.image().fate_of(position, log, name);
                let strays = &mut self.upkeep.strays;

                if fate == Fate::Stray || fate == Fate::Ahead && strays.stays_ahead(name.id.seen) {
                    strays.add_segments(match metadata.image().topic_by_id(log.topic) {
                        Some(_) => key.clone(),
                        None => owner.segments_of_topic(log.topic),
                    });
                }

                let is_held = is_held_by_pause(metadata, log, name, fate);
                if is_held {
                    strays.add_held(owner.segments_of_topic(log.topic));
                }
                fate == Fate::Garbage && !is_held
            }
        };

        if is_garbage && !self.upkeep.strays.holds_objects {
            self.upkeep.garbage.push_back((manifest_id(metadata, owner).number, key));
        }
    }

    /// Returns whether a manifest is garbage. One that is ahead of the metadata must be overtaken, or a
    /// restore would prefer it to the newer ones.
    fn judge_manifest(&mut self, metadata: &Metadata, owner: Owner, id: ManifestId) -> bool {
        let is_current = id.generation == owner.generation;

        if is_current && metadata.image().remote().manifests.is_abandoned(id.number) {
            self.upkeep.strays.add_manifest(owner.manifest_key(id));
        } else if is_current && id > manifest_id(metadata, owner) {
            // Only the controller can tell whether this broker merely lags. Keys come in order, and the
            // highest number counts. The next sweep proposes it again.
            self.proposals.manifest_ahead = Some(id.number);
        } else {
            // Another broker may have stored one between those of this broker.
            let own = &self.upkeep.manifests;
            return Some(&id) < own.back() && !own.contains(&id);
        }

        self.upkeep.strays.holds_objects = true;
        false
    }

    fn manifest_due(&self, metadata: &Metadata) -> Option<Instant> {
        metadata.config().remote.upload_interval_ms?;
        let is_busy = self.is_doing(|job| matches!(job, Job::Manifest(_)));

        (!is_busy).then_some(self.upkeep.manifest_at)
    }

    /// A new sweep would find the garbage of the last one again.
    fn sweep_due(&self) -> Option<Instant> {
        let most = if self.upkeep.listed.is_some() { MOST_GARBAGE } else { 0 };
        let is_busy = self.is_doing(|job| *job == Job::List);

        (!is_busy && self.upkeep.garbage.len() <= most).then_some(self.upkeep.sweep_at)
    }

    fn put_manifest(&mut self, metadata: &Metadata, step: &mut StepContext, claim: Claim) {
        let config = &metadata.config().remote;
        let Some((interval_ms, period_ms)) = config.upload_interval_ms.zip(config.copy_period_ms())
        else {
            return;
        };
        self.upkeep.manifest_at = step.now.mono.after_ms(period_ms);

        let id = manifest_id(metadata, claim.owner);
        if self.upkeep.manifests.back() != Some(&id) {
            let head = ManifestHead { written_at: step.now.wall, interval_ms };
            let manifest = head.seal(|start| metadata.image().encode_after(start));
            self.order(step, claim, Job::Manifest(id), RemoteWork::PutManifest(id, manifest));
        }
    }

    fn delete_garbage(&mut self, metadata: &Metadata, step: &mut StepContext, claim: Claim) {
        let has_manifests = metadata.config().remote.upload_interval_ms.is_some();
        let stored = self.upkeep.manifests.back().map(|manifest| manifest.number);

        let garbage = self.upkeep.garbage.iter().take(metadata.bounds().reports_at_once);
        let count = garbage.take_while(|(at, _)| !has_manifests || Some(*at) <= stored).count();
        if count > 0 {
            let keys = self.upkeep.garbage.drain(..count).map(|(_, key)| key).collect();
            self.order(step, claim, Job::Delete, RemoteWork::Delete(keys));
        }
    }

    fn is_doing(&self, is_meant: impl Fn(&Job) -> bool) -> bool {
        self.jobs.values().any(is_meant)
    }
}

/// Returns whether an object that is not in use stays because cleanup is paused. After a recovery of
/// the quorum, it may have other records than the objects with its offsets.
fn is_held_by_pause(metadata: &Metadata, log: LogId, name: SegmentName, fate: Fate) -> bool {
    let image = metadata.image();
    let Some((remote, state)) = image.remote().log(log).zip(image.partition(log)) else {
        return false;
    };

    let is_unused = match fate {
        Fate::Garbage => true,
        Fate::Kept => name.id.epoch < state.leader_epoch && !remote.segments.contains(name),
        Fate::Stray | Fate::Ahead => false,
    };

    is_unused && name.end > remote.start && metadata.is_cleanup_paused(log.topic)
}

/// Returns the id of a manifest with the committed metadata.
fn manifest_id(metadata: &Metadata, owner: Owner) -> ManifestId {
    let number = metadata.image().remote().manifests.at(metadata.position().0);
    ManifestId { generation: owner.generation, number }
}

/// Returns the cluster's claim if this broker does the work: it has the lowest id of the active ones.
fn claim_of_keeper(metadata: &Metadata) -> Option<Claim> {
    let claim = metadata.image().remote().claim()?;
    let keeper = metadata.alive().keys().find(|id| !metadata.is_controller_only(**id))?;

    (*keeper == metadata.me() && metadata.config().remote.has_store).then_some(claim)
}
