//! The deletion of garbage.
//!
//! A segment goes only if the newest manifest and the horizon ([`super::old_manifests`]) both call it
//! garbage, and if the store lacks none of its offsets. A shared object goes once all its segments may.

use quipu_metadata::cluster::remote::changes::Fate;
use quipu_protocol::ids::LogId;
use quipu_step::sweep_order::{Findings, SweepOrder, Swept};
use quipu_storage::remote::keys::{ManifestId, Named};
use quipu_storage::remote::segment::{SegmentName, SharedId};
use quipu_storage::remote::shared::{Entry, has_damaged_table, read_tables};
use quipu_storage::remote::store::{ObjectStore, RemoteError, RemoteResult};

use crate::inventory::candidates::TABLES_AT_ONCE;
use crate::inventory::listing::Listing;
use crate::inventory::manifests::ReadManifest;
use crate::sweep::old_manifests::History;

/// The objects that are deleted after one check of the claim.
const DELETED_AT_ONCE: usize = 1_000;

struct Judge<'a> {
    store: &'a dyn ObjectStore,
    order: &'a SweepOrder,
    listing: &'a Listing,
    newest: &'a ReadManifest,
    horizon: Option<&'a ReadManifest>,
}

/// Deletes the garbage in a listing, and counts what is left out.
pub(super) fn delete(
    store: &dyn ObjectStore,
    order: &SweepOrder,
    newest: &ReadManifest,
    listing: &Listing,
    findings: &mut Findings,
    swept: &mut Swept,
) -> RemoteResult<()> {
    let owner = order.claim.owner;
    let earlier = listing.manifests.iter().filter(|id| **id <= newest.id);
    let (left_out, own): (Vec<ManifestId>, Vec<ManifestId>) =
        earlier.partition(|id| newest.image.remote().is_left_out(**id));
    findings.left_out = left_out.len();
    findings.left_out_manifest = left_out.last().copied();

    let knows_ages = order.trusts_clock || order.delay_ms == 0;
    let history = History { ids: &own, delay_ms: order.delay_ms, now: order.now };
    let place = history.horizon().filter(|_| knows_ages);
    let older = match place.map(|place| own[place]).filter(|id| *id != newest.id) {
        Some(id) => if_readable(ReadManifest::read(store, owner, id))?,
        None => None,
    };
    let horizon = place.filter(|place| own[*place] == newest.id).map(|_| newest).or(older.as_ref());

    let judge = Judge { store, order, listing, newest, horizon };
    let mut garbage = judge.single_objects(findings);
    garbage.extend(judge.shared_objects(findings)?);
    garbage.extend(judge.ends());

    // No manifest is left that names a deleted object.
    let manifests = history.unneeded(place).into_iter().filter(|_| knows_ages);
    let all = manifests.map(Named::Manifest).chain(garbage);
    let keys: Vec<String> = all.map(|named| owner.key_of(named)).collect();

    for some in keys.chunks(DELETED_AT_ONCE) {
        order.claim.check(store)?;
        swept.deleted += some.len();
        store.delete(some)?;
    }
    Ok(())
}

