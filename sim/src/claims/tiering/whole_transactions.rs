//! T6: a restore has all commit markers of a transaction, or none.
//!
//! The records of a transaction are those that its client has sent. Its offsets are found by counting:
//! each committed transaction of a producer's epoch has one run of batches among the groups' offsets.
//!
//! The claim skips plans with wrong clocks, because a restore goes by the clocks.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::topic_names::{GROUP_OFFSETS, TRANSACTION_STATE};
use quipu_client::TopicPartition;

use super::catalog::Catalog;
use super::restore::{Restored, RestoredLog};
use crate::batch::Written;
use crate::claims::Verdict;
use crate::history::{Fate, History, Transaction};

/// A producer with its epoch.
type Producer = (i64, i16);

/// A commit marker, and whether the restore has it.
type Part<'a> = (&'a TopicPartition, i64, bool);

/// Checks the claim. Returns `None` if it has found no committed transaction, or cannot count, or
/// if a partition that transactions use is impaired.
pub(crate) fn check(restored: &Restored, catalog: &Catalog, history: &History) -> Option<Verdict> {
    let is_known = |log: &RestoredLog| match catalog.committed.get(&log.id) {
        Some(known) => !known.is_incomplete && known.end() >= log.offsets.end,
        None => log.offsets.is_empty(),
    };
    let records = history.transactions.iter().flat_map(|it| &it.records);
    let written: BTreeSet<&TopicPartition> =
        records.map(|number| &history.sends[*number as usize].partition).collect();
    let is_used = |of: &TopicPartition| {
        written.contains(of) || [GROUP_OFFSETS, TRANSACTION_STATE].contains(&&*of.topic)
    };

    let mut used = restored.logs.iter().filter(|(of, _)| is_used(of));
    let are_whole = used.all(|(_, log)| is_known(log) && !catalog.impaired.contains(&log.id));
    if !are_whole || history.impaired.iter().any(is_used) {
        return None;
    }

    let mut offsets = offset_commits(restored, catalog);
    let mut verdict = None;

    for transaction in history.transactions.iter().filter(|it| it.commits_at.is_some()) {
        // Without one of its records, the count would slip.
        let Some((producer, mut parts)) = parts_of(transaction, restored, catalog, history) else {
            break;
        };
        if parts.is_empty() {
            continue;
        }

        let of_offsets = offsets.get_mut(&producer).filter(|all| !all.is_empty());
        let has_offsets = of_offsets.is_some();
        parts.extend(of_offsets.map(|all| all.remove(0)));

        let is_restored = |part: &Part<'_>| part.2;
        if parts.iter().any(is_restored) && !(has_offsets && parts.iter().all(is_restored)) {
            return Some(Err(format!("of {transaction:?}, these markers are restored: {parts:?}")));
        }
        verdict = Some(Ok(()));
    }
    verdict
}

/// Returns the producer of a transaction and its markers, which are none unless one commits it. A
/// marker that is not written yet has the offset -1.
fn parts_of<'a>(
    transaction: &Transaction,
    restored: &Restored,
    catalog: &Catalog,
    history: &'a History,
) -> Option<(Producer, Vec<Part<'a>>)> {
    let mut producer = None;
    let mut parts = Vec::new();
    let mut commits = false;

    for sent in transaction.records.iter().map(|number| &history.sends[*number as usize]) {
        let Fate::Done(Some(offset)) = sent.fate else { return None };
        let log = restored.logs.get(&sent.partition)?;
        let batches = catalog.committed.get(&log.id)?.from(offset);
        let first = batches.first().filter(|it| it.base <= offset)?;

        let marker = batches.iter().find(|it| it.is_marker && it.producer == first.producer);
        commits |= marker.is_some_and(is_commit);
        producer = Some((first.producer, first.producer_epoch));

        let at = marker.map_or(-1, |marker| marker.base);
        parts.push((&sent.partition, at, (0..log.offsets.end).contains(&at)));
    }

    Some((producer?, if commits { parts } else { Vec::new() }))
}

/// Returns the markers that commit offsets, by producer and in order.
fn offset_commits<'a>(
    restored: &'a Restored,
    catalog: &Catalog,
) -> BTreeMap<Producer, Vec<Part<'a>>> {
    let mut commits: BTreeMap<Producer, Vec<Part<'a>>> = BTreeMap::new();

    for (of, log) in restored.logs.iter().filter(|(of, _)| &*of.topic == GROUP_OFFSETS) {
        let batches = catalog.committed.get(&log.id).into_iter().flat_map(|it| &it.batches);
        let mut open = BTreeMap::new();

        for batch in batches.filter(|batch| batch.is_transactional) {
            if !batch.is_marker {
                open.insert(batch.producer, batch.producer_epoch);
            } else if let Some(epoch) = open.remove(&batch.producer).filter(|_| is_commit(batch)) {
                let part = (of, batch.base, batch.base < log.offsets.end);
                commits.entry((batch.producer, epoch)).or_default().push(part);
            }
        }
    }
    commits
}

fn is_commit(batch: &Written) -> bool {
    batch.marker_record.is_some_and(|marker| marker.commits)
}
