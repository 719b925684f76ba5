//! The replacement of manifests with secrets. Up to 1.0.0, a manifest had all dynamic configs of the
//! brokers, and a take-over may have left it out, so that it never expires.

use quipu_metadata::cluster::image::MetadataImage;
use quipu_step::sweep_order::{Cleared, SweepOrder, Swept};
use quipu_storage::remote::keys::ManifestId;
use quipu_storage::remote::manifest::Manifest;
use quipu_storage::remote::store::{ObjectStore, RemoteResult};

/// The most manifests that one sweep reads.
const MANIFESTS_A_SWEEP: usize = 32;

/// Reads the next manifests that are not cleared yet, and stores those with secrets anew.
pub(super) fn clear(
    store: &dyn ObjectStore,
    order: &SweepOrder,
    listed: &[ManifestId],
    swept: &mut Swept,
) -> RemoteResult<()> {
    // A later manifest may not have been read back by its writer yet.
    let is_due = |id: &&ManifestId| {
        Cleared::UpTo(**id) > order.cleared && Some(**id) <= order.claim.manifest
    };

    for id in listed.iter().filter(is_due).take(MANIFESTS_A_SWEEP) {
        let key = order.claim.owner.manifest_key(*id);
        let manifest =
            match store.get(&key, None).and_then(|object| Manifest::decode(&key, &object)) {
                Err(error) if error.is_of_object() => None,
                manifest => Some(manifest?),
            };

        // The writers of a lifetime leave the secrets out.
        if let Some(Manifest { head, snapshot, lifetime_ms: None }) = manifest
            && let Ok(image) = MetadataImage::decode(&snapshot)
            && image.has_private_configs()
        {
            order.claim.check(store)?;
            Manifest::put(store, &key, &head.seal(None, |start| image.encode_for_manifest(start)))?;
            swept.replaced_manifests += 1;
        }
        swept.cleared = Cleared::UpTo(*id);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeMap;
    use std::ops::Range;

    use bytes::Bytes;
    use quipu_base::config::Settings;
    use quipu_base::config::remote::RemoteConfig;
    use quipu_metadata::cluster::records::{ConfigOwner, MetadataRecord};
    use quipu_protocol::ids::{BrokerId, Offset, TopicId};
    use quipu_protocol::time::Timestamp;
    use quipu_storage::remote::keys::Owner;
    use quipu_storage::remote::manifest::ManifestHead;
    use quipu_storage::remote::owner::Claim;
    use quipu_storage::remote::store::RemoteError;

    use super::*;
    use crate::inventory::manifests::ReadManifest;

    #[derive(Default)]
    struct InMemory(RefCell<BTreeMap<String, Bytes>>);

    impl ObjectStore for InMemory {
        fn put(&self, key: &str, parts: &[Bytes]) -> RemoteResult<()> {
            self.0.borrow_mut().insert(key.to_owned(), parts.concat().into());
            Ok(())
        }

        fn put_if_absent(&self, key: &str, bytes: Bytes) -> RemoteResult<bool> {
            let is_absent = !self.0.borrow().contains_key(key);
            self.0.borrow_mut().entry(key.to_owned()).or_insert(bytes);
            Ok(is_absent)
        }

        fn get(&self, key: &str, range: Option<Range<u64>>) -> RemoteResult<Bytes> {
            let object =
                self.0.borrow().get(key).cloned().ok_or(RemoteError::Missing(key.into()))?;
            let range = range.unwrap_or(0..u64::MAX);

            Ok(object.slice(range.start as usize..object.len().min(range.end as usize)))
        }

        fn list(
            &self,
            directory: &str,
            after: Option<&str>,
            most: usize,
        ) -> RemoteResult<Vec<String>> {
            let is_listed =
                |key: &&String| key.starts_with(directory) && Some(key.as_str()) > after;

            Ok(self.0.borrow().keys().filter(is_listed).take(most).cloned().collect())
        }

        fn delete(&self, keys: &[String]) -> RemoteResult<()> {
            self.0.borrow_mut().retain(|key, _| !keys.contains(key));
            Ok(())
        }
    }

    #[test]
    fn old_manifests_lose_their_secrets_and_nothing_else() {
        let owner = Owner { id: TopicId::ZERO, generation: 0 };
        let ids = [1, 2].map(|it| ManifestId { generation: 0, number: Offset(it), stamp: None });
        let head = ManifestHead { written_at: Timestamp(5), interval_ms: 1_000 };
        let of = ConfigOwner::Broker(BrokerId(1));
        let store = InMemory::default();

        let mut image = MetadataImage::default();
        for (name, value) in [("ssl.key.password", "open-sesame"), ("log.retention.ms", "-1")] {
            image.apply(&MetadataRecord::ConfigSet {
                of,
                name: name.into(),
                value: Some(value.into()),
            });
        }
        for id in ids {
            let object = head.seal(None, |start| image.encode_after(start));
            Manifest::put(&store, &owner.manifest_key(id), &object).unwrap();
        }

        let order = SweepOrder {
            claim: Claim {
                owner,
                has_objects: false,
                manifest: Some(ids[1]),
                needs_manifest: true,
            },
            lists: true,
            erases: false,
            config: RemoteConfig::new(&Settings::new()),
            delay_ms: 0,
            now: Timestamp(9),
            trusts_clock: true,
            page_keys: 10,
            seen: Offset(2),
            attempt: 0,
            examined: BTreeMap::new(),
            cleared: Cleared::None,
        };
        let mut swept = Swept::default();
        clear(&store, &order, &ids, &mut swept).unwrap();

        assert_eq!((swept.replaced_manifests, swept.cleared), (2, Cleared::UpTo(ids[1])));
        for id in ids {
            let manifest = ReadManifest::read(&store, owner, id).unwrap();
            let configs = [("log.retention.ms".to_owned(), "-1".to_owned())].into();

            assert_eq!((manifest.head, manifest.image.broker_configs(of)), (head, Some(&configs)));
        }
    }
}
