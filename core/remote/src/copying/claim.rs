//! This broker's claim to the store, and the choice of the keeper.
//!
//! The store belongs to the cluster. A broker with another URL finds no owner there, or an outdated
//! manifest, and writes nothing.

use quipu_base::config::remote::REMOTE_URL;
use quipu_metadata::Metadata;
use quipu_protocol::ids::BrokerId;
use quipu_storage::remote::owner::Claim;

/// Returns the URL of this broker's store, unless it is a dedicated controller.
pub(crate) fn own_url(metadata: &Metadata) -> Option<&str> {
    let config = metadata.config();

    config.settings().get(REMOTE_URL).filter(|_| !config.cluster.is_controller_only)
}

/// Returns whether this broker is the keeper: the one that has stored the last manifest, or else the
/// first one that can.
pub(crate) fn is_keeper(metadata: &Metadata) -> bool {
    let image = metadata.image();
    let can_keep = |id: &BrokerId| {
        let settings = image.safeguards().settings.of(*id);

        metadata.alive().contains_key(id)
            && !metadata.is_controller_only(*id)
            && settings.is_none_or(|it| it.remote_storage.is_some())
    };

    let last = image.remote().store.stored.as_ref().map(|stored| stored.by);
    last.into_iter().chain(metadata.alive().keys().copied()).find(can_keep) == Some(metadata.me())
}

/// Returns the claim with which this broker works in its store, if it may.
pub(crate) fn of(metadata: &Metadata) -> Option<Claim> {
    let url = own_url(metadata)?;
    let catalog = metadata.image().remote();
    let mut claim = catalog.claim()?;

    let Some(stored) = &catalog.store.stored else {
        let may_claim = claim.has_objects || is_usual(metadata, url);
        return may_claim.then_some(claim);
    };

    // If all brokers name one store, it is the cluster's. It may be empty if the disks have all records.
    let urls = metadata.image().safeguards().settings.store_urls();
    if urls.keys().all(|other| *other == url) && metadata.has_all_settings() && is_keeper(metadata)
    {
        claim.needs_manifest = false;
        claim.has_objects = stored.url == url || catalog.has_tiered_records();
    }
    Some(claim)
}

/// Returns whether no other URL can have more brokers, whatever the absent voters have.
fn is_usual(metadata: &Metadata, url: &str) -> bool {
    let image = metadata.image();
    let mut urls = image.safeguards().settings.store_urls();
    let own = urls.remove(url).unwrap_or(0);
    let absent = image.voters().keys().filter(|id| !image.brokers().contains_key(id)).count();

    own > 0 && own >= urls.into_values().max().unwrap_or(0) + absent
}
