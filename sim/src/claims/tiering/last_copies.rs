//! T8: no loss of metadata and no damage of a disk excuses the loss of records that the bucket has.
//!
//! The claim goes by the keys in the bucket, since the metadata may have forgotten any of them.

use std::collections::{BTreeMap, BTreeSet};

use quipu_core::broker::Broker;
use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_metadata::cluster::remote::remote_log::Purpose;
use quipu_protocol::ids::{LogId, Offset};
use quipu_storage::remote::keys::Named as Key;
use quipu_storage::remote::segment::SegmentName;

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
        let segments = keys
            .iter()
            .flat_map(|key| bucket.segments_in(key).into_iter().map(move |it| (key, it)));

        for (key, (log, name)) in segments {
            let Some(began) = self.0.get(&log).filter(|_| catalog.given_up(log.topic).is_none())
            else {
                continue;
            };

            // An operator has given up what a take-over has left out.
            let is_beyond = catalog.log(log).is_none_or(|remote| name.end > remote.end);
            if is_beyond && name.id.generation < owner.generation && catalog.store.given_up_at.0 > 0
            {
                continue;
            }

            // A log that has begun again has not deleted what came before.
            let tier = catalog.log(log).filter(|remote| remote.began <= name.id.base);
            let mut covered = tier.map_or(*began, |tier| tier.start).max(name.id.base);

            for (other, its_key) in bucket.segments_of(owner, log) {
                if other.id.base <= covered && !deleted.contains(&its_key) {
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

/// Describes records that a leader cannot serve, although an object has them. `is_damaged` tells whether a
/// fault has damaged its log: what a take-over has left out may be of another history, and repairs nothing.
pub(crate) fn forgotten_object(
    bucket: &SimBucket,
    broker: &Broker,
    is_damaged: impl Fn(LogId) -> bool,
) -> Option<String> {
    let catalog = broker.image().remote();
    let owner = catalog.owner.filter(|owner| bucket.object(&owner.key()).is_some())?;

    broker.logs().filter(|(log, ..)| broker.leads(log.id())).find_map(|(log, name, _)| {
        let tier = catalog.tier(log.id()).filter(|tier| !tier.is_lacking_in(log))?;
        let present: BTreeSet<SegmentName> =
            bucket.segments_of(owner, log.id()).into_iter().map(|(name, _)| name).collect();
        let mut covered = tier.start;

        for segment in tier.segments.after(tier.start) {
            if segment.id.base <= covered && present.contains(&segment.name()) {
                covered = segment.end;
            }
        }

        let has_it = |other: &&SegmentName| {
            (other.id.base..other.end).contains(&covered)
                && (other.id.generation == owner.generation || !is_damaged(log.id()))
        };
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

    let is_lost = |id| catalog.is_left_out(id) || catalog.store.stored.is_some() && id.number > own;
    matches!(owner.parse(&newest)?, Key::Manifest(id) if is_lost(id))
        .then(|| format!("a restore would take {newest}, and the broker is at {own}"))
}
