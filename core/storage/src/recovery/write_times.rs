//! The last write times of segments. Retention goes by them if records have no timestamps, as in
//! Kafka, and keeps what was just written.

use std::collections::BTreeMap;

use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;

use crate::disk::{Disk, DiskResult};
use crate::files::names;
use crate::ops::SegmentSpan;

/// Returns the last write times of the segments with batches, by base offset. A truncation by
/// recovery counts as a write. It happens only to segments that were written within a minute before
/// a crash.
pub(crate) fn written<D: Disk>(
    disk: &D,
    dir: &str,
    segments: &[SegmentSpan],
) -> DiskResult<BTreeMap<Offset, Timestamp>> {
    let written = segments.iter().filter(|span| span.bytes > 0);
    let file = |span: &SegmentSpan| names::file(dir, span.base, names::FileKind::Log);
    written.map(|span| Ok((span.base, disk.written_at(&file(span))?))).collect()
}
