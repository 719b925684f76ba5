//! Offset retention (KIP-211): committed offsets expire when they are no longer in use.

use std::collections::BTreeSet;

use quipu_protocol::time::Timestamp;

use super::records::{Committed, offset_removed};
use crate::group::context::ShardContext;

/// The start of the retention time of a group's offsets.
pub(crate) enum Since<'a> {
    /// The offsets are in use and do not expire.
    Never,
    /// All offsets expire after the same moment: when the group became empty.
    Moment(Timestamp),
    /// Each offset expires after its own commit, except in these topics, which are in use.
    Commit(BTreeSet<&'a str>),
}

/// Deletes the expired offsets of a group. Returns whether any offset is left. An offset does not
/// expire while a transaction may replace it.
pub(crate) fn expire(context: &mut ShardContext<'_>, group: &str, since: &Since<'_>) -> bool {
    let offsets = context.offsets;
    let mut left = offsets.pending().has_group(group);
    for (topic, partitions) in offsets.of(group).into_iter().flatten() {
        for (partition, committed) in partitions {
            let is_pending = offsets.pending().has(group, topic, *partition);
            if !is_pending && has_expired(context, since, topic, committed) {
                context.record(offset_removed(group, topic, *partition));
            } else {
                left = true;
            }
        }
    }

    left
}

fn has_expired(
    context: &ShardContext<'_>,
    since: &Since<'_>,
    topic: &str,
    committed: &Committed,
) -> bool {
    let base = match since {
        Since::Never => return false,
        Since::Commit(in_use) if in_use.contains(topic) => return false,
        Since::Commit(_) => committed.committed,
        Since::Moment(moment) => *moment,
    };

    match committed.expires {
        Some(expires) => context.now.wall >= expires,
        None => context.now.wall.0.saturating_sub(base.0) >= context.config.offsets_retention_ms,
    }
}
