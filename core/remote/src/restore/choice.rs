//! The choice of the manifest that a restore begins with.

use std::collections::{BTreeMap, BTreeSet};

use quipu_metadata::cluster::image::{MetadataImage, Topic};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::remote::catalog::{RemoteCatalog, RemoteRecord};
use quipu_protocol::ids::{Offset, TopicId};
use quipu_storage::remote::keys::{ManifestId, Owner};
use quipu_storage::remote::manifest::ManifestHead;
use quipu_storage::remote::store::{ObjectStore, RemoteError};

use crate::inventory::manifests;
use crate::inventory::manifests::ReadManifest;
use crate::restore::error::RestoreError;
use crate::restore::namesakes::{self, Namesake};
use crate::restore::options::RestoreOptions;

/// How often the manifests are listed, if each newest one is deleted before it is read.
const LISTINGS: usize = 3;

/// The manifest of a restore.
pub(super) struct Choice {
    pub(super) manifest: ReadManifest,
    /// The one that follows it in its generation.
    pub(super) next: Option<ManifestId>,
    /// For a restore until a time: that one, and the last of the generation. They have the records
    /// that were uploaded later.
    pub(super) later: Vec<ReadManifest>,
    /// For a restore until a time: the newest one, if it is of a later generation. It has the records
    /// that only the next owner has uploaded.
    pub(super) successor: Option<ReadManifest>,
    /// The deletion of a topic that has followed it, unless the restore goes by the time.
    pub(super) deletion: Option<Deletion>,
    /// Those of its topics that have been deleted since, each with whether it is their last manifest.
    pub(super) deleted_topics: BTreeMap<TopicId, bool>,
    /// Whether it is the newest one.
    pub(super) is_newest: bool,
    /// Whether the store has one at all. Otherwise an empty one stands for it.
    pub(super) exists: bool,
    /// Why manifests could not be used.
    pub(super) damaged: Vec<RemoteError>,
}

/// The first deletion of a topic after a manifest.
pub(super) struct Deletion {
    /// A place in the metadata log shortly before it.
    after: Offset,
    /// The topics that were deleted then, or later.
    topics: BTreeSet<TopicId>,
}

struct Manifests<'a> {
    store: &'a dyn ObjectStore,
    owner: Owner,
    damaged: Vec<RemoteError>,
}

/// Returns the newest manifest that is intact.
pub(super) fn newest(
    store: &dyn ObjectStore,
    owner: Owner,
) -> Result<Option<ReadManifest>, RestoreError> {
    Ok(Manifests { store, owner, damaged: Vec::new() }.newest()?.1)
}

pub(super) fn choose(
    store: &dyn ObjectStore,
    owner: Owner,
    options: &RestoreOptions,
) -> Result<Choice, RestoreError> {
    let mut manifests = Manifests { store, owner, damaged: Vec::new() };
    let (mut ids, newest) = manifests.newest()?;
    let exists = newest.is_some();
    let newest = newest.unwrap_or_else(|| empty(owner, ids.last(), options));
    let newest_id = newest.id;

    let newest_catalog = newest.image.remote().clone();

    // A manifest that is asked for may be of another history, and damage of later ones costs nothing.
    let manifest = if let Some(number) = options.manifest {
        manifests.damaged.clear();
        manifests.numbered(&ids, options.generation, number)?
    } else {
        ids.retain(|id| *id <= newest_id && !newest.image.remote().is_left_out(*id));
        manifests.earlier(&ids, &newest, options)?.unwrap_or(newest)
    };

    ids.retain(|id| id.generation == manifest.id.generation && *id > manifest.id);
    let mut later = Vec::new();
    let mut successor = None;
    if options.until.is_some() && options.manifest.is_none() && options.before_deleting.is_none() {
        later.extend(manifests.first_intact(ids.iter())?);
        ids.retain(|id| Some(*id) > later.first().map(|next| next.id));
        later.extend(manifests.first_intact(ids.iter().rev())?);

        if newest_id.generation > manifest.id.generation {
            successor = manifests.first_intact([newest_id].iter())?;
        }
    }

    let next = later.first().map(|next| next.id).or(ids.first().copied());
    let is_newest = manifest.id == newest_id;
    let deletion = Deletion::after(&manifest, &newest_catalog)
        .filter(|_| later.is_empty() && options.manifest.is_none());
    let deleted_topics = deleted_topics(&manifest, next, &newest_catalog);
    let damaged = manifests.damaged;
    Ok(Choice {
        manifest,
        next,
        later,
        successor,
        deletion,
        deleted_topics,
        is_newest,
        exists,
        damaged,
    })
}

