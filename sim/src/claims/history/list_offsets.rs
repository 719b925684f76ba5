//! H10: offsets that ListOffsets returns match the records that were acknowledged, returned and
//! deleted before, and the log at the end of the run.

use std::collections::BTreeMap;

use quipu_client::TopicPartition;

use crate::claims::Verdict;
use crate::history::{Fate, FinalLog, History, OffsetLookup};
use crate::workload::config_operator::LATEST_TIME;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    let mut by_partition: BTreeMap<&TopicPartition, Vec<&OffsetLookup>> = BTreeMap::new();
    for lookup in history.lookups.iter().filter(|lookup| !history.is_impaired(&lookup.partition)) {
        by_partition.entry(&lookup.partition).or_default().push(lookup);
    }
    for (of, lookups) in by_partition {
        let known = Known::of(history, of);
        for lookup in lookups {
            // As in Kafka, a leader that was deposed and does not know it yet returns outdated
            // offsets.
            if history.deposed_listed.iter().any(|at| (lookup.asked_at..=lookup.at).contains(at)) {
                continue;
            }
            let verdict = match lookup.what {
                LATEST => known.latest(lookup),
                EARLIEST => known.earliest(lookup),
                LATEST_TIME => known.latest_time(history, lookup),
                _ => known.by_time(history, lookup),
            };
            verdict.map_err(|why| {
                let (what, found) = (lookup.what, lookup.found);
                format!(
                    "{of}: {what} asked at {} us is {found:?} at {} us: {why}",
                    lookup.asked_at, lookup.at
                )
            })?;
        }
    }
    starts_as_told(history)
}

/// Checks that no log starts below the offset up to which its records were deleted.
fn starts_as_told(history: &History) -> Verdict {
    history.logs.iter().try_for_each(|(of, log)| {
        let deleted = Known::of(history, of).starts.last().map_or(0, |(_, start)| *start);
        let whole = history.is_impaired(of) || log.unreadable.is_some() || log.start >= deleted;
        if whole {
            Ok(())
        } else {
            Err(format!(
                "{of} starts at {} in the end, but the broker had returned {deleted}",
                log.start
            ))
        }
    })
}

/// What clients knew of a partition, and when they learned it. Each list is in order of time, and
/// its values never fall.
struct Known<'a> {
    /// Lower bounds of the latest offset: the offset after an acknowledged or read record, or an
    /// end that was returned.
    ends: Vec<(u64, i64)>,
    /// Log start offsets that completed deletions returned.
    starts: Vec<(u64, i64)>,
    /// Offsets below which records were to be deleted, with the time of the request.
    wanted: Vec<(u64, i64)>,
    /// For each record of the final log: its offset, and the time by which it and all records
    /// before it had been handed to their clients.
    sent: Vec<(i64, u64)>,
    log: Option<&'a FinalLog>,
}

