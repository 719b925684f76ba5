//! T15 and T16: the deletion of a copied topic can be undone within the delete delay.
//!
//! The claims skip plans whose disks fill up, fail or lose data, and those whose clocks jump.

use std::collections::BTreeSet;
use std::ops::Range;

use quipu_protocol::ids::{LogId, TopicId};
use quipu_protocol::time::Timestamp;
use quipu_remote::restore::RestoreOptions;
use quipu_remote::restore::error::RestoreError;
use quipu_remote::restore::undelete::DeletedTopic;
use quipu_storage::remote::keys::Named as Key;

use super::catalog::Catalog;
use super::copied_topics::CopiedTopic;
use crate::bucket::SimBucket;
use crate::claims::Verdict;
use crate::log_model::LogModel;

/// Checks T15 for a replica of a deleted topic that is being removed.
pub(crate) fn check_removal(catalog: &Catalog, log: LogId, replica: &LogModel) -> Option<Verdict> {
    let undo = catalog.undo.as_ref().filter(|_| !catalog.impaired.contains(&log))?;
    let (_, topic) = undo.current(catalog.now()).find(|(id, _)| **id == log.topic)?;
    let owner = catalog.newest.owner?;

    let end = catalog.committed.get(&log)?.end().min(replica.batches.last()?.next);
    let ends = catalog.bucket.keys_in(&owner.ends(log.topic)).into_iter();
    let ends = ends.filter_map(|key| match owner.parse(&key)? {
        Key::EndSegment(of, name) if of == log => Some(name),
        _ => None,
    });
    let names =
        catalog.bucket.segments_of(owner, log).into_iter().map(|(name, _)| name).chain(ends);
    let stored = names.map(|name| name.id.base.0..name.end.0);

    let verdict = has_all(catalog.start_of(log)..end, stored);
    Some(verdict.map_err(|why| format!("{}-{} is removed, but {why}", topic.name, log.partition)))
}

/// Checks T16: brings each topic back whose deletion can be undone.
pub(crate) fn check_undeletes(catalog: &Catalog, bucket: &SimBucket) -> Vec<Verdict> {
    let Some(undo) = catalog.undo.as_ref().filter(|_| catalog.lost.is_empty()) else {
        return Vec::new();
    };
    let deleted = undo.current(catalog.now()).filter(|(_, it)| it.is_deleted);

    let check = |(id, topic): (&TopicId, &CopiedTopic)| {
        let verdict = match undelete(bucket, *id, &topic.name, catalog.now()) {
            Ok(None)
            | Err(
                RestoreError::NoDeletedTopic(_)
                | RestoreError::NoSuchTopicId(_)
                | RestoreError::SeveralTopics { .. },
            ) => return None,
            Ok(Some(found)) => has_committed(catalog, *id, &found),
            Err(why) => Err(why.to_string()),
        };
        Some(verdict.map_err(|why| format!("{} is said to be whole, but {why}", topic.name)))
    };
    deleted.filter_map(check).collect()
}

/// Returns the partition and the offset of each record, if the report says that none is missing.
fn undelete(
    bucket: &SimBucket,
    id: TopicId,
    name: &str,
    now: Timestamp,
) -> Result<Option<BTreeSet<(i32, i64)>>, RestoreError> {
    let options = RestoreOptions { topic_id: Some(id), now, ..RestoreOptions::default() };
    let checked = DeletedTopic::find(bucket, name, &options)?.check(&mut |_| {})?;
    let mut found = BTreeSet::new();

    let report = checked.read(&mut |_| {}, |partition, records| {
        found.extend(records.iter().map(|record| (partition, record.offset.0)));
        true
    })?;
    Ok(report.is_complete().then_some(found))
}

fn has_committed(catalog: &Catalog, topic: TopicId, found: &BTreeSet<(i32, i64)>) -> Verdict {
    for (log, committed) in catalog.committed.range(LogId::all_of(topic)) {
        if committed.compacted > 0 || catalog.impaired.contains(log) {
            continue;
        }

        let start = catalog.start_of(*log);
        let own = found.range((log.partition, 0)..=(log.partition, i64::MAX));
        let others = committed.from(start).iter().filter(|it| it.is_transactional || it.is_marker);
        let offsets = own.map(|(_, at)| *at..at + 1).chain(others.map(|it| it.base..it.next));

        has_all(start..committed.end(), offsets)
            .map_err(|why| format!("in partition {}, {why}", log.partition))?;
    }
    Ok(())
}

fn has_all(wanted: Range<i64>, found: impl Iterator<Item = Range<i64>>) -> Verdict {
    let sorted: BTreeSet<(i64, i64)> = found.map(|it| (it.start, it.end)).collect();
    let reach = |covered: i64, (start, end): (i64, i64)| {
        if start <= covered { covered.max(end) } else { covered }
    };

    match sorted.into_iter().fold(wanted.start, reach) {
        covered if covered < wanted.end => {
            Err(format!("the bucket lacks offset {covered} of {wanted:?}"))
        }
        _ => Ok(()),
    }
}

#[test]
fn overlapping_objects_keep_the_claims() {
    assert_eq!(has_all(2..9, [5..9, 0..6].into_iter()), Ok(()));
}

#[test]
fn gap_or_missing_end_breaks_the_claims() {
    assert!(has_all(0..9, [0..4, 5..9].into_iter()).is_err());
    assert!(has_all(0..9, [0..4, 4..8].into_iter()).is_err());
}
