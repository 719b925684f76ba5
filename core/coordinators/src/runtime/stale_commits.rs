//! Keeps a commit from ending another transaction of its producer, after a recovery.
//!
//! A marker ends whatever its producer has open. But the restored logs of a coordinator and of a
//! partition may be from different times, so the open transaction may be an earlier or a later one,
//! which its producer has aborted. That transaction stays open until an operator ends it.

use std::ops::Range;

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::control::Marker;
use quipu_protocol::time::Timestamp;

use crate::runtime::node::Node;
use crate::transaction::{Markers, Transactions, Verdict};

/// How far the clocks of a coordinator and of a partition's replica may differ, in milliseconds.
const MAX_SKEW_MS: i64 = 500;

/// Returns the time from the start to the decision of a committed transaction, if its producer is
/// from before a recovery.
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

/// Returns the first offset of the producer's open transaction, if a commit is for another one.
pub(crate) fn other_transaction(
    node: &Node,
    log: LogId,
    commit: &Marker,
    raises_epoch: bool,
    lasted: &Range<Timestamp>,
) -> Option<Offset> {
    let local = &node.replicas.get(log)?.log;
    let open = local.producers().transactions().open_of(commit.producer_id)?;
    let newest = local.producers().newest_batch(commit.producer_id)?;

    let committed_epoch = commit.producer_epoch - i16::from(raises_epoch);
    if newest.epoch < committed_epoch {
        return Some(open.first_offset);
    }

    // Before transaction version 2, only the time tells the transactions of an epoch apart. The
    // copy of a stopped broker has the time of the append. If the producer has written since the
    // recovery, the commit is for those records. Copies that need no recovery may only have been
    // moved, and must then go on without an operator, whatever their clocks say.
    let recovered_in = node.metadata.image().safeguards().first_leader_epoch();
    let is_restored = node.replicas.found().has_begun_on_copy()
        && local.epochs().of(newest.last_offset).is_some_and(|epoch| epoch < recovered_in);

    let is_earlier = open.at.0 < lasted.start.0.saturating_sub(MAX_SKEW_MS);
    let is_later = open.at.0 > lasted.end.0.saturating_add(MAX_SKEW_MS);

    (!raises_epoch && is_restored && (is_earlier || is_later)).then_some(open.first_offset)
}
