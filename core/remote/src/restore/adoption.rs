//! Adds the objects to a manifest that it does not name: those that were uploaded after it, and those
//! that have the records of a missing one.
//!
//! An upload has only committed records, so it counts unless the manifest records a deletion, or a
//! later leader has uploaded its offsets.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::config::{BrokerConfig, TopicConfig};
use quipu_base::topic_names::is_internal;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::remote::catalog::RemoteRecord;
use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_metadata::cluster::remote::remote_log::{Purpose, RemoteChange, RemoteLog};
use quipu_protocol::ids::{BrokerId, LogId, Offset, TopicId};
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::ends::EndNote;
use quipu_storage::remote::keys::Owner;
use quipu_storage::remote::object::RemoteObject;
use quipu_storage::remote::segment::{SegmentName, SharedId};
use quipu_storage::remote::store::{ObjectStore, RemoteError, RemoteResult};
use quipu_storage::remote::upload::Uploaded;

use crate::inventory::candidates::{Candidates, usable_below};
use crate::inventory::listing::Listing;
use crate::inventory::manifests::{PAGE_KEYS, ReadManifest, end_notes};
use crate::restore::choice::{Choice, Deletion};
use crate::restore::options::RestoreOptions;
use crate::restore::overlap::{uncovered, with_uncovered};

/// The shared objects from before a manifest that are read, since their uploads may have been slow.
const SLOW_UPLOADS: usize = 100;
/// The most partitions that a topic gets for its objects.
const MAX_PARTITIONS: i32 = 200_000;

/// A manifest that is being completed.
pub(super) struct Adoption<'a> {
    store: &'a dyn ObjectStore,
    owner: Owner,
    now: Timestamp,
    config: BrokerConfig,
    listing: Listing,
    /// The generation whose objects are being added.
    generation: u32,
    /// In a later generation than the manifest's, the logs that it continues.
    continued: Option<BTreeSet<LogId>>,
    image: MetadataImage,
    /// The names that were made up for topics which no manifest knows.
    unnamed_topics: Vec<String>,
    /// Why objects from after the manifest could not be used.
    unreadable: Vec<RemoteError>,
    /// The deletion before which the cluster is restored.
    deletion: Option<&'a Deletion>,
}

/// The result.
pub(super) struct Adopted {
    pub(super) image: MetadataImage,
    pub(super) unnamed_topics: Vec<String>,
    pub(super) unreadable: Vec<RemoteError>,
    /// The records that the store lacked, some of which other objects may have had.
    pub(super) lacks: BTreeMap<LogId, Vec<Lack>>,
    /// The logs of deleted topics that have all records up to the deletion.
    pub(super) whole_ends: BTreeSet<LogId>,
}

impl<'a> Adoption<'a> {
    pub(super) fn run(
        store: &'a dyn ObjectStore,
        owner: Owner,
        choice: &'a Choice,
        options: &RestoreOptions,
    ) -> RemoteResult<Adopted> {
        let manifest = &choice.manifest;
        let mut adoption = Adoption {
            store,
            owner,
            now: options.now,
            config: manifest.image.restored_config(),
            listing: Listing::compare(
                store,
                owner,
                manifest.image.remote(),
                PAGE_KEYS,
                usize::MAX,
            )?,
            generation: manifest.id.generation,
            continued: None,
            image: manifest.image.clone(),
            unnamed_topics: Vec::new(),
            unreadable: Vec::new(),
            deletion: choice.deletion.as_ref(),
        };
        adoption.fill_lacks()?;

        let bound = choice.next.map(|id| manifest.image.remote().manifests.position_of(id.number));
        choice.later.iter().take(1).for_each(|next| adoption.add_topics_of(&next.image));

        // Before feature level 14, the objects after an older manifest may be of two histories.
        if choice.is_newest || manifest.id.stamp.is_some() {
            adoption.add_listed(manifest.position(), bound, choice.later.is_empty())?;
        }
        for later in &choice.later {
            adoption.add_named(later);
        }
        if let Some(last) = choice.later.last() {
            adoption.add_listed(last.position(), None, false)?;
        }
        if let Some(successor) = &choice.successor {
            adoption.continued = Some(adoption.add_named(successor));
            adoption.generation = successor.id.generation;
            adoption.add_listed(successor.position(), None, false)?;
        }

        let mut whole_ends = BTreeSet::new();
        for (topic, is_last) in &choice.deleted_topics {
            let is_wanted =
                manifest.image.topic_by_id(*topic).is_some_and(|it| options.wants(&it.name));

            // A restore to an earlier manifest leaves the later records out on purpose.
            if is_wanted && (*is_last || options.until.is_some()) {
                whole_ends.extend(adoption.add_ends(
                    manifest.id.generation,
                    *topic,
                    *is_last,
                    options,
                )?);
            }
        }

        let Adoption { image, unnamed_topics, unreadable, listing, .. } = adoption;
        Ok(Adopted { image, unnamed_topics, unreadable, lacks: listing.lacks, whole_ends })
    }