fn deleted_topics(
    manifest: &ReadManifest,
    next: Option<ManifestId>,
    newest: &RemoteCatalog,
) -> BTreeMap<TopicId, bool> {
    let next_knows = next.and_then(|id| id.stamp).map(|stamp| stamp.deletions);
    let of_topic = |topic: &Topic| {
        let deletion = newest.deletion_of(topic.id)?;
        Some((topic.id, next_knows.is_none_or(|known| known >= deletion)))
    };

    let is_own = !newest.is_left_out(manifest.id);
    manifest.image.topics().filter(|_| is_own).filter_map(of_topic).collect()
}

impl Deletion {
    fn after(manifest: &ReadManifest, newest: &RemoteCatalog) -> Option<Deletion> {
        let known = manifest.image.remote().times_given_up();
        let (_, after) = newest.store.deletions.range(known + 1..).next()?;
        let ids = manifest.image.topics().map(|topic| topic.id);

        Some(Deletion {
            after: *after,
            topics: ids.filter(|id| newest.deletion_of(*id).is_some()).collect(),
        })
    }

    /// Returns whether an upload with this end of the metadata has only records from before it. Later
    /// ones have the deletion of the groups' offsets.
    pub(super) fn may_precede(&self, topic: TopicId, seen: Offset) -> bool {
        seen <= self.after + 1 || self.topics.contains(&topic)
    }
}

