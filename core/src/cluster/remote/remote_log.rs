//! The part of a partition that is in the remote storage, and the records that change it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::cluster::remote::manifest_numbers::ManifestNumbers;
use crate::cluster::remote::segment_list::SegmentList;
use crate::ids::{LeaderEpoch, LogId, Offset, TopicId};
use crate::log::Log;
use crate::storage::remote::keys::Owner;
use crate::storage::remote::object::RemoteObject;
use crate::storage::remote::owner::Claim;
use crate::storage::remote::segment::RemoteSegment;
use crate::time::Timestamp;

/// The most topics of which the catalog remembers that their objects were given up.
const MOST_GIVEN_UP: usize = 10_000;

/// The remote logs of all partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteCatalog {
    /// This cluster as the owner of its prefix, once a broker has had a store.
    pub owner: Option<Owner>,
    /// The numbers of its manifests.
    pub manifests: ManifestNumbers,
    logs: BTreeMap<LogId, RemoteLog>,
    /// The number of logs that have segments.
    logs_with_objects: u64,
    /// The topics that were deleted, or of which a remote log has ended. An unknown topic alone is no
    /// reason to delete objects: the metadata may have gone back in time.
    given_up: BTreeMap<TopicId, GivenUp>,
    /// How often that has happened.
    times_given_up: u64,
}

/// When objects of a topic were last given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct GivenUp {
    /// The place in the metadata log. That of a deleted topic is beyond all.
    at: Offset,
    /// Its number among all topics.
    turn: u64,
}

/// Why a partition has a remote log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// Its old records are only there. The remote log's start is the partition's.
    Tier,
    /// It is a copy for a restore. Consumers never read it, and its start follows the local one.
    Copy,
}

/// The objects of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteLog {
    /// What they are for.
    pub purpose: Purpose,
    /// The offset at which it began. No object below it is its own.
    pub began: Offset,
    /// The first offset that is not deleted.
    pub start: Offset,
    /// The offset at which the next upload begins. It is not below the start.
    pub end: Offset,
    /// The leader epoch of the batch before the end, if it is known.
    pub last_epoch: Option<LeaderEpoch>,
    /// The place in the metadata log of the last change that ends the uploads under way.
    pub changed_at: Offset,
    /// While the copy of a compacted log is uploaded anew: how far that has come.
    pub rewritten_to: Option<Offset>,
    /// The time up to which commit markers may have been deleted from the copy.
    pub deleted_until: Timestamp,
    /// The objects.
    pub segments: SegmentList,
}

/// A change of a remote log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteChange {
    /// It begins, or gets another purpose.
    Begin {
        /// Its purpose.
        purpose: Purpose,
        /// The start of the local log.
        start: Offset,
        /// The time up to which the local log may have lost markers.
        deleted_until: Timestamp,
    },
    /// The records below an offset are deleted, at this time.
    RaiseStart(Offset, Timestamp),
    /// An object was stored and verified. Its last batch has this leader epoch.
    Add(RemoteSegment, Option<LeaderEpoch>),
    /// All objects are about to be replaced by compacted ones, which may lack the markers up to this
    /// time.
    Rewrite(Timestamp),
    /// It ends, and its objects are given up.
    End,
}

/// A record of the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemoteRecord {
    /// The cluster has drawn the id with which it claims its prefix.
    Identified(Owner),
    /// A remote log has changed.
    Changed {
        /// The partition.
        log: LogId,
        /// The offset in the metadata log where the records of this decision begin.
        at: Offset,
        /// The change.
        change: RemoteChange,
    },
    /// The remote storage has a manifest from lost metadata. New ones get higher numbers.
    ManifestOvertaken {
        /// The offset of this record in the metadata log.
        at: Offset,
        /// The number of that manifest.
        number: Offset,
    },
}

impl RemoteCatalog {
    /// Returns the remote log of a partition.
    #[inline]
    pub fn log(&self, log: LogId) -> Option<&RemoteLog> {
        self.logs.get(&log)
    }

    /// Returns the remote log of a partition that is tiered.
    #[inline]
    pub fn tier(&self, log: LogId) -> Option<&RemoteLog> {
        self.log(log).filter(|remote| remote.purpose == Purpose::Tier)
    }

    /// Returns all remote logs.
    pub fn logs(&self) -> &BTreeMap<LogId, RemoteLog> {
        &self.logs
    }

    /// Returns the first offset of a partition in either tier, given its local log.
    #[inline]
    pub fn log_start(&self, local: &Log) -> Offset {
        self.tier(local.id()).map_or(local.start(), |tier| tier.start)
    }

    /// Returns the cluster's claim to its prefix.
    pub fn claim(&self) -> Option<Claim> {
        Some(Claim { owner: self.owner?, has_objects: self.logs_with_objects > 0 })
    }

    /// Returns the place in the metadata log up to which a topic's objects were given up, unless a
    /// remote log still names them.
    pub fn given_up(&self, topic: TopicId) -> Option<Offset> {
        self.given_up.get(&topic).map(|given_up| given_up.at)
    }

    /// Returns the object of a segment.
    pub fn object(&self, log: LogId, segment: RemoteSegment) -> Option<RemoteObject> {
        Some(RemoteObject { owner: self.owner?, log, segment })
    }

