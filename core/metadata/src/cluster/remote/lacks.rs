//! Records that a remote log should have, and that the store lacks.

use std::ops::Range;

use quipu_protocol::ids::Offset;
use quipu_storage::remote::segment::{RemoteSegment, SegmentId, SegmentName};
use serde::{Deserialize, Serialize};

use crate::cluster::remote::remote_log::RemoteLog;

/// Offsets that cannot be read from the remote storage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lack {
    /// The offsets.
    pub offsets: Range<Offset>,
    /// Their segment, if that is missing or damaged. Without one, they are a gap between segments.
    pub segment: Option<SegmentId>,
    /// Whether a sweep has found no other object with them.
    pub is_searched: bool,
}

impl Lack {
    /// Returns the lack of a segment.
    pub fn of(remote: &RemoteLog, segment: &RemoteSegment) -> Lack {
        Lack { offsets: remote.offsets_of(segment), segment: Some(segment.id), is_searched: false }
    }

    /// Returns the lack of some offsets that no segment has.
    pub fn gap(offsets: Range<Offset>) -> Lack {
        Lack { offsets, segment: None, is_searched: false }
    }

    /// Returns the first offsets that are still lacking, after uploads and deletions.
    pub fn remaining(&self, remote: &RemoteLog) -> Option<Lack> {
        let offsets = match self.segment {
            None => remote.first_gap(self.offsets.clone())?,
            Some(id) => {
                let name = SegmentName { id, end: self.offsets.end };
                let segment = remote.segments.after(name.end + -1).next();

                remote.offsets_of(&segment.filter(|segment| segment.name() == name)?)
            }
        };

        Some(Lack { offsets, ..*self })
    }

    /// Returns whether a segment has some of these offsets.
    pub fn overlaps(&self, name: SegmentName) -> bool {
        name.id.base < self.offsets.end && name.end > self.offsets.start
    }
}
