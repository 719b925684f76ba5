//! Which records of a partition are uploaded next.

use std::ops::Range;

use crate::broker::metadata::state::Metadata;
use crate::cluster::remote::remote_log::{Purpose, RemoteLog};
use crate::config::TopicConfig;
use crate::ids::Offset;
use crate::log::Log;
use crate::log::roll_and_retention::Retention;
use crate::time::Timestamp;

/// So many small objects at the end of a remote log are merged into one. An object is small if as
/// many fit into a full one.
pub(super) const MERGED_AT_ONCE: usize = 32;
/// An upload may take so many bytes, however small its records seem to be.
const LEAST_ROOM_BYTES: usize = 4 << 20;

/// A partition that is led here, as its uploads see it.
#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub(super) remote: &'a RemoteLog,
    pub(super) local: &'a Log,
    pub(super) config: &'a TopicConfig,
    pub(super) object_bytes: usize,
}

impl<'a> Source<'a> {
    /// Returns a local log with its remote log, if it has one.
    pub(super) fn of(metadata: &'a Metadata, local: &'a Log) -> Option<Source<'a>> {
        Some(Source {
            remote: metadata.image().remote().log(local.id())?,
            local,
            config: metadata.topic_config(local.id().topic),
            object_bytes: metadata.config().remote.object_bytes,
        })
    }

    /// Returns the offsets of the next object, if one is due. The upload interval wants the records
    /// below `copy_to`.
    pub(super) fn next_range(&self, copy_to: Offset, now: Timestamp) -> Option<Range<Offset>> {
        if self.config.tiering.is_copy_disabled {
            return None;
        }

        let from = self.remote.end.max(self.local.start());
        let below = match self.remote.purpose {
            _ if from < copy_to => self.stable(),
            Purpose::Tier => self.tiered_below(now).min(self.stable()),
            Purpose::Copy => from,
        };

        if from < below {
            return Some(self.small_objects().unwrap_or(from)..below);
        }

        let from = self.remote.rewritten_to?.max(self.local.start());
        (from < self.remote.end && self.may_rewrite()).then_some(from..self.remote.end)
    }

    /// Returns whether the copy of a compacted log has grown so that it is uploaded anew: to twice
    /// the size of the log, or to many small objects.
    pub(super) fn needs_rewrite(&self) -> bool {
        let small_bytes = (self.object_bytes / MERGED_AT_ONCE) as u64;
        let bytes = self.remote.segments.bytes();
        let is_large = bytes > 2 * self.local.segments().bytes() + small_bytes;
        let is_scattered =
            self.remote.segments.len() as u64 > MERGED_AT_ONCE as u64 + 2 * bytes / small_bytes;

        self.config.compacts
            && self.remote.purpose == Purpose::Copy
            && self.remote.rewritten_to.is_none()
            && self.may_rewrite()
            && (is_large || is_scattered)
    }

    /// Returns the most bytes for an object with these offsets. Small ones leave the memory to others.
    pub(super) fn room_for(&self, range: &Range<Offset>) -> usize {
        let offsets = (self.local.end() - self.local.start()).max(1) as u128;
        let bytes = u128::from(self.local.segments().bytes());
        let expected = bytes * (range.end - range.start) as u128 / offsets;

        let room = usize::try_from(2 * expected).unwrap_or(usize::MAX);
        room.max(LEAST_ROOM_BYTES).min(self.object_bytes)
    }

    /// Returns the offset below which all transactions have ended, and the disk has the records.
    pub(super) fn stable(&self) -> Offset {
        self.local.last_stable_offset().min(self.local.flushed())
    }

    /// Returns the end of the segments that tiering wants: closed ones after their lag, and any
    /// whose local retention is over.
    fn tiered_below(&self, now: Timestamp) -> Offset {
        let tiering = &self.config.tiering;
        let expired = |keep| self.local.segments().expired(keep, now, self.local.end());

        let closed = self.local.segments().closed().last().map(|(_, end)| end);
        let lag = Retention {
            age_ms: Some(tiering.lag_ms).filter(|ms| *ms >= 0),
            bytes: u64::try_from(tiering.lag_bytes).ok(),
        };
        let lagged = if tiering.lag_ms == 0 { closed } else { expired(lag).min(closed) };

        lagged.max(expired(local_retention(self.config))).unwrap_or_default()
    }

    /// Returns where a run of small objects at the end begins, if the next object is to replace it.
    /// A compacted log may have lost tombstones there that older objects still need.
    fn small_objects(&self) -> Option<Offset> {
        let least = self.local.start().max(self.local.compacted_below());
        let last = self.remote.segments.backwards().take(MERGED_AT_ONCE);
        let mut small = last.take_while(|segment| {
            segment.bytes as usize <= self.object_bytes / MERGED_AT_ONCE && segment.id.base >= least
        });

        small.nth(MERGED_AT_ONCE - 1).map(|first| first.id.base).filter(|_| !self.config.compacts)
    }

    /// A compacted piece may replace objects only if the records that have superseded theirs are in
    /// other objects.
    fn may_rewrite(&self) -> bool {
        (self.local.compacted_below()..=self.stable()).contains(&self.remote.end)
    }
}

/// Returns the limits on the local part of a tiered log.
pub(super) fn local_retention(config: &TopicConfig) -> Retention {
    Retention {
        age_ms: config.tiering.local_age_ms(config.retention_ms),
        bytes: config.tiering.local_size(config.retention_bytes),
    }
}
