//! T12: a restore from a bucket in which one object is missing or has a flipped bit.
//!
//! The restore may lose only the records of that object, and must report the loss.

use quipu_client::TopicPartition;
use quipu_protocol::ids::LogId;
use quipu_storage::remote::segment::SegmentName;

use super::catalog::Catalog;
use super::restore::Restored;
use crate::batch::Written;
use crate::claims::Verdict;

/// Checks the restore. `damaged` are the segments of that object. If it is missing, all indexes that are
/// left are intact, so no commit may be lost either.
pub(crate) fn check(
    restored: &Restored,
    catalog: &Catalog,
    damaged: &[(LogId, SegmentName)],
    is_missing: bool,
) -> Verdict {
    for partition in &restored.report.partitions {
        let of = TopicPartition::new(partition.topic.as_str(), partition.partition);
        let log = restored.logs.get(&of).filter(|log| !catalog.impaired.contains(&log.id));
        let Some((log, committed)) =
            log.and_then(|log| Some((log, catalog.committed.get(&log.id)?)))
        else {
            continue;
        };

        let own = || damaged.iter().filter(|(id, _)| *id == log.id).map(|(_, name)| name);

        for lost in partition.lost.iter().map(|lost| &lost.offsets) {
            let has = |offset| own().any(|name| (name.id.base..name.end).contains(&offset));

            if !has(lost.start) || !has(lost.end + -1) {
                return Err(format!("{of} lacks {lost:?}, beyond the damaged {damaged:?}"));
            }
        }
        restored.is_prefix(catalog, log, &partition.lost).map_err(|why| format!("{of}: {why}"))?;

        // Compaction removes markers, and the records of aborted transactions.
        if committed.compacted > 0 || committed.is_incomplete || committed.end() < log.offsets.end {
            continue;
        }
        for (place, batch) in log.written.iter().enumerate() {
            let original = marker_of(batch, committed.from(batch.next));
            let was_committed = original.is_some_and(commits);
            let is_committed = marker_of(batch, &log.written[place + 1..]).is_some_and(commits);
            let is_owed =
                is_missing && was_committed && original.is_some_and(|it| it.base < log.offsets.end);

            if is_committed && !was_committed || is_owed && !is_committed {
                return Err(format!(
                    "{of}: the transaction of {batch:?} has ended with {original:?}, and now otherwise"
                ));
            }
        }
    }
    Ok(())
}

/// Returns whether any of these segments has the marker of a transaction that began before it.
pub(crate) fn ends_earlier_transaction(
    catalog: &Catalog,
    segments: &[(LogId, SegmentName)],
) -> bool {
    segments.iter().any(|(log, name)| {
        let Some(committed) = catalog.committed.get(log) else { return false };
        let earlier =
            committed.batches.iter().rev().filter(|it| it.next <= name.id.base.0).take(20);
        let mut markers = earlier.filter_map(|batch| marker_of(batch, committed.from(batch.next)));

        markers.any(|marker| (name.id.base.0..name.end.0).contains(&marker.base))
    })
}

/// Returns the marker that ends the transaction of a batch, if it has one.
fn marker_of<'a>(batch: &Written, following: &'a [Written]) -> Option<&'a Written> {
    let following = if batch.is_transactional && !batch.is_marker { following } else { &[] };

    following.iter().find(|it| it.is_marker && it.producer == batch.producer)
}

fn commits(marker: &Written) -> bool {
    marker.marker_record.is_some_and(|record| record.commits)
}
