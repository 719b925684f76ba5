//! How many bytes of a log are not committed yet. Retention must not count them: they may be
//! truncated, and the records that had to make room for them would not come back.
//!
//! The position of the high watermark in its segment is known only to the disk. So the log notes
//! its size now and then, and counts that size as committed once the high watermark has passed it.

use quipu_protocol::ids::Offset;

use crate::log::Log;
use crate::log::roll_and_retention::Retention;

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

impl Log {
    /// Returns limits under which only committed bytes make older segments expire.
    pub fn counting_committed(&self, keep: Retention) -> Retention {
        let bytes = keep.bytes.map(|limit| limit.saturating_add(self.most_uncommitted_bytes()));

        Retention { bytes, ..keep }
    }

    /// Notes that the high watermark has risen.
    pub(super) fn note_committed_bytes(&mut self) {
        let CommittedBytes { reached, awaited } = &mut self.committed_bytes;

        if awaited.is_none_or(|size| size.end <= self.high) {
            let active = self.segments.active_span();
            *reached =
                awaited.replace(Size { end: self.end, base: active.base, bytes: active.bytes });
        }
    }

    fn most_uncommitted_bytes(&self) -> u64 {
        if self.high == self.end {
            return 0;
        }

        let base = self.segments.bases_from(Offset(0)).take_while(|base| *base <= self.high).last();
        let sizes = [self.committed_bytes.awaited, self.committed_bytes.reached];
        let is_committed = |size: &Size| size.end <= self.high && Some(size.base) == base;
        let committed = sizes.into_iter().flatten().find(is_committed).map_or(0, |size| size.bytes);

        self.segments.most_bytes_from(self.high, u64::MAX).saturating_sub(committed)
    }
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{LeaderEpoch, LogId};
    use quipu_protocol::record::BatchBuilder;
    use quipu_protocol::time::Timestamp;

    use super::*;
    use crate::log::AppendContext;
    use crate::log::roll_and_retention::RollParams;
    use crate::log::tail::TailSpace;

    #[test]
    fn limit_grows_by_the_uncommitted_batches() {
        let mut log = Log::empty(LogId::METADATA);
        let mut space = TailSpace::new(1 << 20);
        let shape = RollParams { bytes: 1 << 20, age_ms: i64::MAX };
        let context = AppendContext { epoch: LeaderEpoch(0), shape, at: Timestamp(1) };

        let mut append = |log: &mut Log| {
            let mut builder = BatchBuilder::new();
            builder.push(Timestamp(1), None, Some(b"v"));
            log.append(&mut builder.build(), &context, &mut space);
        };
        let limit = |log: &Log| log.counting_committed(Retention { age_ms: None, bytes: Some(5) });

        append(&mut log);
        let batch = log.segments().bytes();
        assert_eq!(limit(&log).bytes, Some(5 + batch));

        log.raise_high(Offset(1));
        assert_eq!(limit(&log).bytes, Some(5));

        // Under a steady load, the high watermark never reaches the end.
        append(&mut log);
        for high in 2..20 {
            append(&mut log);
            log.raise_high(Offset(high));
            assert!((Some(5 + batch)..=Some(5 + 2 * batch)).contains(&limit(&log).bytes));
        }
    }
}
