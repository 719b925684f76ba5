//! H1: an acknowledged record is in the log at the end of the run, at the offset that was returned,
//! unless it was deleted.
//!
//! An impaired partition may be unreadable, and it may lack:
//! - its records from the first offset that no intact replica held;
//! - the records of a transaction whose commit marker was among them;
//! - if it is compacted, the older values of the lost records' keys.
//!
//! If a single broker loses a volume, the records that are sent later must still be there. If lost
//! metadata takes a log start offset back, the deleted records do not return. So H1, H9 and H12
//! allow gaps below the highest start that a broker has applied.

use std::collections::BTreeMap;

use quipu_client::TopicPartition;

use crate::claims::Verdict;
use crate::history::{COMPACTED, Fate, History, Sent, Transaction, change};
use crate::workload::transactional_processor::COMPACTED_LEDGER;

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    for (of, log) in &history.logs {
        if log.unreadable.is_some() {
            continue;
        }
        let found: BTreeMap<u64, i64> =
            log.records.iter().map(|(offset, number, _)| (*number, *offset)).collect();
        let start = log.start.max(history.forgotten_start(of));
        let sends = history
            .sends
            .iter()
            .enumerate()
            .filter(|(_, s)| s.partition == *of && history.promises(s));
        for (number, sent) in sends {
            let Fate::Done(offset) = sent.fate else { continue };
            let deleted = match offset {
                Some(offset) => offset < start,
                // The record was acknowledged late, as a duplicate whose offset the broker no
                // longer knew.
                None => start > 0,
            };
            let is_later = history.excused_until.get(of).is_some_and(|until| sent.at > *until);
            let from = history.excused.get(of).filter(|_| !is_later).map_or(i64::MAX, |it| *it);
            let superseded = is_superseded(history, of, number as u64, offset)
                || may_be_aborted(history, of, number as u64, offset);
            // Without an offset, the record may be anywhere, so it must only be there if nothing
            // may be lost.
            let excused = offset.map_or(from < i64::MAX, |offset| offset >= from);
            if !deleted && !superseded && !excused {
                is_there(number as u64, sent, offset, found.get(&(number as u64)).copied())
                    .map_err(|why| {
                        let there = log.records.iter().find(|r| Some(r.0) == offset);
                        let (from, to) =
                            (log.start, log.records.last().map_or(log.start, |r| r.0 + 1));
                        format!(
                            "{why}; the log has offsets {from} to {to}, there {there:?}, seen at \
                             {} us",
                            sent.done_at
                        )
                    })?;
            }
        }
    }
    Ok(())
}

/// Returns true if a record of the compacted topic need not be there any more: it deletes its key,
/// or the key has a newer record. If nobody knows the offset of a record, others may be newer. A
/// newer deletion need not be there either, nor a newer record that injected damage has taken.
fn is_superseded(history: &History, of: &TopicPartition, number: u64, offset: Option<i64>) -> bool {
    if &*of.topic != COMPACTED {
        return false;
    }
    let (Some(offset), (key, false)) = (offset, change(number)) else { return true };
    let newer = |record: &(i64, u64, i64)| record.0 > offset && change(record.1).0 == key;
    let deletes = |(number, sent): (u64, &Sent)| {
        let is_newer = match sent.fate {
            Fate::Done(at) => at.is_none_or(|at| at > offset),
            Fate::Open | Fate::Unknown => true,
            Fate::Failed => false,
        };
        is_newer && sent.partition == *of && change(number) == (key, true)
    };
    let damaged_from = history.excused.get(of).map_or(i64::MAX, |from| (*from).max(offset + 1));
    let is_lost_successor = |(number, sent): (u64, &Sent)| {
        let is_damaged = matches!(sent.fate, Fate::Done(Some(at)) if at >= damaged_from);
        is_damaged && sent.partition == *of && change(number).0 == key
    };

    history.logs[of].records.iter().rev().any(newer)
        || (0..).zip(&history.sends).any(|send| deletes(send) || is_lost_successor(send))
}

/// Returns true if compaction may have removed a record because its transaction was aborted. So is
/// a committed one whose marker was among the records that no intact replica had.
fn may_be_aborted(
    history: &History,
    of: &TopicPartition,
    number: u64,
    offset: Option<i64>,
) -> bool {
    if &*of.topic != COMPACTED_LEDGER {
        return false;
    }

    let commits_it =
        |one: &Transaction| matches!(one.fate, Fate::Done(_)) && one.records.contains(&number);
    let lacks_marker =
        offset.is_some_and(|offset| history.unmarked.contains(&(of.clone(), offset)));

    lacks_marker || !history.transactions.iter().any(commits_it)
}