    /// Adds what the replicas of a topic have uploaded after its deletion. Unless the manifest `is_last`
    /// with that topic, the logs may end too early for that. Returns the logs that are whole.
    fn add_ends(
        &mut self,
        generation: u32,
        topic: TopicId,
        is_last: bool,
        options: &RestoreOptions,
    ) -> RemoteResult<Vec<LogId>> {
        let mut whole = Vec::new();

        for (log, ids) in end_notes(self.store, self.owner, generation, topic)? {
            let Some(best) = ids.iter().max() else { continue };
            let note = match EndNote::get(self.store, &self.owner.end_key(log, *best)) {
                Err(error) if error.is_of_object() => {
                    self.unreadable.push(error);
                    continue;
                }
                note => note?,
            };

            let from = note.segments.first().map_or(note.start, |first| first.id.base);
            if is_last {
                self.make_partition(log);
            } else if self.image.remote().log(log).is_none_or(|remote| remote.end < from) {
                continue;
            }

            if self.begin(log, from) {
                self.add_end(log, note, options.until.is_none());
                whole.extend(ids.iter().any(|id| id.is_whole).then_some(log));
            }
        }
        Ok(whole)
    }

    /// Adds the segments of a note, and perhaps deletes the records that the topic had no longer.
    fn add_end(&mut self, log: LogId, note: EndNote, takes_start: bool) {
        for segment in note.segments {
            if self.image.remote().log(log).is_some_and(|remote| segment.end > remote.end) {
                let found = Uploaded { segment, last_epoch: None, part: None };
                add_later(&mut self.image, log, found, None);
            }
        }

        if takes_start && self.image.remote().tier(log).is_none() {
            change(&mut self.image, log, RemoteChange::RaiseStart(note.start, self.now));
        }
    }

    /// Older objects of a compacted log would bring deleted keys back.
    fn fill_lacks(&mut self) -> RemoteResult<()> {
        let is_fillable = |log: &LogId| {
            let topic = self.image.topic_by_id(log.topic);
            topic.is_some_and(|topic| !TopicConfig::resolve(&self.config, &topic.configs).compacts)
        };
        if !self.listing.lacks.keys().any(is_fillable) {
            return Ok(());
        }

        let is_wanted = |log, name: SegmentName| {
            self.listing.may_fill_lack(log, name)
                && is_fillable(&log)
                && name.end <= usable_below(self.image.remote(), log, name.id.generation)
        };
        let shared: Vec<SharedId> = self.listing.shared_with_unnamed().collect();
        let mut candidates = Candidates::new(self.store, self.owner, self.now);
        candidates.collect(&self.listing, &shared, is_wanted)?;

        for (log, lacks) in self.listing.lacks.clone() {
            for lack in lacks {
                while let Some(remote) = self.image.remote().log(log)
                    && let Some(lack) = lack.remaining(remote)
                    && let Some(found) = candidates.take_at(log, lack.offsets.start)?
                {
                    if !remote.would_uncover(&found.segment) {
                        change(&mut self.image, log, RemoteChange::adding(found));
                    }
                }
            }
        }
        Ok(())
    }

