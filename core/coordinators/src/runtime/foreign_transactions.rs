//! Keeps a decision from ending another transaction of its producer, after a restore or a recovery.
//!
//! A marker ends whatever its producer has open. But the restored logs of a coordinator and of a
//! partition may be from different times, so the open transaction may be an earlier or a later one.
//!
//! Transaction version 2 gives each transaction an epoch. For older clients, a leader sends its log
//! end offset when it has the first write verified, and the decision stores it. The transaction's
//! records begin at or after that offset, and its producer's previous marker is before it.

use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::control::{Marker, Outcome};

use crate::runtime::node::Node;
use crate::transaction::{Markers, Transactions};

/// Returns the offsets at which a decided transaction has begun, if its producer is from before a
/// restore or a recovery.
pub(crate) fn begins(
    metadata: &Metadata,
    transactions: &Transactions,
    markers: &Markers,
) -> Option<Vec<(LogId, Offset)>> {
    let is_doubted =
        markers.producer.id < metadata.image().safeguards().first_trusted_producer_id();
    let with_id = |(topic, index, offset)| Some((metadata.log_of(topic, index).ok()?, offset));

    is_doubted.then(|| transactions.begins(markers).filter_map(with_id).collect())
}

/// Returns the first offset of the open transaction of a marker's producer, if the marker may not be
/// for it. `begins` is where the decided transaction has begun in this log, if that is known.
pub(crate) fn open_since(
    node: &Node,
    log: LogId,
    marker: &Marker,
    raises_epoch: bool,
    begins: Option<Offset>,
) -> Option<Offset> {
    let local = &node.replicas.get(log)?.log;
    let transactions = local.producers().transactions();
    let first = transactions.open_of(marker.producer_id)?.first_offset;
    let newest = local.producers().newest_batch(marker.producer_id)?;

    let is_commit = marker.outcome == Outcome::Commit;
    if is_commit && newest.epoch < marker.producer_epoch - i16::from(raises_epoch) {
        return Some(first);
    }

    // If the producer has written since the restore, the marker is for those records.
    let written_in = local.epochs().of(newest.last_offset).filter(|_| !raises_epoch)?;
    let safeguards = node.metadata.image().safeguards();
    let is_foreign = match begins {
        Some(begins) => {
            let previous = transactions.last_marker_of(marker.producer_id).map(|it| it.offset);
            written_in < safeguards.lowest_new_epoch()
                && (first < begins || previous >= Some(begins))
        }
        // Copies that needed a recovery of the quorum are known to be from different times.
        None => {
            is_commit
                && node.replicas.found().has_begun_on_copy()
                && written_in < safeguards.first_leader_epoch()
        }
    };
    is_foreign.then_some(first)
}
