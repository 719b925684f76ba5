//! How many bytes of a log are not committed yet. Retention must not count them: they may be
//! truncated, and the records that had to make room for them would not come back.
//!
//! The position of the high watermark in its segment is known only to the disk. So the log notes
//! its size now and then, and counts that size as committed once the high watermark has passed it.

use quipu_protocol::ids::Offset;

use crate::log::roll_and_retention::Segments;

/// Two earlier sizes of a log.
#[derive(Debug, Default)]
pub(super) struct CommittedBytes {
    /// The last one that was committed.
    reached: Option<Size>,
    /// The one after it.
    awaited: Option<Size>,
}

/// The size of the active segment when the log ended at an offset.
#[derive(Clone, Copy, Debug)]
struct Size {
    end: Offset,
    base: Offset,
    bytes: u64,
}

impl CommittedBytes {
    /// Notes the high watermark of a log with these segments and this end.
    pub(super) fn note(&mut self, segments: &Segments, high: Offset, end: Offset) {
        if self.awaited.is_none_or(|size| size.end <= high) {
            let active = segments.active_span();
            let size = Size { end, base: active.base, bytes: active.bytes };

            self.reached = self.awaited.replace(size);
        }
    }

    /// Returns an upper bound of the bytes between the high watermark and the end.
    pub(super) fn most_uncommitted(&self, segments: &Segments, high: Offset, end: Offset) -> u64 {
        if high == end {
            return 0;
        }

        let base = segments.bases_from(Offset(0)).take_while(|base| *base <= high).last();
        let is_committed = |size: &Size| size.end <= high && Some(size.base) == base;
        let committed = [self.awaited, self.reached].into_iter().flatten().find(is_committed);

        let from_segment_on = segments.most_bytes_from(high, u64::MAX);
        from_segment_on.saturating_sub(committed.map_or(0, |size| size.bytes))
    }
}
