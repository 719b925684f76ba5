//! B1: the bytes that wait for a disk stay within the documented limits, however slow it is.

use quipu_metadata::bounds::Bounds;

use super::Named;
use crate::claims::Verdict;
use crate::workload::bulk_producer::REQUEST_BYTES;

pub(crate) const CLAIM: Named = ("B1", "the bytes that wait for a disk are bounded");

/// Checks the backlog of a broker.
pub(crate) fn check(bounds: &Bounds, bytes: usize) -> Verdict {
    // The last request may pass the limit. A follower that stops fetching still gets two backlogs
    // in its windows.
    let most = bounds.disk_backlog_bytes + 2 * REQUEST_BYTES + 3 * bounds.follower_backlog_bytes;

    if bytes <= most {
        Ok(())
    } else {
        Err(format!("{bytes} bytes wait for a disk, and {most} may"))
    }
}
