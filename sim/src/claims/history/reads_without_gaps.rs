//! H9: every consumer reads a partition in order of offsets, without gaps, and reads the same
//! records as the others.

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::TopicPartition;

use crate::claims::Verdict;
use crate::history::{COMPACTED, History, Poll};
use crate::workload::transactional_processor::COMPACTED_LEDGER;

/// Where a partition may lack offsets.
#[derive(Clone, Copy)]
struct Gaps {
    below: i64,
    /// The offset from which a damaged disk may have lost records, while the bucket has later ones.
    from: i64,
}

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    let mut seen: BTreeMap<(&TopicPartition, i64), u64> = BTreeMap::new();
    let written = history.transactions.iter().flat_map(|transaction| &transaction.records);
    let transactional: BTreeSet<_> =
        written.map(|number| &history.sends[*number as usize].partition.topic).collect();
    for (of, log) in &history.logs {
        for (offset, number, _) in &log.records {
            seen.insert((of, *offset), *number);
        }
        // The markers of transactions take offsets, and no client sees them. In the compacted
        // ledger, a record that the progress probe has sent twice supersedes its first copy.
        let may_skip =
            is_compacted(of) || transactional.contains(&of.topic) || &*of.topic == COMPACTED_LEDGER;
        let gaps = Gaps::of(history, of, may_skip);
        in_order(log.records.iter().map(|r| r.0), gaps).map_err(|why| format!("{of}: {why}"))?;
    }
    let mut last: BTreeMap<(usize, u64, u64, &TopicPartition), i64> = BTreeMap::new();
    let mut all_gaps: BTreeMap<&TopicPartition, Gaps> = BTreeMap::new();
    for poll in &history.polls {
        let of = (poll.by.0, poll.by.1, poll.run, &poll.partition);
        let gaps = *all_gaps
            .entry(&poll.partition)
            .or_insert_with(|| Gaps::of(history, &poll.partition, is_compacted(&poll.partition)));
        follows(poll, last.insert(of, poll.next), gaps)?;
        // Other records may take the offsets of records that a damaged disk has lost.
        let lost = history.excused.get(&poll.partition).copied().unwrap_or(i64::MAX);
        for (offset, number) in poll.records.iter().filter(|(offset, _)| *offset < lost) {
            let first = *seen.entry((&poll.partition, *offset)).or_insert(*number);
            if first != *number {
                return Err(format!(
                    "{} offset {offset} is record {first} and record {number}",
                    poll.partition
                ));
            }
        }
    }
    Ok(())
}

impl Gaps {
    fn of(history: &History, of: &TopicPartition, may_skip: bool) -> Gaps {
        let lost_from = history.excused.get(of).filter(|_| history.has_bucket);

        Gaps {
            below: if may_skip { i64::MAX } else { history.forgotten_start(of) },
            from: lost_from.copied().unwrap_or(i64::MAX),
        }
    }

    fn allow(&self, start: i64, end: i64) -> bool {
        start < end && (end <= self.below || start >= self.from)
    }
}

/// Checks that a poll has no gaps, and continues where the previous poll of the same reader and run
/// ended.
fn follows(poll: &Poll, before: Option<i64>, gaps: Gaps) -> Verdict {
    let of = format!("{} as user {:?} reads it", poll.partition, poll.by);
    let offsets = poll.records.iter().map(|r| r.0);
    in_order(offsets, gaps).map_err(|why| format!("{of}: {why}"))?;
    let first = poll.records.first().map_or(poll.next, |r| r.0);
    match before {
        Some(before) if before != first && !gaps.allow(before, first) => {
            Err(format!("{of}: offset {first} follows, but {before} was next"))
        }
        _ => Ok(()),
    }
}

/// Returns true if superseded records may be missing.
fn is_compacted(partition: &TopicPartition) -> bool {
    &*partition.topic == COMPACTED
}

/// Checks that offsets follow each other.
fn in_order(offsets: impl Iterator<Item = i64>, gaps: Gaps) -> Verdict {
    let mut last: Option<i64> = None;
    for offset in offsets {
        let follows = |last: i64| last + 1 == offset || gaps.allow(last + 1, offset);
        if let Some(last) = last.filter(|last| !follows(*last)) {
            return Err(format!("offset {offset} follows {last}"));
        }
        last = Some(offset);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn poll(run: u64, records: &[(i64, u64)], next: i64) -> Poll {
        Poll {
            by: (1, 0),
            group: None,
            run,
            partition: TopicPartition::new("t", 0),
            at: 0,
            records: records.to_vec(),
            next,
            end: 9,
        }
    }

    #[test]
    fn only_deleted_or_lost_offsets_may_be_skipped() {
        let gaps = Gaps { below: 7, from: 20 };

        assert!(in_order([3, 7, 8].into_iter(), gaps).is_ok());
        assert!(in_order([3, 8].into_iter(), gaps).is_err());
        assert!(in_order([3, 2].into_iter(), gaps).is_err());
        assert!(in_order([19, 22].into_iter(), gaps).is_ok());
        assert!(in_order([18, 22].into_iter(), gaps).is_err());
    }

    fn read(polls: &[Poll]) -> Verdict {
        check(&History { polls: polls.to_vec(), ..History::default() })
    }

    #[test]
    fn gaps_and_steps_back_break_the_claim() {
        assert!(read(&[poll(0, &[(0, 5), (2, 6)], 3)]).is_err());
        assert!(read(&[poll(0, &[(0, 5)], 1), poll(0, &[(2, 6)], 3)]).is_err());
        assert!(read(&[poll(0, &[(1, 5)], 2), poll(0, &[(1, 5)], 2)]).is_err());
        assert!(read(&[poll(0, &[(1, 5)], 2), poll(1, &[(1, 6)], 2)]).is_err());
    }

    #[test]
    fn seeks_are_allowed() {
        assert!(read(&[poll(0, &[(0, 5)], 1), poll(0, &[], 1), poll(0, &[(1, 6)], 2)]).is_ok());
        assert!(read(&[poll(0, &[(0, 5)], 1), poll(1, &[(0, 5)], 1)]).is_ok());
    }
}
