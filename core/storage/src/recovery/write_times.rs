//! The last write times of segments whose records have no timestamps. Retention uses these times
//! instead, as in Kafka.

use std::collections::BTreeMap;

use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;

use crate::disk::{Disk, DiskResult};
use crate::files::names;
use crate::ops::SegmentSpan;

/// Returns the last write times of the segments without timestamps, by base offset. A truncation by
/// recovery counts as a write. It happens only to segments that were written within a minute before
/// a crash.
pub(crate) fn written<D: Disk>(
    disk: &D,
    dir: &str,
    segments: &[SegmentSpan],
) -> DiskResult<BTreeMap<Offset, Timestamp>> {
    let untimed = segments.iter().filter(|span| span.bytes > 0 && span.max_timestamp.0 < 0);
    let file = |span: &SegmentSpan| names::file(dir, span.base, names::FileKind::Log);
    untimed.map(|span| Ok((span.base, disk.written_at(&file(span))?))).collect()
}
