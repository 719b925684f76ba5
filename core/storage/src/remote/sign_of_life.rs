//! The sign of life of a prefix's owner, and the wait for it to become stale before a take-over.
//!
//! The sign is the newest manifest, which even an idle owner renews. It is stale once it has stayed the
//! same for its lifetime. The watcher measures that on its own clock, so clocks may differ.

use quipu_protocol::time::Instant;

use crate::remote::keys::{ManifestId, Named, Owner};
use crate::remote::manifest::Manifest;
use crate::remote::owner::{self, PAGE_KEYS};
use crate::remote::store::{ObjectStore, RemoteResult};

/// The time of three manifests of an owner without an upload interval, by default, in milliseconds.
const USUAL_LIFETIME_MS: i64 = 90_000;
/// The time in which another broker replaces a keeper of 1.0.0, in milliseconds.
const FAILOVER_MS: i64 = 15_000;
/// The wait for an owner that has yet to store its first manifest, in milliseconds.
const FIRST_MANIFEST_MS: i64 = 5_000;
/// The renewals that prove an owner alive. One may have been under way when it stopped.
const RENEWALS_OF_THE_LIVING: u32 = 2;

/// What a prefix shows of its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignOfLife {
    owner: Owner,
    manifest: Option<ManifestId>,
    /// The milliseconds within which a running owner renews it.
    pub lifetime_ms: i64,
}

/// The newest sign that an [`OwnerWatch`] has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watched {
    sign: SignOfLife,
    /// Whether its lifetime is over.
    is_stale: bool,
}

/// The signs that a would-be owner has seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OwnerWatch {
    /// The newest one, and when it was first seen.
    newest: Option<(SignOfLife, Instant)>,
    renewals: u32,
}

/// The result of one attempt to take a prefix over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// The former owner is fenced, and this is the new one.
    TookOver(Owner),
    /// Nothing was changed, because this sign is not known to be stale.
    Saw(SignOfLife),
}

impl OwnerWatch {
    /// Notes the sign that an attempt has just seen.
    pub fn note(&mut self, sign: SignOfLife, now: Instant) {
        if self.newest.is_none_or(|(newest, _)| newest != sign) {
            self.renewals += u32::from(self.newest.is_some());
            self.newest = Some((sign, now));
        }
    }

    /// Returns whether the owner evidently runs.
    pub fn has_seen_life(&self) -> bool {
        self.renewals >= RENEWALS_OF_THE_LIVING
    }

    /// Returns the newest sign, for an attempt that begins now.
    pub fn watched(&self, now: Instant) -> Option<Watched> {
        let (sign, since) = self.newest?;

        Some(Watched { sign, is_stale: now >= since.after_ms(sign.lifetime_ms) })
    }
}

/// Fences the current owner if its sign is the watched one, and stale. An attempt with the same token may be
/// repeated.
///
/// # Errors
/// Another take-over was faster, or the store has failed.
pub fn try_take_over(
    store: &dyn ObjectStore,
    owner: Owner,
    watched: Option<Watched>,
    token: u64,
) -> RemoteResult<Attempt> {
    let manifest = newest_manifest(store, owner)?;

    match watched.filter(|it| it.sign.owner == owner && it.sign.manifest == manifest) {
        Some(it) if it.is_stale => return owner::fence(store, owner, token).map(Attempt::TookOver),
        Some(it) => return Ok(Attempt::Saw(it.sign)),
        None => {}
    }

    let lifetime_ms = match manifest {
        Some(id) => lifetime_ms(store, &owner.manifest_key(id))?,
        None => FIRST_MANIFEST_MS,
    };
    Ok(Attempt::Saw(SignOfLife { owner, manifest, lifetime_ms }))
}

fn newest_manifest(store: &dyn ObjectStore, owner: Owner) -> RemoteResult<Option<ManifestId>> {
    let mut newest = None;
    let mut after = None;

    loop {
        let mut page = store.list(&owner.manifests(), after.as_deref(), PAGE_KEYS)?;
        for key in &page {
            if let Some(Named::Manifest(id)) = owner.parse(key) {
                newest = newest.max(Some(id));
            }
        }

        if page.len() < PAGE_KEYS {
            return Ok(newest);
        }
        after = page.pop();
    }
}

/// An owner that runs 1.0.0 stores three manifests in each upload interval, even if it is idle.
fn lifetime_ms(store: &dyn ObjectStore, key: &str) -> RemoteResult<i64> {
    let manifest = match store.get(key, None).and_then(|object| Manifest::decode(key, &object)) {
        Err(error) if error.is_of_object() => return Ok(USUAL_LIFETIME_MS),
        manifest => manifest?,
    };

    Ok(match (manifest.lifetime_ms, manifest.head.interval_ms) {
        (Some(promised_ms), _) => promised_ms,
        (None, 0) => USUAL_LIFETIME_MS + FAILOVER_MS,
        (None, interval_ms) => interval_ms.saturating_add(FAILOVER_MS),
    })
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{Offset, TopicId};

    use super::*;

    fn sign(number: i64) -> SignOfLife {
        let manifest = ManifestId { generation: 0, number: Offset(number), stamp: None };
        let owner = Owner { id: TopicId::ZERO, generation: 0 };

        SignOfLife { owner, manifest: Some(manifest), lifetime_ms: 100 }
    }

    fn at(ms: i64) -> Instant {
        Instant::default().after_ms(ms)
    }

    #[test]
    fn late_manifest_restarts_the_wait() {
        let mut watch = OwnerWatch::default();
        for (number, ms) in [(1, 0), (2, 50), (2, 120)] {
            watch.note(sign(number), at(ms));
        }

        assert_eq!(watch.watched(at(149)), Some(Watched { sign: sign(2), is_stale: false }));
        assert_eq!(watch.watched(at(150)), Some(Watched { sign: sign(2), is_stale: true }));
        assert!(!watch.has_seen_life());
    }

    #[test]
    fn second_renewal_proves_life() {
        let mut watch = OwnerWatch::default();
        (1..=3).for_each(|number| watch.note(sign(number), at(number)));

        assert!(watch.has_seen_life());
    }
}