    pub(in crate::cluster) fn apply(&mut self, record: &RemoteRecord) {
        let (log, at, change) = match *record {
            RemoteRecord::Identified(owner) => return self.owner = Some(owner),
            RemoteRecord::ManifestOvertaken { at, number } => {
                return self.manifests.overtake(at, number);
            }
            RemoteRecord::Changed { log, at, change } => (log, at, change),
        };

        let remote = match (self.remove(log), change) {
            (_, RemoteChange::End) => return self.give_up(log.topic, at),
            (None, RemoteChange::Begin { purpose, start, deleted_until }) => {
                Some(RemoteLog::new(purpose, start, deleted_until))
            }
            (remote, _) => remote,
        };
        if let Some(mut remote) = remote {
            remote.apply(at, change);
            self.insert(log, remote);
        }
    }

    pub(in crate::cluster) fn topic_deleted(&mut self, topic: TopicId) {
        let logs: Vec<LogId> = self.logs.range(LogId::all_of(topic)).map(|(log, _)| *log).collect();
        if !logs.is_empty() {
            self.give_up(topic, Offset(i64::MAX));
        }

        logs.into_iter().for_each(|log| drop(self.remove(log)));
    }

    pub(in crate::cluster) fn insert(&mut self, log: LogId, remote: RemoteLog) {
        self.logs_with_objects += u64::from(!remote.segments.is_empty());
        self.logs.insert(log, remote);
    }

    fn give_up(&mut self, topic: TopicId, at: Offset) {
        self.times_given_up += 1;
        self.given_up.insert(topic, GivenUp { at, turn: self.times_given_up });

        if self.given_up.len() > MOST_GIVEN_UP {
            let oldest_kept = self.times_given_up - MOST_GIVEN_UP as u64 / 2;
            self.given_up.retain(|_, given_up| given_up.turn >= oldest_kept);
        }
    }

    fn remove(&mut self, log: LogId) -> Option<RemoteLog> {
        let remote = self.logs.remove(&log)?;
        self.logs_with_objects -= u64::from(!remote.segments.is_empty());
        Some(remote)
    }
}

impl RemoteLog {
    fn new(purpose: Purpose, start: Offset, deleted_until: Timestamp) -> RemoteLog {
        RemoteLog {
            purpose,
            began: start,
            start,
            end: start,
            last_epoch: None,
            changed_at: Offset(0),
            rewritten_to: None,
            deleted_until,
            segments: SegmentList::default(),
        }
    }

    /// Returns whether a local log has other records than the last object, or ends before it.
    pub fn is_lacking_in(&self, local: &Log) -> bool {
        let local_epoch = local.epochs().of(Offset(self.end.0 - 1));
        let has_diverged = local.start() < self.end
            && self.last_epoch.is_some_and(|epoch| local_epoch != Some(epoch));

        local.end() < self.end || has_diverged
    }

    /// Returns whether a local log starts beyond the objects of a tier. Until the leader has looked
    /// for the records in between, nobody knows where they are.
    pub fn leaves_gap_to(&self, local: &Log) -> bool {
        self.purpose == Purpose::Tier && self.end < local.start()
    }

    /// Returns the offset below which compaction may remove tombstones and markers. Above it, the
    /// objects would keep a deleted key.
    pub fn removable_below(&self) -> Offset {
        self.rewritten_to.unwrap_or(self.end)
    }

    /// Returns this log without the objects that end beyond an offset, for a restored cluster.
    pub(crate) fn restored_to(&self, offset: Offset) -> RemoteLog {
        let mut segments = self.segments.clone();
        segments.truncate(offset);

        let end = segments.backwards().next().map_or(self.start.min(offset), |last| last.end);
        RemoteLog {
            began: self.began.min(end),
            start: self.start.min(end),
            end,
            last_epoch: None,
            changed_at: Offset(0),
            rewritten_to: self.rewritten_to.filter(|to| *to < end),
            segments,
            ..*self
        }
    }

    fn apply(&mut self, at: Offset, change: RemoteChange) {
        let end = self.end;

        match change {
            RemoteChange::Begin { purpose, start, deleted_until } => {
                self.purpose = purpose;
                self.rewritten_to = None;
                self.raise_start(start, deleted_until);
            }
            RemoteChange::RaiseStart(start, now) => self.raise_start(start, now),
            RemoteChange::Add(segment, last_epoch) => self.add(segment, last_epoch),
            RemoteChange::Rewrite(deleted_until) => {
                self.rewritten_to = Some(self.start);
                self.deleted_until = self.deleted_until.max(deleted_until);
            }
            RemoteChange::End => {}
        }

        // Retention moves the start all the time, and must not keep a slow upload from counting.
        if self.end != end || !matches!(change, RemoteChange::RaiseStart(..)) {
            self.changed_at = at;
        }
        self.rewritten_to =
            self.rewritten_to.map(|to| to.max(self.start)).filter(|to| *to < self.end);
    }

    fn raise_start(&mut self, start: Offset, now: Timestamp) {
        self.start = self.start.max(start);

        if let Some(last) = self.segments.remove_below(self.start) {
            self.deleted_until = self.deleted_until.max(last.uploaded_at);
        }
        if self.start > self.end {
            self.end = self.start;
            self.last_epoch = None;
            self.deleted_until = self.deleted_until.max(now);
        }
    }

    fn add(&mut self, segment: RemoteSegment, last_epoch: Option<LeaderEpoch>) {
        if segment.id.base < self.end {
            self.rewritten_to = self.rewritten_to.map(|to| to.max(segment.end));
        }
        if segment.end > self.end {
            self.end = segment.end;
            self.last_epoch = last_epoch;
        }

        self.segments.insert(segment);
    }
}
