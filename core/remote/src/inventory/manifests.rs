//! The manifests in a store, and the notes that continue them after the deletion of a topic.

use std::collections::BTreeMap;

use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::remote::changes::Fate;
use quipu_protocol::ids::{LogId, Offset, TopicId};
use quipu_storage::remote::keys::{EndId, ManifestId, Named, Owner};
use quipu_storage::remote::manifest::{Manifest, ManifestHead};
use quipu_storage::remote::segment::SegmentName;
use quipu_storage::remote::store::{ObjectStore, RemoteError, RemoteResult};

/// The keys in one page of a listing.
pub(crate) const PAGE_KEYS: usize = 1_000;

/// A manifest that was read.
#[derive(Clone)]
pub(crate) struct ReadManifest {
    pub(crate) id: ManifestId,
    pub(crate) head: ManifestHead,
    pub(crate) image: MetadataImage,
}

impl ReadManifest {
    pub(crate) fn read(
        store: &dyn ObjectStore,
        owner: Owner,
        id: ManifestId,
    ) -> RemoteResult<ReadManifest> {
        let key = owner.manifest_key(id);
        let Manifest { head, snapshot, .. } = Manifest::decode(&key, &store.get(&key, None)?)?;
        let image =
            MetadataImage::decode(&snapshot).map_err(|why| RemoteError::damaged(&key, why))?;

        Ok(ReadManifest { id, head, image })
    }

    /// Returns the end of the metadata that it has at least.
    pub(crate) fn position(&self) -> Offset {
        self.image.remote().manifests.position_of(self.id.number)
    }

    pub(crate) fn fate_of(&self, log: LogId, name: SegmentName) -> Fate {
        self.image.fate_of(self.position(), log, name)
    }
}

/// Lists all manifests, the oldest first.
pub(crate) fn list(store: &dyn ObjectStore, owner: Owner) -> RemoteResult<Vec<ManifestId>> {
    let mut ids = Vec::new();

    for_each_key(store, owner, &owner.manifests(), PAGE_KEYS, |named| {
        if let Named::Manifest(id) = named {
            ids.push(id);
        }
    })?;
    Ok(ids)
}

/// Lists the notes on the ends of a deleted topic that continue a manifest of this generation.
pub(crate) fn end_notes(
    store: &dyn ObjectStore,
    owner: Owner,
    generation: u32,
    topic: TopicId,
) -> RemoteResult<BTreeMap<LogId, Vec<EndId>>> {
    let mut notes: BTreeMap<LogId, Vec<EndId>> = BTreeMap::new();

    for_each_key(store, owner, &owner.ends(topic), PAGE_KEYS, |named| match named {
        Named::EndNote(log, id) if id.generation == generation => {
            notes.entry(log).or_default().push(id)
        }
        _ => {}
    })?;
    Ok(notes)
}

/// Lists a directory, and returns the number of its pages. Keys that no cluster writes are left out.
pub(super) fn for_each_key(
    store: &dyn ObjectStore,
    owner: Owner,
    directory: &str,
    page_keys: usize,
    mut take: impl FnMut(Named),
) -> RemoteResult<usize> {
    let mut after = None;
    let mut pages = 1;

    loop {
        let mut page = store.list(directory, after.as_deref(), page_keys)?;
        page.iter().filter_map(|key| owner.parse(key)).for_each(&mut take);

        if page.len() < page_keys {
            return Ok(pages);
        }
        after = page.pop();
        pages += 1;
    }
}
