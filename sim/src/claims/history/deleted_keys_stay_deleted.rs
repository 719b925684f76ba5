//! H17: in a compacted topic, a deleted key does not come back, and consumers that keep up see that
//! it was deleted.
//!
//! A consumer may miss a tombstone of the final log in one case: it came later than
//! `delete.retention.ms`, and another replica had removed the tombstone by then.

use std::collections::BTreeMap;

use quipu_client::TopicPartition;

use crate::claims::Verdict;
use crate::coverage::sometimes;
use crate::history::{Fate, FinalLog, History, Poll, change};

/// The newest offset of each key.
type Newest = BTreeMap<u64, i64>;

/// Returns whether the claim has judged at least one acknowledged deletion of a key at the end of a
/// run.
pub fn applies(history: &History) -> bool {
    history.deletions_kept_us.iter().any(|(of, kept_us)| {
        let log = history.logs.get(of).filter(|log| is_consistent(history, log, *kept_us));
        log.is_some_and(|log| !deletions(history, of, log).is_empty())
    })
}

/// Returns whether the final reader cannot have read a value and then missed its tombstone because
/// it was too slow.
fn is_consistent(history: &History, log: &FinalLog, kept_us: u64) -> bool {
    log.unreadable.is_none() && (!history.compacted_while_read || log.took_us < kept_us)
}

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    for (of, kept_us) in &history.deletions_kept_us {
        let Some(log) = history.logs.get(of).filter(|log| log.unreadable.is_none()) else {
            continue;
        };
        let there = newest(log.records.iter().map(|(offset, number, _)| (*offset, *number)));
        let deletions = deletions(history, of, log);
        let tombstones = tombstones(history, log);
        if is_consistent(history, log, *kept_us) {
            stay_deleted(&there, &deletions).map_err(|why| format!("{of}: {why}"))?;
        }
        let mut consumers: BTreeMap<usize, Vec<&Poll>> = BTreeMap::new();
        for poll in history.polls.iter().filter(|poll| poll.partition == *of) {
            consumers.entry(poll.by.0).or_default().push(poll);
        }
        for (user, polls) in consumers {
            let read = newest(polls.iter().flat_map(|poll| poll.records.iter().copied()));
            let passed = |offset| polls.iter().find(|poll| poll.next > offset).map(|poll| poll.at);
            let timely = deletions.iter().filter(|(_, deletion)| {
                deletion.is_last
                    && passed(deletion.offset).is_some_and(|at| at < deletion.sent_at + kept_us)
            });
            // Each replica removes tombstones by itself, so a late consumer may have read from one
            // that was earlier.
            let may_miss = |offset: &i64, at: u64| {
                history.several
                    && history
                        .cleaned_at
                        .get(&(of.partition, *offset))
                        .is_some_and(|removed| *removed <= at)
                    && tombstones.get(offset).is_some_and(|sent_at| at >= sent_at + kept_us)
            };
            let must_see = there
                .iter()
                .filter(|(_, offset)| passed(**offset).is_some_and(|at| !may_miss(offset, at)));
            let must_see = must_see.map(|(key, offset)| (*key, *offset));
            agrees(&read, must_see.chain(timely.map(|(key, deletion)| (*key, deletion.offset))))
                .map_err(|why| format!("{of}: user {user} {why}"))?;
        }
    }
    Ok(())
}

/// The newest acknowledged deletion of a key.
#[derive(Clone, Copy, Debug)]
struct Deletion {
    offset: i64,
    sent_at: u64,
    /// Whether no other record of the key can be behind it.
    is_last: bool,
}

/// Returns the newest acknowledged deletion of each key, unless retention or DeleteRecords has
/// removed it.
fn deletions(history: &History, of: &TopicPartition, log: &FinalLog) -> BTreeMap<u64, Deletion> {
    let mut deletions: BTreeMap<u64, Deletion> = BTreeMap::new();
    let mut last: Newest = BTreeMap::new();
    for (number, sent) in (0..).zip(&history.sends).filter(|(_, sent)| sent.partition == *of) {
        let (key, deletes) = change(number);
        let offset = match sent.fate {
            Fate::Failed => continue,
            Fate::Done(Some(offset)) if history.promises(sent) => offset,
            _ => i64::MAX,
        };
        let newest = last.entry(key).or_insert(offset);
        *newest = offset.max(*newest);
        if deletes
            && offset < i64::MAX
            && deletions.get(&key).is_none_or(|other| other.offset < offset)
        {
            deletions.insert(key, Deletion { offset, sent_at: sent.at, is_last: false });
        }
    }
    deletions
        .iter_mut()
        .for_each(|(key, deletion)| deletion.is_last = last[key] == deletion.offset);
    deletions.retain(|_, deletion| deletion.offset >= log.start);
    deletions
}

/// Returns when each tombstone in the log was sent, by its offset.
fn tombstones(history: &History, log: &FinalLog) -> BTreeMap<i64, u64> {
    let deleting = log.records.iter().filter(|(_, number, _)| change(*number).1);

    deleting
        .filter_map(|(offset, number, _)| Some((*offset, history.sends.get(*number as usize)?.at)))
        .collect()
}

