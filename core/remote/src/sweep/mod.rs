//! A sweep: the upkeep of a whole store, by its newest manifest.
//!
//! It compares the listing with the manifest in both directions, finds records that the catalog has
//! lost, repacks shared objects, deletes garbage, and takes secrets out of old manifests. It reads nothing but the store, so it runs beside
//! the machine. Its new objects count only once the controller has accepted them.
//!
//! Only a sweep deletes objects, and it goes by the manifests alone. So every object that a
//! manifest in the store names is there, and each manifest can be restored.

mod garbage;
mod new_objects;
mod old_manifests;
mod repack;
mod salvage;
mod secrets;

use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_step::sweep_order::{Findings, SweepOrder, Swept};
use quipu_storage::remote::store::{ObjectStore, RemoteResult};

use crate::inventory::listing::Listing;
use crate::inventory::manifests::ReadManifest;
use crate::sweep::new_objects::NewObjects;

/// Carries out an order. This blocks.
pub fn run(store: &dyn ObjectStore, order: &SweepOrder) -> Swept {
    let mut swept = Swept::default();

    swept.error = sweep(store, order, &mut swept).err();
    swept
}

fn sweep(store: &dyn ObjectStore, order: &SweepOrder, swept: &mut Swept) -> RemoteResult<()> {
    let owner = order.claim.owner;

    // A later manifest may be that of a copy of this cluster, and name any object.
    let Some(id) = order.claim.check(store)?.filter(|id| Some(*id) == order.claim.manifest) else {
        swept.needs_manifest = true;
        return Ok(());
    };
    let newest = ReadManifest::read(store, owner, id)
        .inspect_err(|error| swept.needs_manifest = error.is_of_object())?;

    let mut listing = Listing::default();
    let mut deleted = Ok(());
    if order.lists {
        listing = Listing::compare(
            store,
            owner,
            newest.image.remote(),
            order.page_keys,
            salvage::MOST_MISSING,
        )?;
        let position = newest.position();
        let mut findings = Findings { position, pages: listing.pages, ..Findings::default() };

        salvage::run(&mut NewObjects::new(store, order, &newest, swept), &listing, &mut findings)?;
        deleted = garbage::delete(store, order, &newest, &listing, &mut findings, swept);
        swept.findings = Some(findings);
        deleted = deleted.and(secrets::clear(store, order, &listing.manifests, swept));
    }

    // A store that refuses deletions is still repacked.
    let mut writer = NewObjects::new(store, order, &newest, swept);
    repack::run(&mut writer, &listing.lacks)?;

    for (log, lack) in writer.unreadable {
        if let Some(findings) = &mut swept.findings {
            findings.lacks.entry(log).or_default().push(Lack { is_searched: true, ..lack });
        }
    }
    deleted
}
