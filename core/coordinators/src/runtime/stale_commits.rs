//! Keeps a commit from ending another transaction of its producer, after a restore or a recovery.
//!
//! A marker ends whatever its producer has open. But the restored logs of a coordinator and of a
//! partition may be from different times, so the open transaction may be an earlier or a later one,
//! which its producer has aborted.

use std::ops::Range;

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::control::Marker;
use quipu_protocol::time::Timestamp;

use crate::runtime::node::Node;
use crate::transaction::{Markers, Transactions, Verdict};

/// How far the clocks of a coordinator and of a partition's replica may differ, in milliseconds.
const MAX_SKEW_MS: i64 = 500;

/// A sign that a commit is not for the open transaction, which begins at this offset.
#[derive(Clone, Copy, strum::Display)]
pub(crate) enum Mismatch {
    /// The transaction stays open until an operator ends it.
    #[strum(to_string = "the transaction at offset {0} stays open. Its coordinator seems to \
                 commit another one of that producer, because their logs are from different times. \
                 Read its records, and end it with `quipu txn abort` or `quipu txn commit`")]
    Likely(Offset),
    /// The copies needed no recovery, so they may be from one moment, and only the clocks may differ.
    /// The transaction is committed and reported: if it stayed open, the producer's next abort would
    /// take its records.
    #[strum(to_string = "the transaction at offset {0} is committed, but its producer may have \
                 aborted it: its time is not that of the coordinator's transaction. Either the \
                 restored copies are from different times, or clocks differ. Check its records \
                 before consumers read them")]
    Possible(Offset),
}

/// Returns the time from the start to the decision of a committed transaction, if its producer is
/// from before a restore or a recovery.
pub(crate) fn lasted(
    metadata: &Metadata,
    transactions: &Transactions,
    markers: &Markers,
) -> Option<Range<Timestamp>> {
    let is_doubted =
        markers.producer.id < metadata.image().safeguards().first_trusted_producer_id();
    let (lasted, _) = transactions.ending(markers)?;

    (is_doubted && markers.verdict == Verdict::Commit).then_some(lasted)
}

/// Compares a commit with the open transaction of its producer.
pub(crate) fn mismatch(
    node: &Node,
    log: LogId,
    commit: &Marker,
    raises_epoch: bool,
    lasted: &Range<Timestamp>,
) -> Option<Mismatch> {
    let local = &node.replicas.get(log)?.log;
    let open = local.producers().transactions().open_of(commit.producer_id)?;
    let newest = local.producers().newest_batch(commit.producer_id)?;

    let committed_epoch = commit.producer_epoch - i16::from(raises_epoch);
    if newest.epoch < committed_epoch {
        return Some(Mismatch::Likely(open.first_offset));
    }

    // Before transaction version 2, only the time tells the transactions of an epoch apart. The
    // copy of a stopped broker has the time of the append.
    let is_earlier = open.at.0 < lasted.start.0.saturating_sub(MAX_SKEW_MS);
    let is_later = open.at.0 > lasted.end.0.saturating_add(MAX_SKEW_MS);
    if raises_epoch || !node.replicas.found().has_begun_on_copy() || !(is_earlier || is_later) {
        return None;
    }

    // If the producer has written since the restore, the commit is for those records.
    let written_in = local.epochs().of(newest.last_offset)?;
    let safeguards = node.metadata.image().safeguards();

    if written_in < safeguards.first_leader_epoch() {
        Some(Mismatch::Likely(open.first_offset))
    } else {
        (written_in < safeguards.lowest_new_epoch())
            .then_some(Mismatch::Possible(open.first_offset))
    }
}