impl Manifests<'_> {
    /// Returns all ids, and the newest manifest that is intact.
    fn newest(&mut self) -> Result<(Vec<ManifestId>, Option<ReadManifest>), RestoreError> {
        let mut listings = 1;

        loop {
            self.damaged.clear();
            let ids = manifests::list(self.store, self.owner)?;
            let newest = self.first_intact(ids.iter().rev())?;

            if newest.is_some() || self.damaged.len() == ids.len() || listings == LISTINGS {
                return Ok((ids, newest));
            }
            listings += 1;
        }
    }

    fn numbered(
        &mut self,
        ids: &[ManifestId],
        generation: Option<u32>,
        wanted: Offset,
    ) -> Result<ReadManifest, RestoreError> {
        let is_meant = |id: &&ManifestId| {
            id.number == wanted && generation.is_none_or(|it| it == id.generation)
        };

        match (self.first_intact(ids.iter().rev().find(is_meant).into_iter())?, self.damaged.pop())
        {
            (Some(manifest), _) => Ok(manifest),
            (None, Some(damage)) => Err(damage.into()),
            (None, None) if ids.is_empty() => Err(RestoreError::NoManifest),
            (None, None) => {
                let found = ids.iter().map(|id| id.number).collect();
                Err(RestoreError::NoSuchManifest { wanted, found })
            }
        }
    }

    /// Returns the manifest that the options ask for, unless that is the newest.
    fn earlier(
        &mut self,
        ids: &[ManifestId],
        newest: &ReadManifest,
        options: &RestoreOptions,
    ) -> Result<Option<ReadManifest>, RestoreError> {
        if let Some(name) = &options.before_deleting {
            let mut found = self.deleted(ids, newest, &BTreeSet::from([name.clone()]))?;
            let meant = namesakes::meant(name, found.remove(name).unwrap_or_default(), options)?;
            let manifest = self.first_intact(meant.iter().map(|it| &it.manifest))?;

            return manifest.map(Some).ok_or_else(|| RestoreError::NoDeletedTopic(name.clone()));
        }

        let is_earlier = |id: &&ManifestId| {
            id.stamp.zip(options.until).is_some_and(|(stamp, until)| stamp.at <= until)
        };

        // The oldest one may be kept only as a spare, without all its objects.
        let age_ms = |id: &ManifestId| Some(options.now.0.saturating_sub(id.stamp?.at.0));
        let has_spare = ids.get(1).and_then(age_ms) >= Some(newest.image.delete_delay_ms());
        let whole = ids.iter().skip(has_spare.into());

        if let Some(of_that_time) = self.first_intact(whole.rev().filter(is_earlier))? {
            // If a take-over has followed, the records since are in the objects of the next generation.
            let mut later = ids.iter().filter(|id| **id > of_that_time.id).peekable();
            let is_last = later.peek().is_some_and(|id| id.generation > of_that_time.id.generation);

            return Ok(self.first_intact(later.filter(|_| is_last))?.or(Some(of_that_time)));
        }

        let mut found = self.deleted(ids, newest, &options.topics)?;
        let mut earliest = newest.id;
        for name in &options.topics {
            let mut all = found.remove(name).unwrap_or_default();
            all.extend(newest.image.topic(name).map(|it| Namesake::of(newest, it, None)));

            let meant = namesakes::meant(name, all, options)?;
            earliest = meant.map_or(earliest, |it| it.manifest.min(earliest));
        }
        self.first_intact([earliest].iter().filter(|id| **id != newest.id))
    }

    /// Returns the topics of these names that have been deleted, the latest first. The keys show after
    /// which manifests any topic was.
    fn deleted(
        &mut self,
        ids: &[ManifestId],
        newest: &ReadManifest,
        names: &BTreeSet<String>,
    ) -> Result<BTreeMap<String, Vec<Namesake>>, RestoreError> {
        let deletions = |id: &ManifestId| id.stamp.map(|stamp| stamp.deletions);
        let runs = ids.chunk_by(|id, next| id.stamp.is_some() && deletions(id) == deletions(next));
        let mut found: BTreeMap<String, Vec<Namesake>> = BTreeMap::new();

        for run in runs.rev().skip(1).filter(|_| !names.is_empty()) {
            let damaged = self.damaged.len();
            let Some(manifest) = self.first_intact(run.iter().rev())? else { continue };
            let mut is_needed = false;

            for topic in names.iter().filter_map(|name| manifest.image.topic(name)) {
                let known = found.entry(topic.name.clone()).or_default();

                if newest.image.topic_by_id(topic.id).is_none()
                    && known.iter().all(|it| it.id != topic.id)
                {
                    let generation = manifest.id.generation;
                    let notes = manifests::end_notes(self.store, self.owner, generation, topic.id)?;

                    known.push(Namesake::of(&manifest, topic, Some(&notes)));
                    is_needed = true;
                }
            }
            if !is_needed {
                self.damaged.truncate(damaged);
            }
        }
        Ok(found)
    }

    fn first_intact<'a>(
        &mut self,
        ids: impl Iterator<Item = &'a ManifestId>,
    ) -> Result<Option<ReadManifest>, RestoreError> {
        for id in ids {
            match ReadManifest::read(self.store, self.owner, *id) {
                Ok(manifest) => return Ok(Some(manifest)),
                Err(RemoteError::Missing(_)) => {}
                Err(damage @ RemoteError::Damaged { .. }) => self.damaged.push(damage),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(None)
    }
}

/// Returns a manifest that knows no topic, for a store of which only the records can be read.
fn empty(owner: Owner, damaged: Option<&ManifestId>, options: &RestoreOptions) -> ReadManifest {
    let generation = damaged.map_or(owner.generation, |id| id.generation);
    let mut image = MetadataImage::default();
    image.apply(&MetadataRecord::Remote(RemoteRecord::Identified(Owner { generation, ..owner })));

    ReadManifest {
        id: ManifestId { generation, number: Offset(0), stamp: None },
        head: ManifestHead { written_at: options.now, interval_ms: 0 },
        image,
    }
}