    /// Adds the objects that were uploaded with the metadata from about `from` up to `bound`. If they are
    /// the last ones to be added, they may leave gaps and belong to unknown topics.
    fn add_listed(
        &mut self,
        from: Offset,
        bound: Option<Offset>,
        is_last: bool,
    ) -> RemoteResult<()> {
        let is_in_time = |generation, seen| {
            generation == self.generation && bound.is_none_or(|bound| seen < bound)
        };
        let all = self.listing.shared_with_unnamed();
        let shared: Vec<SharedId> = all.filter(|id| is_in_time(id.generation, id.seen)).collect();
        let first = shared.partition_point(|id| id.seen < from).saturating_sub(SLOW_UPLOADS);

        let catalog = self.image.remote();
        let is_wanted = |log: LogId, name: SegmentName| {
            is_in_time(name.id.generation, name.id.seen)
                && self.continued.as_ref().is_none_or(|logs| logs.contains(&log))
                && self.deletion.is_none_or(|it| it.may_precede(log.topic, name.id.seen))
                && Some(name.id.seen) > catalog.given_up(log.topic)
                && name.id.epoch >= self.image.complete_since(log)
                && match catalog.log(log) {
                    Some(remote) => name.end > remote.end,
                    None => name.id.seen >= from && name.id.seen > catalog.store.given_up_at,
                }
        };
        let mut candidates = Candidates::new(self.store, self.owner, self.now);
        candidates.collect(&self.listing, &shared[first..], is_wanted)?;

        for log in candidates.logs() {
            if is_last && bound.is_none() {
                self.make_partition(log);
            }
            self.extend(&mut candidates, log, is_last)?;
        }

        // An upload that has failed its verification was repeated, and another object has its records.
        let catalog = self.image.remote();
        let is_replaced = |log, name| catalog.log(log).is_some_and(|it| has_offsets_of(it, name));
        let segments =
            candidates.damaged.into_iter().filter(|(log, name, _)| !is_replaced(*log, *name));
        let tables = candidates.damaged_tables.into_iter().filter(|(id, _)| id.seen >= from);

        self.unreadable.extend(segments.map(|(.., why)| why).chain(tables.map(|(_, why)| why)));
        self.unreadable.dedup();
        Ok(())
    }

    /// Adds the segments of a later manifest, as far as they continue the logs. Returns those
    /// logs.
    fn add_named(&mut self, later: &ReadManifest) -> BTreeSet<LogId> {
        let catalog = later.image.remote();
        let mut continued = BTreeSet::new();

        for (log, remote) in catalog.logs() {
            let own = self.image.remote().log(*log);
            let known = own.map(|own| own.end);

            // A cluster forgets its forks once an operator has given their objects up.
            let last = own.and_then(|own| own.segments.backwards().next());
            let is_forked = known > Some(usable_below(catalog, *log, self.generation))
                && !last.is_some_and(|last| remote.segments.contains(last.name()));
            if is_forked
                || known.is_some_and(|end| end < remote.start)
                || !self.begin(*log, remote.start)
            {
                continue;
            }

            let from = self.image.remote().log(*log).and_then(|own| joint(own, remote));
            for segment in from.into_iter().flat_map(|from| remote.segments.after(from)) {
                if let Some(found) = catalog.described(segment) {
                    add_later(&mut self.image, *log, found, None);
                }
            }
            continued.insert(*log);
        }
        continued
    }

    fn extend(
        &mut self,
        candidates: &mut Candidates<'_>,
        log: LogId,
        may_leave_gaps: bool,
    ) -> RemoteResult<()> {
        let mut epoch = self.image.complete_since(log);
        let mut unjoined = None;

        loop {
            let end = self.image.remote().log(log).map(|remote| remote.end);
            let next = candidates.next_offset(log, end.unwrap_or_default(), epoch);
            let Some(from) =
                next.filter(|from| may_leave_gaps || end.is_none_or(|end| *from == end))
            else {
                self.unreadable.extend(unjoined.map(|object| why_unjoined(&object)));
                return Ok(());
            };
            let Some(found) = candidates.take_at(log, from)? else { continue };
            if found.segment.id.epoch < epoch || !self.begin(log, from) {
                continue;
            }

            let joined = with_uncovered(self.store, self.owner, self.image.remote(), log, found)?;
            let Some(all) = joined else {
                unjoined = Some(RemoteObject { owner: self.owner, log, segment: found.segment });
                continue;
            };

            epoch = found.segment.id.epoch;
            unjoined = unjoined.filter(|object| object.segment.end > found.segment.end);
            for it in all {
                change(&mut self.image, log, RemoteChange::adding(it));
            }
        }
    }