fn is_there(number: u64, sent: &Sent, told: Option<i64>, found: Option<i64>) -> Verdict {
    let what = format!("{}: record {number} of user {:?}", sent.partition, sent.by);
    match (told, found) {
        (Some(told), None) => {
            Err(format!("{what} was acknowledged at offset {told}, but is missing"))
        }
        (None, None) => Err(format!("{what} was acknowledged as a duplicate, but is missing")),
        // A record that was sent again without idempotence may be in the log more than once.
        // `found` is only its last offset.
        (Some(told), Some(found)) if told != found && !sent.repeats => {
            Err(format!("{what} was acknowledged at offset {told}, but is at {found}"))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claims::history::tests::{log, sent};
    use crate::history::Trim;

    fn history(fate: Fate, records: &[(i64, u64)], start: i64) -> History {
        let mut history = History { sends: vec![sent(fate)], ..History::default() };
        history.logs.insert(sent(fate).partition, log(start, records));
        history
    }

    #[test]
    fn lost_acknowledged_record_breaks_the_claim() {
        assert!(check(&history(Fate::Done(Some(0)), &[], 0)).is_err());
        assert!(check(&history(Fate::Done(Some(0)), &[(0, 7), (1, 0)], 0)).is_err());
    }

    #[test]
    fn deleted_record_need_not_return_with_older_metadata() {
        let deleted_below = |offset, lost_metadata| {
            let partition = sent(Fate::Open).partition;
            let fate = Fate::Done(Some(offset));
            let trim = Trim { partition, offset, at: 0, done_at: 0, fate, is_asked: false };

            check(&History {
                trims: vec![trim],
                lost_metadata,
                ..history(Fate::Done(Some(3)), &[], 0)
            })
        };

        assert!(deleted_below(4, true).is_ok());
        assert!(deleted_below(3, true).is_err());
        assert!(deleted_below(4, false).is_err());
    }

    #[test]
    fn lost_disk_excuses_only_earlier_records() {
        let is_excused = |lost_at| {
            let mut lost = history(Fate::Done(Some(0)), &[], 0);
            lost.sends[0].at = 10;
            lost.excuse_until(sent(Fate::Open).partition, lost_at);
            check(&lost).is_ok()
        };

        assert_eq!([9, 10].map(is_excused), [false, true]);
    }

    #[test]
    fn record_acknowledged_without_an_offset_must_be_there() {
        let lost = || history(Fate::Done(None), &[(0, 7)], 0);
        assert!(check(&lost()).is_err());
        assert!(check(&history(Fate::Done(None), &[(3, 0)], 0)).is_ok(), "wherever it is");
        assert!(check(&history(Fate::Done(None), &[], 1)).is_ok(), "it may have been deleted");
        let mut damaged = lost();
        damaged.excused.insert(sent(Fate::Open).partition, 5);
        assert!(check(&damaged).is_ok(), "it may have been among the records that are excused");
        let partition = TopicPartition::new(COMPACTED, 0);
        let one = Sent { partition: partition.clone(), ..sent(Fate::Done(None)) };
        let mut compacted = History { sends: vec![one], ..History::default() };
        compacted.logs.insert(partition, log(0, &[]));
        assert!(check(&compacted).is_ok(), "its key may have had a newer record");
    }

    #[test]
    fn committed_record_may_be_compacted_away_only_if_its_marker_may_be_lost() {
        let partition = TopicPartition::new(COMPACTED_LEDGER, 0);
        let at = |offset| Sent { partition: partition.clone(), ..sent(Fate::Done(Some(offset))) };
        let committed = |number| Transaction {
            id: "p".to_owned(),
            records: vec![number],
            inputs: (0, 0),
            commits_at: Some(0),
            fate: Fate::Done(None),
        };
        let mut history = History {
            sends: vec![at(0), at(2)],
            transactions: vec![committed(0), committed(1)],
            logs: [(partition.clone(), log(0, &[(2, 1)]))].into(),
            ..History::default()
        };
        assert!(check(&history).is_err(), "nothing is lost");

        history.excuse_from(partition.clone(), 2);
        assert!(check(&history).is_err(), "only records after its marker are lost");

        history.unmarked.insert((partition, 0));
        assert!(check(&history).is_ok());
    }

    #[test]
    fn record_may_be_compacted_away_for_a_newer_one_that_damage_has_taken() {
        let partition = TopicPartition::new(COMPACTED, 0);
        let older = (0..).find(|number| !change(*number).1).expect("a value");
        let newer = (older + 1..).find(|number| change(*number) == change(older)).expect("its key");

        let is_excused = |damaged_from| {
            let send = |number| {
                let is_written = number == older || number == newer;
                let fate = if is_written { Fate::Done(Some(number as i64)) } else { Fate::Failed };
                Sent { partition: partition.clone(), ..sent(fate) }
            };
            let mut history = History {
                sends: (0..=newer).map(send).collect(),
                logs: [(partition.clone(), log(0, &[]))].into(),
                ..History::default()
            };

            history.excuse_from(partition.clone(), damaged_from);
            is_superseded(&history, &partition, older, Some(older as i64))
        };

        assert_eq!([newer as i64, newer as i64 + 1].map(is_excused), [true, false]);
    }

    #[test]
    fn unacknowledged_and_deleted_records_may_be_missing() {
        assert!(check(&history(Fate::Unknown, &[], 0)).is_ok());
        assert!(check(&history(Fate::Failed, &[], 0)).is_ok());
        assert!(check(&history(Fate::Done(Some(0)), &[], 1)).is_ok());
        assert!(check(&history(Fate::Done(Some(0)), &[(0, 0)], 0)).is_ok());
        let mut damaged = history(Fate::Done(Some(0)), &[], 0);
        damaged.excused.insert(sent(Fate::Open).partition, 0);
        assert!(check(&damaged).is_ok());
    }
}
