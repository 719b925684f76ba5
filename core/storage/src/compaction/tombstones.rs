//! When compaction drops tombstones and the markers of transactions (KIP-534).
//!
//! The first compaction that finds nothing else left of a key or a transaction sets a delete
//! horizon in the batch. Consumers that have read the older records have until then to see them
//! deleted. Replicas need tombstones and markers too, so both are dropped only below the compaction
//! watermark.

use quipu_protocol::ids::Offset;
use quipu_protocol::record::commit_link::CommitLink;
use quipu_protocol::record::{Batch, BatchHeader};
use quipu_protocol::time::Timestamp;

use crate::compaction::progress::Compaction;

/// The rule for tombstones and markers in one compaction.
pub(super) struct TombstoneExpiry {
    now: Timestamp,
    /// The delete horizon for batches that get one in this compaction.
    pub(super) horizon: Timestamp,
    /// The compaction watermark.
    removable_below: Offset,
    links_kept_after: Timestamp,
}

impl TombstoneExpiry {
    pub(super) fn new(order: &Compaction) -> TombstoneExpiry {
        TombstoneExpiry {
            now: order.now,
            horizon: Timestamp(order.now.0.saturating_add(order.delete_retention_ms)),
            removable_below: order.removable_below,
            links_kept_after: order.links_kept_after,
        }
    }

    /// Returns whether a restore may still follow the link in a marker.
    pub(super) fn is_linked(&self, marker: &Batch) -> bool {
        CommitLink::read(marker).is_some_and(|link| link.decided > self.links_kept_after)
    }

    /// Returns whether neither consumers nor replicas need the tombstone or marker at this offset
    /// any more.
    pub(super) fn is_removable(&self, header: &BatchHeader, offset: Offset) -> bool {
        offset < self.removable_below
            && header.delete_horizon().is_some_and(|horizon| horizon <= self.now)
    }
}
