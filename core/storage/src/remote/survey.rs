//! A survey: whether the objects of a partition are those that the metadata names.
//!
//! They differ if the metadata has gone back in time. It then names objects that were merged and
//! deleted later, and lacks the objects of records that have left the disks.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quipu_protocol::ids::{LogId, Offset};

use crate::remote::keys::{Named, Owner};
use crate::remote::segment::SegmentName;
use crate::remote::store::{ObjectStore, RemoteResult};

const PAGE_KEYS: usize = 1_000;
/// The most objects that are offered for one gap.
const MOST_SOURCES: usize = 8;

/// What the metadata and the disk say of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// The partition.
    pub log: LogId,
    /// Its last segments in the metadata, in order.
    pub named: Vec<SegmentName>,
    /// The offset below which nothing needs an object.
    pub start: Offset,
    /// The end of the segments in the metadata.
    pub end: Offset,
    /// The start of the local log.
    pub local_start: Offset,
    /// The place in the metadata up to which the objects of the topic were given up.
    pub given_up: Option<Offset>,
}

/// The first thing that a survey finds wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// Nothing that can be repaired.
    Nothing {
        /// Whether an object reaches beyond the end in the metadata.
        has_later_objects: bool,
    },
    /// The object of an offset is missing, and the local log has its records.
    OnDisk(Offset),
    /// Neither the local log nor an object in the metadata has these offsets.
    Gap {
        /// The first one.
        from: Offset,
        /// The one after the last.
        below: Offset,
        /// The other objects that have the first one, the newest first.
        sources: Vec<SegmentName>,
    },
}

impl Survey {
    pub(crate) fn run(&self, owner: Owner, store: &dyn ObjectStore) -> RemoteResult<Finding> {
        let listed = self.list(owner, store)?;

        // The sweep deletes no object that reaches beyond the end, so these stay while they are needed.
        let is_later = |name: &SegmentName| {
            name.end > self.end
                && name.id.generation == owner.generation
                && Some(name.id.seen) > self.given_up
        };
        let mut later: Vec<SegmentName> = listed.iter().copied().filter(is_later).collect();
        later.sort_by_key(|name| Reverse((name.id.seen, name.end)));

        let sources_of = |offset| -> Vec<SegmentName> {
            let all = later.iter().copied().filter(|name| name.id.base <= offset);
            all.take(MOST_SOURCES).collect()
        };

        for from in self.missing(&listed) {
            let sources = sources_of(from);

            if from >= self.local_start {
                return Ok(Finding::OnDisk(from));
            } else if !sources.is_empty() {
                return Ok(Finding::Gap { from, below: self.local_start, sources });
            }
        }

        let from = self.end.max(self.start);
        if from >= self.local_start {
            return Ok(Finding::Nothing { has_later_objects: !later.is_empty() });
        }

        let sources = sources_of(from);
        let next = later.iter().map(|name| name.id.base).min().filter(|_| sources.is_empty());
        let below = next.map_or(self.local_start, |next| next.min(self.local_start));
        Ok(Finding::Gap { from, below, sources })
    }

    /// Returns the first offset of each missing object that no object before it has.
    fn missing(&self, listed: &BTreeSet<SegmentName>) -> Vec<Offset> {
        let mut missing = Vec::new();
        let mut covered = self.start;

        for name in &self.named {
            if listed.contains(name) {
                covered = covered.max(name.end);
            } else if covered < name.end {
                missing.push(covered.max(name.id.base));
            }
        }
        missing
    }

    /// Lists the objects from the first named one on, until one begins beyond the end.
    fn list(&self, owner: Owner, store: &dyn ObjectStore) -> RemoteResult<BTreeSet<SegmentName>> {
        let directory = owner.segments(self.log);
        let first = self.named.iter().map(|name| name.id.base).min();
        let mut after = first.map(|base| owner.segments_at(self.log, base));
        let mut listed = BTreeSet::new();

        loop {
            let mut page = store.list(&directory, after.as_deref(), PAGE_KEYS)?;
            listed.extend(page.iter().filter_map(|key| match owner.parse(key)? {
                Named::Segment(_, name) => Some(name),
                Named::Manifest(_) => None,
            }));

            let is_beyond = listed.last().is_some_and(|last| last.id.base > self.end);
            if page.len() < PAGE_KEYS || is_beyond {
                return Ok(listed);
            }
            after = page.pop();
        }
    }
}