/// Returns the offset of the record that was read last of each key.
fn newest(records: impl Iterator<Item = (i64, u64)>) -> Newest {
    records.map(|(offset, number)| (change(number).0, offset)).collect()
}

/// Checks that a log has no record of a key that is older than the key's deletion, unless a newer
/// one follows.
fn stay_deleted(there: &Newest, deletions: &BTreeMap<u64, Deletion>) -> Verdict {
    for (key, deletion) in deletions {
        match there.get(key) {
            Some(offset) if *offset < deletion.offset => {
                return Err(format!(
                    "key {key} is back with the record at offset {offset}, although it was \
                     deleted at offset {}",
                    deletion.offset
                ));
            }
            None => sometimes("compaction: a deletion removed"),
            Some(_) => {}
        }
    }
    Ok(())
}

/// Checks that a consumer has not stopped at an older record of a key than it must have seen.
fn agrees(read: &Newest, must_see: impl Iterator<Item = (u64, i64)>) -> Verdict {
    for (key, offset) in must_see {
        if let Some(seen) = read.get(&key).filter(|seen| **seen < offset) {
            return Err(format!(
                "has read offset {seen} of key {key}, and has passed offset {offset} without \
                 seeing the newer record there"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claims::history::tests::{log, sent};
    use crate::history::{COMPACTED, Sent};

    /// Returns a value and a later deletion of the same key, by their numbers.
    fn value_and_deletion() -> (u64, u64) {
        let value = (0..).find(|number| !change(*number).1).expect("a value");
        let deletion = (value..).find(|number| change(*number) == (change(value).0, true));
        (value, deletion.expect("a deletion"))
    }

    /// Returns a history in which a value was written at offset 0 and its key was deleted at offset
    /// 1, and then `left` was in the log.
    fn history(left: &[(i64, u64)]) -> History {
        let of = TopicPartition::new(COMPACTED, 0);
        let (value, deletion) = value_and_deletion();
        let one = |number| {
            let fate = match number {
                _ if number == value => Fate::Done(Some(0)),
                _ if number == deletion => Fate::Done(Some(1)),
                _ => Fate::Failed,
            };
            Sent { partition: of.clone(), ..sent(fate) }
        };
        let mut history =
            History { sends: (0..=deletion).map(one).collect(), ..History::default() };
        history.deletions_kept_us.insert(of.clone(), 100);
        history.logs.insert(of, log(0, left));
        history
    }

    #[test]
    fn deleted_key_that_is_back_breaks_the_claim() {
        let (value, deletion) = value_and_deletion();
        assert!(check(&history(&[(0, value)])).is_err());
        assert!(check(&history(&[(0, value), (1, deletion)])).is_ok(), "it is not compacted yet");
        assert!(check(&history(&[(1, deletion)])).is_ok());
        assert!(check(&history(&[])).is_ok(), "the deletion was removed, too");
        let mut slow = history(&[(0, value)]);
        slow.logs.values_mut().for_each(|log| log.took_us = 100);
        assert!(check(&slow).is_err() && applies(&slow), "nothing was compacted meanwhile");
        slow.compacted_while_read = true;
        assert!(!applies(&slow));
        assert!(check(&slow).is_ok(), "the deletion may have been removed while the log was read");
    }

    #[test]
    fn consumer_that_keeps_up_sees_deletions() {
        let (value, deletion) = value_and_deletion();
        let reads = |left: &[(i64, u64)], records: &[(i64, u64)], at| {
            let partition = TopicPartition::new(COMPACTED, 0);
            let (by, records) = ((2, 0), records.to_vec());
            let poll = Poll { by, group: None, run: 0, partition, at, records, next: 2, end: 2 };
            check(&History { polls: vec![poll], ..history(left) })
        };
        assert!(reads(&[], &[(0, value)], 99).is_err(), "the deletion was removed too early");
        assert!(reads(&[], &[(0, value)], 100).is_ok());
        assert!(reads(&[], &[], 99).is_ok(), "it has seen nothing of the key");
        assert!(reads(&[], &[(0, value), (1, deletion)], 99).is_ok());
        assert!(
            reads(&[(1, deletion)], &[(0, value)], 100).is_err(),
            "the deletion is still there"
        );
    }

    #[test]
    fn only_a_late_consumer_may_miss_a_tombstone_that_another_replica_has() {
        let (value, deletion) = value_and_deletion();
        let passes = |left: u64, at, removed_at| {
            let partition = TopicPartition::new(COMPACTED, 0);
            let records = vec![(0, value)];
            let poll =
                Poll { by: (2, 0), group: None, run: 0, partition, at, records, next: 2, end: 2 };
            let cleaned_at = [((0, 1), removed_at)].into();

            check(&History {
                polls: vec![poll],
                several: true,
                cleaned_at,
                ..history(&[(1, left)])
            })
        };

        assert!(passes(deletion, 100, 100).is_ok());
        assert!(passes(deletion, 100, 101).is_err(), "every replica still had it");
        assert!(passes(deletion, 99, 99).is_err());
        assert!(passes(value, 100, 100).is_err(), "no replica removes the newest value");
    }
}
