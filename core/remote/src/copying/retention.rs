//! The retention of a tiered partition: of the whole log, and of its local part.

use quipu_log::log::Log;
use quipu_log::log::roll_and_retention::Retention;
use quipu_metadata::cluster::remote::remote_log::RemoteLog;
use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;

/// The most objects that expire in one step.
const EXPIRED_AT_ONCE: usize = 1_000;

/// Returns the start offset that the total retention gives a partition.
///
/// The log consists of the objects below the local start, and of the local segments. An object or a
/// segment that has records of both counts for nothing, so no byte counts twice.
pub(crate) fn total_start(
    remote: &RemoteLog,
    local: &Log,
    keep: Retention,
    now: Timestamp,
) -> Offset {
    let keep = local.counting_committed(keep);
    let mut start = remote.start;
    let mut size =
        remote.segments.bytes_below(local.start()) + local.segments().bytes_from(local.start());

    let only_remote = remote.segments.after(start).take_while(|it| it.id.base < local.start());
    for (count, segment) in only_remote.enumerate() {
        if segment.end <= local.start() {
            size -= u64::from(segment.bytes);
        }

        let is_old = keep.is_old(segment.newest(), segment.uploaded_at, now);
        let is_too_much = keep.bytes.is_some_and(|limit| size >= limit);
        if count == EXPIRED_AT_ONCE || !is_old && !is_too_much {
            return start;
        }
        start = if is_old { segment.end } else { segment.end.min(local.start()) };
    }

    let expired = local.segments().expired(keep, now, local.end());
    expired.map_or(start, |to| to.min(local.high_watermark()).max(start))
}

/// Returns the offset at which the local log may start. It never passes a record that is neither
/// deleted nor below `stored_to`.
pub(crate) fn local_start(
    remote: &RemoteLog,
    local: &Log,
    keep: Retention,
    now: Timestamp,
    stored_to: Offset,
) -> Offset {
    let expired = local.segments().expired_locally(keep, now, local.end()).unwrap_or_default();

    // Only whole segments free any space.
    let closed = local.segments().closed().map(|(_, end)| end);
    let uploaded = closed.chain([local.end()]).take_while(|end| *end <= stored_to).last();

    expired.min(uploaded.unwrap_or_default()).max(remote.start).min(local.high_watermark())
}
