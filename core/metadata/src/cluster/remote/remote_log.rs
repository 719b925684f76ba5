//! The part of a partition that is in the remote storage, and its changes.

use std::ops::Range;

use quipu_log::log::Log;
use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_protocol::mix::mix;
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::segment::{Part, RemoteSegment};
use quipu_storage::remote::upload::Uploaded;
use serde::{Deserialize, Serialize};

use crate::cluster::remote::segment_list::SegmentList;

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
    /// [`RemoteChange::Add`] for a segment in a shared object. This and the following ones need feature
    /// level 14.
    AddShared(RemoteSegment, Option<LeaderEpoch>, Part),
    /// A sweep has copied records into a new segment.
    Replace {
        /// That segment.
        segment: RemoteSegment,
        /// Its place, if it is in a shared object.
        part: Option<Part>,
        /// The [`RemoteLog::fingerprint`] of its offsets, when the sweep planned it.
        of: u64,
    },
    /// Uploads go on at a later offset, and leave a gap.
    Skip {
        /// That offset.
        to: Offset,
        /// True if the disk has given the records up, so the metadata has forgotten their objects.
        /// Otherwise they are damaged.
        is_forgotten: bool,
    },
}

impl RemoteChange {
    /// Returns the change that adds the segment of an upload.
    pub fn adding(uploaded: Uploaded) -> RemoteChange {
        match uploaded.part {
            Some(part) => RemoteChange::AddShared(uploaded.segment, uploaded.last_epoch, part),
            None => RemoteChange::Add(uploaded.segment, uploaded.last_epoch),
        }
    }

    /// Returns the segment that it adds, with its place if that is in a shared object.
    pub fn segment(&self) -> Option<(RemoteSegment, Option<Part>)> {
        let (segment, part) = match *self {
            RemoteChange::Add(segment, _) => (segment, None),
            RemoteChange::AddShared(segment, _, part) => (segment, Some(part)),
            RemoteChange::Replace { segment, part, .. } => (segment, part),
            RemoteChange::Begin { .. }
            | RemoteChange::RaiseStart(..)
            | RemoteChange::Rewrite(_)
            | RemoteChange::End
            | RemoteChange::Skip { .. } => return None,
        };

        Some((RemoteSegment { position: part.map(|part| part.position), ..segment }, part))
    }
}

impl RemoteLog {
    pub(super) fn new(purpose: Purpose, start: Offset, deleted_until: Timestamp) -> RemoteLog {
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

    /// Returns whether a local log starts beyond the objects of a tier. Only a sweep can find the
    /// records in between.
    pub fn leaves_gap_to(&self, local: &Log) -> bool {
        self.purpose == Purpose::Tier && self.end < local.start()
    }

    /// Returns the offsets that are read from one of its segments: those that no earlier one has.
    pub fn offsets_of(&self, segment: &RemoteSegment) -> Range<Offset> {
        self.covered_to(segment.end + -1).max(segment.id.base)..segment.end
    }

    /// Returns the first offsets of a range that no segment has.
    pub fn first_gap(&self, within: Range<Offset>) -> Option<Range<Offset>> {
        let below = within.end.min(self.end);
        let mut next = within.start.max(self.start);

        for segment in self.segments.after(next) {
            if segment.id.base > next || next >= below {
                return (next < below).then(|| next..segment.id.base.min(below));
            }
            next = segment.end;
        }
        (next < below).then_some(next..below)
    }

    /// Returns a number that changes with the segments that end within some offsets.
    pub fn fingerprint(&self, offsets: Range<Offset>) -> u64 {
        let within = self.segments.after(offsets.start).take_while(|it| it.end <= offsets.end);
        let numbers = within.flat_map(|it| [it.end.0, it.id.seen.0, it.id.attempt.into()]);

        numbers.fold(0, |sum, number| mix(sum ^ number as u64))
    }

    /// Returns whether a new segment would replace one that alone has earlier records.
    pub fn would_uncover(&self, new: &RemoteSegment) -> bool {
        let first = self.segments.after(new.id.base).next().filter(|first| first.end <= new.end);

        first.is_some_and(|first| self.offsets_of(&first).start < new.id.base)
    }

    /// Returns the end of the segments that end at an offset or before it.
    fn covered_to(&self, offset: Offset) -> Offset {
        self.segments.before(offset).map_or(self.start, |last| last.end.max(self.start))
    }

    /// Returns the offset below which compaction may remove tombstones and markers. Above it, the
    /// objects would keep a deleted key.
    pub fn removable_below(&self) -> Offset {
        self.rewritten_to.unwrap_or(self.end)
    }

    /// Returns this log without the objects that end beyond an offset, for a restored cluster.
    pub fn restored_to(&self, offset: Offset) -> RemoteLog {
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

    /// Applies a change, and returns the segments that it removes.
    pub(super) fn apply(&mut self, at: Offset, change: RemoteChange) -> Vec<RemoteSegment> {
        let end = self.end;
        let added = change.segment().map(|(segment, _)| segment);
        let mut removed = added.map(|segment| self.segments.insert(segment)).unwrap_or_default();

        match change {
            RemoteChange::Begin { purpose, start, deleted_until } => {
                self.purpose = purpose;
                self.rewritten_to = None;
                removed = self.raise_start(start, deleted_until);
            }
            RemoteChange::RaiseStart(start, now) => removed = self.raise_start(start, now),
            RemoteChange::Add(segment, last_epoch)
            | RemoteChange::AddShared(segment, last_epoch, _) => self.added(segment, last_epoch),
            RemoteChange::Rewrite(deleted_until) => {
                self.rewritten_to = Some(self.start);
                self.deleted_until = self.deleted_until.max(deleted_until);
            }
            RemoteChange::Skip { to, .. } => {
                self.end = self.end.max(to);
                self.last_epoch = None;
            }
            RemoteChange::End | RemoteChange::Replace { .. } => {}
        }

        // Retention and sweeps go on all the time, and must not keep a slow upload from counting.
        let is_routine =
            matches!(change, RemoteChange::RaiseStart(..) | RemoteChange::Replace { .. });
        if self.end != end || !is_routine {
            self.changed_at = at;
        }
        self.rewritten_to =
            self.rewritten_to.map(|to| to.max(self.start)).filter(|to| *to < self.end);
        removed
    }

    fn raise_start(&mut self, start: Offset, now: Timestamp) -> Vec<RemoteSegment> {
        self.start = self.start.max(start);
        let removed = self.segments.remove_below(self.start);

        if let Some(last) = removed.last() {
            self.deleted_until = self.deleted_until.max(last.uploaded_at);
        }
        if self.start > self.end {
            self.end = self.start;
            self.last_epoch = None;
            self.deleted_until = self.deleted_until.max(now);
        }
        removed
    }

    fn added(&mut self, segment: RemoteSegment, last_epoch: Option<LeaderEpoch>) {
        if segment.id.base < self.end {
            self.rewritten_to = self.rewritten_to.map(|to| to.max(segment.end));
        }
        if segment.end > self.end {
            self.end = segment.end;
            self.last_epoch = last_epoch;
        }
    }
}
