//! The listing of a whole store, compared with a catalog.

use std::collections::{BTreeMap, BTreeSet};

use quipu_metadata::cluster::remote::catalog::RemoteCatalog;
use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_metadata::cluster::remote::remote_log::RemoteLog;
use quipu_protocol::ids::{LogId, Offset, TopicId};
use quipu_storage::remote::keys::{ManifestId, Named, Owner};
use quipu_storage::remote::segment::{SegmentName, SharedId};
use quipu_storage::remote::store::{ObjectStore, RemoteResult};

use crate::inventory::manifests::for_each_key;

/// The differences between a store and a catalog.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// The number of requests that it has taken.
    pub(crate) pages: usize,
    /// All manifests, the oldest first.
    pub(crate) manifests: Vec<ManifestId>,
    /// The objects of single partitions that the catalog does not name.
    pub(crate) unnamed: BTreeMap<LogId, Vec<SegmentName>>,
    /// The shared objects of which it names no segment, the oldest first.
    pub(crate) unnamed_shared: BTreeSet<SharedId>,
    /// The objects with the ends of deleted logs, each with its topic and its generation.
    pub(crate) ends: Vec<(TopicId, u32, Named)>,
    /// The shared objects of which it names only some segments.
    partly_named_shared: BTreeSet<SharedId>,
    /// The records that it names or has skipped, and that the store lacks.
    pub(crate) lacks: BTreeMap<LogId, Vec<Lack>>,
}

/// The objects that a catalog names, and that are there.
#[derive(Default)]
struct Present {
    /// The end offsets of those of each partition.
    ends: BTreeMap<LogId, Vec<Offset>>,
    shared: BTreeSet<SharedId>,
}

impl Listing {
    /// Lists the store. The catalog must be older than the listing, or its newest objects would
    /// count as missing. Beyond `most_missing` of those, one lack spans all others of a partition.
    pub(crate) fn compare(
        store: &dyn ObjectStore,
        owner: Owner,
        catalog: &RemoteCatalog,
        page_keys: usize,
        mut most_missing: usize,
    ) -> RemoteResult<Listing> {
        let is_named = |log, name| catalog.log(log).is_some_and(|it| it.segments.contains(name));
        let mut listing = Listing::default();
        let mut present = Present::default();

        let take = |named| match named {
            Named::Manifest(id) => listing.manifests.push(id),
            Named::Segment(log, name) if is_named(log, name) => {
                present.ends.entry(log).or_default().push(name.end)
            }
            Named::Segment(log, name) => listing.unnamed.entry(log).or_default().push(name),
            Named::EndSegment(log, name) => {
                listing.ends.push((log.topic, name.id.generation, named))
            }
            Named::EndNote(log, id) => listing.ends.push((log.topic, id.generation, named)),
            Named::Shared(id) => match catalog.store.shared.all().get(&id) {
                Some(object) => {
                    present.shared.insert(id);
                    listing.partly_named_shared.extend((object.used < object.parts).then_some(id));
                }
                None => drop(listing.unnamed_shared.insert(id)),
            },
        };
        listing.pages = for_each_key(store, owner, &owner.directory(), page_keys, take)?;

        for (log, remote) in catalog.logs() {
            let lacks = present.take_lacks(*log, remote, &mut most_missing);
            listing.lacks.extend((!lacks.is_empty()).then_some((*log, lacks)));
        }
        Ok(listing)
    }

    /// Returns the shared objects with segments that the catalog does not name, the oldest first. The
    /// segments of one object are recorded one by one, so a catalog may be from between two of them.
    pub(crate) fn shared_with_unnamed(&self) -> impl Iterator<Item = SharedId> + '_ {
        self.unnamed_shared.union(&self.partly_named_shared).copied()
    }

    /// Returns whether a segment has offsets that the store lacks.
    pub(crate) fn may_fill_lack(&self, log: LogId, name: SegmentName) -> bool {
        self.lacks.get(&log).is_some_and(|lacks| lacks.iter().any(|lack| lack.overlaps(name)))
    }
}

impl Present {
    fn take_lacks(&mut self, log: LogId, remote: &RemoteLog, room: &mut usize) -> Vec<Lack> {
        let mut ends = self.ends.remove(&log).unwrap_or_default();
        let mut lacks = Vec::new();
        let mut others: Option<Lack> = None;
        let mut next = remote.start;
        ends.sort_unstable();

        for segment in remote.segments.after(remote.start) {
            let is_there = match segment.shared() {
                Some(id) => self.shared.contains(&id),
                None => ends.binary_search(&segment.end).is_ok(),
            };

            lacks.extend((next < segment.id.base).then(|| Lack::gap(next..segment.id.base)));
            if !is_there && *room > 0 {
                *room -= 1;
                lacks.push(Lack::of(remote, &segment));
            } else if !is_there {
                others.get_or_insert_with(|| Lack::of(remote, &segment)).offsets.end = segment.end;
            }
            next = segment.end;
        }

        lacks.extend((next < remote.end).then(|| Lack::gap(next..remote.end)));
        lacks.extend(others);
        lacks
    }
}