    /// Begins the remote log of a partition, unless it has one. Returns whether it has one then.
    fn begin(&mut self, log: LogId, start: Offset) -> bool {
        let topic = self.image.topic_by_id(log.topic);
        let Some(topic) = topic.filter(|_| self.image.partition(log).is_some()) else {
            return false;
        };

        if self.image.remote().log(log).is_none() {
            let tiering = TopicConfig::resolve(&self.config, &topic.configs).tiering;
            let is_tiered = tiering.is_enabled && !is_internal(&topic.name);
            let purpose = if is_tiered { Purpose::Tier } else { Purpose::Copy };
            let deleted_until = if start > Offset(0) { self.now } else { Timestamp(0) };

            change(&mut self.image, log, RemoteChange::Begin { purpose, start, deleted_until });
        }
        true
    }

    /// Adds the topics and partitions that were created before the next manifest.
    fn add_topics_of(&mut self, next: &MetadataImage) {
        for topic in next.topics() {
            if self.image.topic_by_id(topic.id).is_none() && self.image.topic(&topic.name).is_none()
            {
                self.image.apply(&MetadataRecord::TopicCreated {
                    id: topic.id,
                    name: topic.name.clone(),
                    replicas: Vec::new(),
                    configs: topic.configs.clone(),
                });
            }

            let known = self.image.topic_by_id(topic.id).map_or(0, |it| it.partitions.len());
            let replicas = topic.partitions.iter().skip(known).map(|it| it.target_replicas());
            let replicas = replicas.collect();
            self.image.apply(&MetadataRecord::PartitionsAdded { id: topic.id, replicas });
        }
    }

    /// Adds a partition that the manifest does not know. Nothing is known of its topic's configs, so its
    /// records never expire.
    fn make_partition(&mut self, log: LogId) {
        if !(0..MAX_PARTITIONS).contains(&log.partition) {
            return;
        }

        let id = log.topic;
        if self.image.topic_by_id(id).is_none() {
            let name = format!("restored-{id}");
            let configs = [("remote.storage.enable", "true"), ("retention.ms", "-1")];
            let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into();

            self.unnamed_topics.push(name.clone());
            self.image.apply(&MetadataRecord::TopicCreated {
                id,
                name,
                replicas: Vec::new(),
                configs,
            });
        }

        let known = self.image.topic_by_id(id).map_or(0, |topic| topic.partitions.len());
        let replicas = (known..=log.partition as usize).map(|_| vec![BrokerId(0)]).collect();
        self.image.apply(&MetadataRecord::PartitionsAdded { id, replicas });
    }
}

fn has_offsets_of(remote: &RemoteLog, name: SegmentName) -> bool {
    let offsets = name.id.base..name.end;

    remote.start <= offsets.start
        && offsets.end <= remote.end
        && remote.first_gap(offsets).is_none()
}

fn why_unjoined(object: &RemoteObject) -> RemoteError {
    RemoteError::Unavailable(format!(
        "the object {} overlaps one of an earlier leader, and may have other records",
        object.key()
    ))
}

/// Returns the offset from which the segments of a later log can take the place of a log's own. Merged
/// ones may begin within those, and must not replace the only one with earlier records.
fn joint(own: &RemoteLog, later: &RemoteLog) -> Option<Offset> {
    let mut from = own.end;

    while let Some(first) = later.segments.after(from).next().filter(|it| own.would_uncover(it)) {
        let replaced = own.segments.after(first.id.base).next()?;
        let start = own.offsets_of(&replaced).start;

        from = Some(start).filter(|start| (later.start..from).contains(start))?;
    }
    Some(from)
}

/// Adds a segment of a later manifest. Those overlap while a compacted log is uploaded anew, so the
/// segments that alone have earlier records stay, unless one is known to be `missing`.
pub(super) fn add_later(
    image: &mut MetadataImage,
    log: LogId,
    new: Uploaded,
    missing: Option<SegmentName>,
) {
    let catalog = image.remote();
    let earlier = catalog.log(log).into_iter().flat_map(|remote| uncovered(remote, new.segment));
    let kept = earlier.take_while(|segment| Some(segment.name()) != missing);
    let kept: Vec<Uploaded> = kept.filter_map(|segment| catalog.described(segment)).collect();

    for found in [new].into_iter().chain(kept) {
        change(image, log, RemoteChange::adding(found));
    }
}

/// Changes a remote log in the metadata of a restore.
pub(super) fn change(image: &mut MetadataImage, log: LogId, change: RemoteChange) {
    image.apply(&MetadataRecord::Remote(RemoteRecord::Changed { log, at: Offset(0), change }));
}