impl Judge<'_> {
    fn fate(&self, log: LogId, name: SegmentName) -> Fate {
        let is_past = |horizon: &ReadManifest| horizon.fate_of(log, name) == Fate::Garbage;

        match self.newest.fate_of(log, name) {
            Fate::Stray => Fate::Stray,
            Fate::Garbage
                if self.horizon.is_some_and(is_past) && !self.listing.may_fill_lack(log, name) =>
            {
                Fate::Garbage
            }
            Fate::Garbage | Fate::Kept | Fate::Ahead => Fate::Kept,
        }
    }

    fn single_objects(&self, findings: &mut Findings) -> Vec<Named> {
        let mut garbage = Vec::new();

        for (log, names) in &self.listing.unnamed {
            for name in names {
                let fate = self.fate(*log, *name);

                findings.left_out += usize::from(fate == Fate::Stray);
                garbage.extend((fate == Fate::Garbage).then_some(Named::Segment(*log, *name)));
            }
        }
        garbage
    }

    /// The end of a log goes with the rest of its topic, or with the history that has deleted that.
    fn ends(&self) -> impl Iterator<Item = Named> + '_ {
        self.listing.ends.iter().filter_map(|(topic, generation, named)| {
            let is_past = |manifest: &ReadManifest| {
                let catalog = manifest.image.remote();

                catalog.deletion_of(*topic).is_some()
                    || *generation < manifest.id.generation && catalog.store.forks.is_empty()
            };

            (is_past(self.newest) && self.horizon.is_some_and(is_past)).then_some(*named)
        })
    }

    /// Reads the table of an object when it may be garbage, and once to learn whether it is left out.
    fn shared_objects(&self, findings: &mut Findings) -> RemoteResult<Vec<Named>> {
        let owner = self.order.claim.owner;
        let has_forks = !self.newest.image.remote().store.forks.is_empty();
        let mut unread = Vec::new();

        for id in &self.listing.unnamed_shared {
            let may_be_left_out = has_forks && id.generation < owner.generation;
            let known = self.order.examined.get(id).copied().filter(|_| may_be_left_out);
            findings.examined.extend(known.map(|is_left_out| (*id, is_left_out)));

            match known {
                Some(true) => findings.left_out += 1,
                None if may_be_left_out => unread.push(*id),
                Some(false) | None => unread.extend(self.is_before_horizon(*id).then_some(*id)),
            }
        }

        let mut garbage = Vec::new();
        for ids in unread.chunks(TABLES_AT_ONCE) {
            for (id, table) in ids.iter().zip(read_tables(self.store, owner, ids)) {
                let Some(fate) = self.fate_of_shared(*id, table)? else { continue };

                findings.left_out += usize::from(fate == Fate::Stray);
                garbage.extend((fate == Fate::Garbage).then_some(Named::Shared(*id)));
                if id.generation < owner.generation {
                    findings.examined.insert(*id, fate == Fate::Stray);
                }
            }
        }
        Ok(garbage)
    }

    /// Returns `None` if the table cannot be read now.
    fn fate_of_shared(
        &self,
        id: SharedId,
        table: RemoteResult<Vec<Entry>>,
    ) -> RemoteResult<Option<Fate>> {
        let entries = match table {
            Ok(entries) => entries,
            Err(RemoteError::Damaged { .. }) => return self.fate_of_damaged(id),
            Err(error) => return if_readable(Err(error)),
        };
        let fates: Vec<Fate> =
            entries.iter().map(|it| self.fate(it.log, it.segment.name())).collect();

        Ok([Fate::Stray, Fate::Kept, Fate::Garbage].into_iter().find(|fate| fates.contains(fate)))
    }

    /// An upload with a damaged table has failed its verification, and never counts.
    fn fate_of_damaged(&self, id: SharedId) -> RemoteResult<Option<Fate>> {
        let owner = self.order.claim.owner;
        if id.generation < owner.generation && !self.newest.image.remote().store.forks.is_empty() {
            return Ok(Some(Fate::Stray));
        }

        let is_damaged = match has_damaged_table(self.store, owner, id) {
            Err(RemoteError::Damaged { .. }) => true,
            other => if_readable(other)? == Some(true),
        };
        Ok((is_damaged && self.listing.lacks.is_empty()).then_some(Fate::Garbage))
    }

    /// Returns whether an object was stored before the horizon, and is not in use there.
    fn is_before_horizon(&self, id: SharedId) -> bool {
        self.horizon.is_some_and(|horizon| {
            (id.generation, id.seen) <= (horizon.id.generation, horizon.position())
                && !horizon.image.remote().store.shared.all().contains_key(&id)
        })
    }
}

fn if_readable<T>(result: RemoteResult<T>) -> RemoteResult<Option<T>> {
    match result {
        Err(error) if error.is_of_object() => Ok(None),
        other => other.map(Some),
    }
}
