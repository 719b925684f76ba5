//! T8: no loss of metadata and no damage of a disk excuses the loss of records that the bucket has.
//!
//! The claim goes by the keys in the bucket, since the metadata may have forgotten any of them.

use std::collections::{BTreeMap, BTreeSet};

use quipu_core::broker::Broker;
use quipu_core::cluster::remote::remote_log::{Purpose, RemoteCatalog};
use quipu_core::ids::{LogId, Offset};
use quipu_core::storage::remote::keys::{Named as Key, Owner};
use quipu_core::storage::remote::segment::SegmentName;

use crate::bucket::SimBucket;
use crate::claims::Verdict;

/// The partitions that were ever tiered, each with the offset at which that began.
#[derive(Default)]
pub(crate) struct LastCopies(BTreeMap<LogId, Offset>);

impl LastCopies {
    pub(crate) fn note(&mut self, catalog: &RemoteCatalog) {
        for (log, remote) in catalog.logs().iter().filter(|(_, it)| it.purpose == Purpose::Tier) {
            self.0.entry(*log).or_insert(remote.began);
        }
    }

    /// Checks a broker's order to delete objects: their records must be deleted, or be in others.
    /// Returns `None` if none is of a tiered partition.
    pub(crate) fn check_deletion(
        &self,
        bucket: &SimBucket,
        catalog: &RemoteCatalog,
        keys: &[String],
    ) -> Option<Verdict> {
        let owner = catalog.owner?;
        let deleted: BTreeSet<&String> = keys.iter().collect();
        let mut verdict = None;

        for key in keys.iter().filter(|key| bucket.object(key).is_some()) {
            let Some(Key::Segment(log, name)) = owner.parse(key) else { continue };
            let Some(began) = self.0.get(&log).filter(|_| catalog.given_up(log.topic).is_none())
            else {
                continue;
            };

            // A log that has begun again has not deleted what came before.
            let tier = catalog.log(log).filter(|remote| remote.began <= name.id.base);
            let mut covered = tier.map_or(*began, |tier| tier.start).max(name.id.base);

            for other in names(bucket, owner, log) {
                if other.id.base <= covered && !deleted.contains(&owner.segment_key(log, other)) {
                    covered = covered.max(other.end);
                }
            }
            if covered < name.end {
                return Some(Err(format!("{key} is deleted, and no other has offset {covered}")));
            }
            verdict = Some(Ok(()));
        }
        verdict
    }
}

/// Describes records that a leader cannot serve, although an object has them.
pub(crate) fn forgotten_object(bucket: &SimBucket, broker: &Broker) -> Option<String> {
    let catalog = broker.image().remote();
    let owner = catalog.owner.filter(|owner| bucket.object(&owner.key()).is_some())?;

    broker.logs().filter(|(log, ..)| broker.leads(log.id())).find_map(|(log, name, _)| {
        let tier = catalog.tier(log.id()).filter(|tier| !tier.is_lacking_in(log))?;
        let present: BTreeSet<SegmentName> = names(bucket, owner, log.id()).collect();
        let mut covered = tier.start;

        for segment in tier.segments.after(tier.start) {
            if segment.id.base <= covered && present.contains(&segment.name()) {
                covered = segment.end;
            }
        }

        let has_it = |other: &&SegmentName| (other.id.base..other.end).contains(&covered);
        let other = present.iter().find(has_it).filter(|_| covered < log.start())?;
        Some(format!("{name}-{} lacks offset {covered}, which {other:?} has", log.id().partition))
    })
}

/// Describes a manifest from lost metadata that a restore would prefer to those of a single broker.
pub(crate) fn manifest_ahead(bucket: &SimBucket, broker: &Broker) -> Option<String> {
    let catalog = broker.image().remote();
    let owner = catalog.owner?;
    let own = catalog.manifests.at(broker.metadata_position());
    let newest = bucket.keys_in(&owner.manifests()).pop()?;

    let is_lost = |number| number > own || catalog.manifests.is_abandoned(number);
    matches!(owner.parse(&newest)?, Key::Manifest(id) if is_lost(id.number))
        .then(|| format!("a restore would take {newest}, and the broker is at {own}"))
}

/// Deletes the manifests that a broker reports as those of lost metadata, as an operator does.
pub(crate) fn delete_abandoned_manifests(bucket: &SimBucket, broker: &Broker) {
    let catalog = broker.image().remote();
    let Some(owner) = catalog.owner else { return };

    for key in bucket.keys_in(&owner.manifests()) {
        if matches!(owner.parse(&key), Some(Key::Manifest(id)) if catalog.manifests.is_abandoned(id.number))
        {
            bucket.remove(&key);
        }
    }
}

/// Returns the objects of a partition, by their first offsets.
fn names(bucket: &SimBucket, owner: Owner, log: LogId) -> impl Iterator<Item = SegmentName> {
    bucket.keys_in(&owner.segments(log)).into_iter().filter_map(move |key| {
        match owner.parse(&key)? {
            Key::Segment(_, name) => Some(name),
            Key::Manifest(_) => None,
        }
    })
}
