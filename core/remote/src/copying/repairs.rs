//! What a leader does about records that the store lacks: sweeps and checks find those.
//!
//! It uploads them again if its disk has them, and keeps them on the disk until then. A sweep looks for
//! the others in objects that the metadata has forgotten.

use std::ops::Range;

use quipu_metadata::cluster::remote::lacks::Lack;
use quipu_protocol::ids::Offset;

use crate::LedLog;
use crate::copying::upload_plan::Source;

/// Returns what the store lacks of a partition, except for records that are damaged on the disk too.
pub(crate) fn lacks<'a>(source: &'a Source<'_>, led: &LedLog) -> impl Iterator<Item = Lack> + 'a {
    let checked = led.checked.failed.as_ref().and_then(|lack| lack.remaining(source.remote));
    let all = source.catalog.lacks(source.local.id());

    all.filter(|lack| lack.segment.is_some() || !source.is_beyond_repair).chain(checked)
}

/// Returns the first offsets to upload again.
pub(crate) fn next_range(source: &Source<'_>, led: &LedLog) -> Option<Range<Offset>> {
    let on_disk = lacks(source, led)
        .map(|lack| lack.offsets)
        .filter(|offsets| offsets.start >= source.local.start() && offsets.end <= source.stable());

    on_disk.min_by_key(|offsets| offsets.start).filter(|_| !source.is_compacted_copy())
}

/// Returns the offset from which the disk must keep its records, since the catalog lacks them. Damaged
/// ones stay too: their bytes are all that is left, and health reports them.
pub(crate) fn kept_from(source: &Source<'_>) -> Offset {
    let all = source.catalog.lacks(source.local.id());
    let on_disk = all.filter(|lack| lack.offsets.end > source.local.start());

    on_disk.map(|lack| lack.offsets.start).fold(source.remote.end, Offset::min)
}

/// Returns whether the copy of a compacted log must be uploaded anew. The log may have lost tombstones
/// that only missing or forgotten objects have, and older objects would bring their keys back.
pub(crate) fn needs_rewrite(source: &Source<'_>, led: &LedLog) -> bool {
    let is_passed =
        |lack: Lack| source.remote.rewritten_to.is_none_or(|to| lack.offsets.start < to);

    source.is_compacted_copy() && (led.is_compacted_ahead || lacks(source, led).any(is_passed))
}

/// Returns the end of the first offsets of a tier, if neither the disk nor any object has them. They
/// were deleted, before the partition was tiered or by lost metadata.
pub(crate) fn deleted_to(source: &Source<'_>) -> Option<Offset> {
    let mut gaps = source.catalog.lacks(source.local.id()).filter(|it| it.segment.is_none());
    let first = gaps.find(|gap| gap.is_searched && gap.offsets.start == source.remote.start)?;

    Some(first.offsets.end.min(source.local.start()))
}

/// Describes the first lack that the disk cannot make up for, and that keeps consumers waiting.
pub(crate) fn describe(source: &Source<'_>, led: &LedLog) -> Option<String> {
    let Source { catalog, local, remote, .. } = *source;
    let blocks = |lack: &Lack| lack.segment.is_some() || !lack.is_searched;
    let all = lacks(source, led).filter(|_| catalog.tier(local.id()).is_some());
    let mut all = all.filter(|lack| lack.offsets.start < local.start() && blocks(lack));

    let lack = all.next()?;
    let last = all.map(|other| other.offsets.end).max().filter(|end| *end > lack.offsets.end);
    let others = last.map_or(String::new(), |end| format!(", as are others up to offset {end}"));
    let Range { start, end } = lack.offsets;
    let segment = lack.segment.and_then(|_| remote.segments.after(start).next());

    Some(match segment.and_then(|segment| catalog.object(local.id(), segment)) {
        Some(object) => format!(
            "cannot be read between the offsets {start} and {end}: the object {} is missing or \
             damaged{others}. Put it back, move the consumers past it, or give it up with `quipu \
             topic delete-records`",
            object.key()
        ),
        None => format!(
            "has no object for the offsets from {start} to {end}, since the metadata has gone back in \
             time. Their consumers and the retention wait until a sweep has searched the remote storage for them"
        ),
    })
}