impl<'a> Known<'a> {
    fn of(history: &'a History, of: &TopicPartition) -> Known<'a> {
        let acked = history.sends.iter().filter(|s| s.partition == *of && history.promises(s));
        let acked = acked.filter_map(|s| match s.fate {
            Fate::Done(Some(offset)) => Some((s.done_at, offset + 1)),
            _ => None,
        });
        let read =
            history.polls.iter().filter(|p| p.partition == *of).map(|p| (p.at, p.end.max(p.next)));
        let told = history.lookups.iter().filter(|l| l.partition == *of && l.what == LATEST);
        let told = told.map(|l| (l.at, l.found.0));
        // Only completed deletions count. While a deletion is in flight, its log start offset is
        // promised to nobody: it may be different after a crash.
        let trims = || history.trims.iter().filter(|t| t.partition == *of);
        let trimmed = trims().filter_map(|t| match t.fate {
            Fate::Done(Some(start)) => Some((t.done_at, start)),
            _ => None,
        });
        let log = history.logs.get(of).filter(|log| log.unreadable.is_none());
        let mut latest = 0;
        let sent = log.iter().flat_map(|log| &log.records).map(|(offset, number, _)| {
            latest = history.sends[*number as usize].at.max(latest);
            (*offset, latest)
        });
        Known {
            ends: growing(acked.chain(read).chain(told).collect()),
            starts: growing(trimmed.collect()),
            wanted: growing(trims().map(|t| (t.at, t.offset)).collect()),
            sent: sent.collect(),
            log,
        }
    }

    fn latest(&self, lookup: &OffsetLookup) -> Verdict {
        let least = before(&self.ends, lookup.asked_at).unwrap_or(0);
        if lookup.found.0 < least {
            return Err(format!("{least} was the end already"));
        }
        let Some(log) = self.log else { return Ok(()) };
        let end = log.records.last().map_or(log.start, |r| r.0 + 1);
        if lookup.found.0 > end {
            return Err(format!("in the end the log ends at {end}"));
        }
        let last = self.sent.partition_point(|(offset, _)| *offset < lookup.found.0);
        match self.sent[..last].last() {
            Some((offset, at)) if *at > lookup.at => Err(format!(
                "what lies at or below {offset} was handed to its client at {at} us only"
            )),
            _ => Ok(()),
        }
    }

    fn earliest(&self, lookup: &OffsetLookup) -> Verdict {
        let least = before(&self.starts, lookup.asked_at).unwrap_or(0);
        let most = before(&self.wanted, lookup.at + 1).unwrap_or(0).max(0);
        match lookup.found.0 {
            found if found < least => Err(format!("{least} was the start already")),
            found if found > most => {
                Err(format!("no client asked to delete records from {most} on"))
            }
            _ => Ok(()),
        }
    }

    /// Checks that a lookup of the maximum timestamp finds one of the records that had it at the
    /// time (KIP-734).
    fn latest_time(&self, history: &History, lookup: &OffsetLookup) -> Verdict {
        let Some(log) = self.log else { return Ok(()) };
        let (offset, timestamp) = lookup.found;
        if let Some((_, _, time)) =
            log.records.iter().find(|r| r.0 == offset).filter(|r| r.2 != timestamp)
        {
            return Err(format!("the record there has time {time}"));
        }
        let deleted = before(&self.wanted, lookup.at + 1).unwrap_or(0);
        for (at, number, time) in log.records.iter().skip_while(|r| r.0 < deleted) {
            if (offset < 0 || *time > timestamp)
                && is_acknowledged(history, (*at, *number), lookup.asked_at)
            {
                return Err(format!("offset {at} has time {time}"));
            }
        }
        Ok(())
    }

    fn by_time(&self, history: &History, lookup: &OffsetLookup) -> Verdict {
        let (offset, timestamp) = lookup.found;
        let found = (offset >= 0).then_some(offset);
        if found.is_some() && timestamp < lookup.what {
            return Err("the record's time is before".into());
        }
        let Some(log) = self.log else { return Ok(()) };
        // Records that were to be deleted by then need not be found, even if a crash has brought
        // them back since.
        let deleted = before(&self.wanted, lookup.at + 1).unwrap_or(0);
        for (at, number, time) in log.records.iter().skip_while(|r| r.0 < deleted) {
            if Some(*at) == found && *time != timestamp {
                return Err(format!("the record there has time {time}"));
            }
            let acked = || is_acknowledged(history, (*at, *number), lookup.asked_at);
            let passed_over = found.map_or_else(acked, |found| *at < found);
            if *time >= lookup.what && passed_over {
                return Err(format!("offset {at} has time {time}"));
            }
        }
        let end = log.records.last().map_or(log.start, |r| r.0 + 1);
        if found.is_some_and(|found| found >= end) {
            Err(format!("the log ends at {end}"))
        } else {
            Ok(())
        }
    }
}

/// Returns true if a record must have been in the log at this offset at a moment. A producer that
/// is not idempotent may write a record again, long after another copy of it was acknowledged.
fn is_acknowledged(history: &History, (offset, number): (i64, u64), at: u64) -> bool {
    let sent = &history.sends[number as usize];
    let is_it = matches!(sent.fate, Fate::Done(told) if told.is_none_or(|told| told == offset));
    history.promises(sent) && is_it && sent.done_at < at
}

/// Sorts the list by time, and raises each value to the greatest one so far.
fn growing(mut list: Vec<(u64, i64)>) -> Vec<(u64, i64)> {
    list.sort_unstable();
    let mut most = i64::MIN;
    for (_, value) in &mut list {
        most = most.max(*value);
        *value = most;
    }
    list
}

/// Returns the greatest value that was known before a moment.
fn before(list: &[(u64, i64)], at: u64) -> Option<i64> {
    list[..list.partition_point(|(when, _)| *when < at)].last().map(|(_, value)| *value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claims::history::tests::{log, sent};
    use crate::history::{Sent, Trim};

    /// Returns a history with one lookup and two records. The first record has time 10 and was
    /// acknowledged at 5 us, the second has time 20 and was acknowledged at 9 us.
    fn history(what: i64, found: (i64, i64), (asked_at, at): (u64, u64)) -> History {
        let partition = sent(Fate::Open).partition;
        let record = |offset, timestamp, at, done_at| Sent {
            timestamp,
            at,
            done_at,
            ..sent(Fate::Done(Some(offset)))
        };
        let mut history = History {
            sends: vec![record(0, 10, 1, 5), record(1, 20, 7, 9)],
            lookups: vec![OffsetLookup { partition: partition.clone(), what, found, asked_at, at }],
            ..History::default()
        };
        let mut whole = log(0, &[(0, 0), (1, 1)]);
        (whole.records[0].2, whole.records[1].2) = (10, 20);
        history.logs.insert(partition, whole);
        history
    }

    fn trim(offset: i64, (at, done_at): (u64, u64), fate: Fate) -> Trim {
        Trim { partition: sent(Fate::Open).partition, offset, at, done_at, fate, is_asked: true }
    }

    #[test]
    fn wrong_end_offset_breaks_the_claim() {
        assert!(check(&history(LATEST, (0, -1), (6, 6))).is_err(), "below");
        assert!(check(&history(LATEST, (3, -1), (20, 20))).is_err(), "beyond the end");
        assert!(check(&history(LATEST, (2, -1), (6, 6))).is_err(), "before it was sent");
        assert!(check(&history(LATEST, (0, -1), (5, 6))).is_ok(), "acknowledged as it was asked");
        assert!(check(&history(LATEST, (2, -1), (2, 8))).is_ok(), "written meanwhile");
    }

    #[test]
    fn wrong_start_offset_breaks_the_claim() {
        let asked = |found, trims: Vec<Trim>| {
            check(&History { trims, ..history(EARLIEST, (found, -1), (20, 21)) })
        };
        assert!(asked(1, vec![]).is_err(), "nobody wanted it");
        assert!(asked(0, vec![trim(1, (3, 4), Fate::Done(Some(1)))]).is_err(), "it was done");
        assert!(asked(0, vec![trim(1, (3, 4), Fate::Unknown)]).is_ok());
        assert!(asked(1, vec![trim(1, (21, 30), Fate::Unknown)]).is_ok(), "under way");
    }

    #[test]
    fn deleted_record_at_the_end_breaks_the_claim() {
        let ended = |fate| {
            check(&History {
                trims: vec![trim(1, (30, 31), fate)],
                ..history(LATEST, (2, -1), (20, 21))
            })
        };
        assert!(ended(Fate::Done(Some(1))).is_err(), "it came back");
        assert!(ended(Fate::Done(Some(0))).is_ok() && ended(Fate::Unknown).is_ok());
    }

    #[test]
    fn deposed_leader_may_return_older_offsets() {
        let told =
            |deposed_listed| check(&History { deposed_listed, ..history(LATEST, (0, -1), (6, 8)) });
        assert!(told(vec![7]).is_ok());
        assert!(told(vec![5, 9]).is_err(), "it told something before or after");
    }

    #[test]
    fn wrong_record_for_a_timestamp_breaks_the_claim() {
        assert!(check(&history(10, (1, 20), (20, 21))).is_err(), "not the first");
        assert!(check(&history(15, (0, 10), (20, 21))).is_err(), "too old");
        assert!(check(&history(15, (-1, -1), (20, 21))).is_err(), "none, but there is one");
        assert!(check(&history(15, (1, 19), (20, 21))).is_err(), "a wrong time");
        assert!(check(&history(15, (1, 20), (20, 21))).is_ok());
        assert!(check(&history(15, (-1, -1), (8, 8))).is_ok(), "it was not acknowledged yet");
        assert!(check(&history(21, (-1, -1), (20, 21))).is_ok());
        assert!(check(&history(LATEST_TIME, (0, 10), (20, 21))).is_err(), "a later time is there");
        assert!(
            check(&history(LATEST_TIME, (0, 10), (8, 8))).is_ok(),
            "it was not acknowledged yet"
        );
        assert!(check(&history(LATEST_TIME, (1, 20), (20, 21))).is_ok());
        assert!(check(&history(LATEST_TIME, (1, 19), (20, 21))).is_err(), "a wrong time");
        assert!(
            check(&history(LATEST_TIME, (-1, -1), (20, 21))).is_err(),
            "none, but there is one"
        );
        let mut again = history(LATEST_TIME, (0, 10), (20, 21));
        again.sends[1].fate = Fate::Done(Some(7));
        assert!(check(&again).is_ok(), "this copy of the record may be later");
        let asked = |at| {
            let trims = vec![trim(1, (at, u64::MAX), Fate::Open)];
            check(&History { trims, ..history(10, (1, 20), (20, 21)) })
        };
        assert!(asked(21).is_ok(), "the first was to be deleted, and came back with a crash");
        assert!(asked(22).is_err(), "to be deleted later");
    }
}
