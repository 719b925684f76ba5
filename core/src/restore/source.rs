//! The objects of a cluster that may still be running, and that replaces and deletes them meanwhile.

use crate::cluster::image::MetadataImage;
use crate::cluster::remote::remote_log::{RemoteCatalog, RemoteLog};
use crate::ids::{LogId, Offset};
use crate::restore::error::RestoreError;
use crate::storage::remote::keys::{ManifestId, Named, Owner};
use crate::storage::remote::manifest::{Manifest, ManifestHead};
use crate::storage::remote::object::RemoteObject;
use crate::storage::remote::owner;
use crate::storage::remote::segment::RemoteSegment;
use crate::storage::remote::store::{ObjectStore, RemoteError, RemoteResult};

/// The keys in one page of manifests.
const PAGE_KEYS: usize = 1_000;
/// How often the manifests are listed, if each newest one is deleted before it is read.
const LISTINGS: usize = 3;

/// A prefix with its newest manifest.
pub(super) struct Source<'a> {
    pub(super) store: &'a dyn ObjectStore,
    pub(super) owner: Owner,
    pub(super) head: ManifestHead,
    /// The metadata that is restored.
    pub(super) image: MetadataImage,
    pub(super) damaged_manifests: Vec<RemoteError>,
    /// The number of the manifest, if the operator has chosen it. Later ones may have other records.
    number: Option<Offset>,
    /// The catalog of a later manifest, once an object was missing.
    later: Option<RemoteCatalog>,
}

impl<'a> Source<'a> {
    /// Reads the manifest with this number, or the newest one that is intact.
    pub(super) fn open(
        store: &'a dyn ObjectStore,
        number: Option<Offset>,
    ) -> Result<Source<'a>, RestoreError> {
        let owner = owner::current(store)?.ok_or(RestoreError::NoCluster)?;
        let mut damaged_manifests = Vec::new();

        'listing: for _ in 0..LISTINGS {
            damaged_manifests.clear();

            for id in wanted(list_manifests(store, owner)?, number)?.into_iter().rev() {
                match read_manifest(store, &owner.manifest_key(id)) {
                    Ok((head, image)) => {
                        return Ok(Source {
                            store,
                            owner,
                            head,
                            image,
                            damaged_manifests,
                            number,
                            later: None,
                        });
                    }
                    Err(RemoteError::Missing(_)) => continue 'listing,
                    Err(damage @ RemoteError::Damaged { .. }) => damaged_manifests.push(damage),
                    Err(error) => return Err(error.into()),
                }
            }
            break;
        }

        Err(damaged_manifests.into_iter().next().map_or(RestoreError::NoManifest, Into::into))
    }

    /// Returns the newest known objects of a partition, unless it has been deleted.
    pub(super) fn log(&self, log: LogId) -> Option<&RemoteLog> {
        self.later.as_ref().unwrap_or(self.image.remote()).log(log)
    }

    pub(super) fn object(&self, log: LogId, segment: RemoteSegment) -> RemoteObject {
        RemoteObject { owner: self.owner, log, segment }
    }

    /// Returns whether the cluster has given a missing object up. [`Source::log`] then has what has
    /// taken its place.
    pub(super) fn is_replaced(&mut self, object: &RemoteObject) -> Result<bool, RestoreError> {
        let is_named = |source: &Source<'_>| {
            source.log(object.log).is_some_and(|it| it.segments.contains(object.segment.name()))
        };

        if is_named(self) && self.number.is_none() {
            self.later = Some(Source::open(self.store, None)?.image.remote().clone());
        }
        Ok(!is_named(self))
    }
}

/// Returns the manifests with this number, or all.
fn wanted(all: Vec<ManifestId>, number: Option<Offset>) -> Result<Vec<ManifestId>, RestoreError> {
    let Some(wanted) = number.filter(|_| !all.is_empty()) else { return Ok(all) };
    let found: Vec<Offset> = all.iter().map(|id| id.number).collect();

    match found.contains(&wanted) {
        true => Ok(all.into_iter().filter(|id| id.number == wanted).collect()),
        false => Err(RestoreError::NoSuchManifest { wanted, found }),
    }
}

fn list_manifests(store: &dyn ObjectStore, owner: Owner) -> RemoteResult<Vec<ManifestId>> {
    let mut keys: Vec<String> = Vec::new();

    loop {
        let page = store.list(&owner.manifests(), keys.last().map(String::as_str), PAGE_KEYS)?;
        let is_last = page.len() < PAGE_KEYS;
        keys.extend(page);

        if is_last {
            let id_of = |key: &String| match owner.parse(key)? {
                Named::Manifest(id) => Some(id),
                Named::Segment(..) => None,
            };
            return Ok(keys.iter().filter_map(id_of).collect());
        }
    }
}

fn read_manifest(
    store: &dyn ObjectStore,
    key: &str,
) -> RemoteResult<(ManifestHead, MetadataImage)> {
    let Manifest { head, snapshot } = Manifest::decode(key, &store.get(key, None)?)?;
    let image = MetadataImage::decode(&snapshot)
        .map_err(|why| RemoteError::Damaged { key: key.to_owned(), why: why.to_string() })?;

    Ok((head, image))
}
