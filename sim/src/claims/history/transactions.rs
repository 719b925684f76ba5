//! H2, H3 and H6: what transactions guarantee to consumers with `read_committed`, and to the groups
//! whose offsets they commit.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::topic_names::{GROUP_OFFSETS, TRANSACTION_STATE};

use crate::claims::Verdict;
use crate::history::{CommittedRead, Fate, History, Transaction};

/// H2: all records of a committed transaction are visible, and none of any other. If the outcome is
/// unknown, all are visible or none. An impaired partition excuses its own records. It may also
/// keep a transaction open for good, so in such a run the other partitions need to show records
/// only up to their last visible one.
pub fn are_atomic(history: &History) -> Verdict {
    if history.is_topic_impaired(TRANSACTION_STATE) {
        return Ok(());
    }

    let visible = visible(history);
    let passed = is_excused(history).then(|| passed(history, &visible));
    let is_due = |number: &&u64| passed.as_ref().is_none_or(|passed| passed.contains(number));

    for (nth, transaction) in history.transactions.iter().enumerate() {
        let Transaction { id, records, fate, commits_at, .. } = transaction;
        let intact = || records.iter().filter(|number| is_intact(history, **number));
        let seen = intact().filter(|number| visible.contains(number)).count();
        let is_whole = intact().filter(is_due).all(|number| visible.contains(number));

        let right = match fate {
            Fate::Done(_) => is_whole,
            Fate::Open | Fate::Unknown if commits_at.is_some() => seen == 0 || is_whole,
            _ => seen == 0,
        };
        if !right {
            let all = records.len();
            return Err(format!(
                "transaction {nth} of {id}, {fate:?}: {seen} of its {all} records are visible"
            ));
        }
    }
    Ok(())
}

/// H3: no record is read before its commit is requested, and none is read twice.
///
/// This also excludes cycles of transactions that read what the others write (G1c): each of them
/// would have to request its commit before the next one reads, and so before its own reads.
pub fn only_committed_is_read(history: &History) -> Verdict {
    let mut commits_at: BTreeMap<u64, Option<u64>> = BTreeMap::new();
    for transaction in &history.transactions {
        commits_at
            .extend(transaction.records.iter().map(|number| (*number, transaction.commits_at)));
    }
    let mut read = BTreeSet::new();
    for one in &history.committed_reads {
        let Some(commits_at) = commits_at.get(&one.number) else { continue };
        if commits_at.is_none_or(|at| at > one.at) && !may_share_later_commit(history, one) {
            return Err(format!(
                "record {} was read at {} µs, before its commit",
                one.number, one.at
            ));
        }
        if !read.insert((one.by, one.number)) && is_intact(history, one.number) {
            return Err(format!("user {} has read record {} twice", one.by, one.number));
        }
    }
    Ok(())
}

/// Returns whether the coordinator may have lost a record's transaction or the partition its marker,
/// and a later one of the same id has written to the record's partition and asked to commit. Its
/// marker ends all of that producer's open records there.
fn may_share_later_commit(history: &History, read: &CommittedRead) -> bool {
    let mut transactions =
        history.transactions.iter().skip_while(|one| !one.records.contains(&read.number));
    let Some(own) = transactions.next() else { return false };

    let partition_of = |number: u64| history.sends.get(number as usize).map(|sent| &sent.partition);
    let ends_it = |later: &Transaction| {
        later.id == own.id
            && later.commits_at.is_some_and(|at| at <= read.at)
            && later.records.iter().any(|number| partition_of(*number) == partition_of(read.number))
    };

    let is_end_lost = history.lost_metadata
        || history.lost_coordinators.contains(&own.id)
        || !is_intact(history, read.number);

    is_end_lost && transactions.any(ends_it)
}

/// H6: the committed transactions of a transactional id process all inputs once, in order. Every
/// transaction begins where a committed one has ended.
pub fn inputs_are_processed_once(history: &History) -> Verdict {
    if is_excused(history) || !keeps_offsets(history) {
        return Ok(());
    }

    let visible = visible(history);
    let mut ends: BTreeMap<&str, BTreeSet<i64>> = BTreeMap::new();
    for transaction in history.transactions.iter().filter(|t| visible.contains(&t.records[0])) {
        let (first, end) = transaction.inputs;
        let ends = ends.entry(&transaction.id).or_default();
        if ends.range(first + 1..).next().is_some() {
            return Err(format!("inputs {first}..{end} of {} are processed twice", transaction.id));
        }
        ends.insert(end);
    }
    for Transaction { id, inputs: (first, end), .. } in &history.transactions {
        if *first != 0 && !ends.get(id.as_str()).is_some_and(|ends| ends.contains(first)) {
            return Err(format!(
                "a transaction of {id} processes {first}..{end}, but none has ended at {first}"
            ));
        }
    }
    Ok(())
}

/// Returns the records that a consumer with `read_committed` has read.
fn visible(history: &History) -> BTreeSet<u64> {
    history.committed_reads.iter().map(|read| read.number).collect()
}

/// Returns the records up to the last visible one of each partition. A transaction that waits for
/// an impaired partition may keep consumers from reading further, in all of its partitions.
fn passed(history: &History, visible: &BTreeSet<u64>) -> BTreeSet<u64> {
    let newest_first =
        history.logs.values().map(|log| log.records.iter().rev().map(|(_, number, _)| *number));

    newest_first
        .flat_map(|numbers| numbers.skip_while(|number| !visible.contains(number)))
        .collect()
}

fn is_intact(history: &History, number: u64) -> bool {
    history.sends.get(number as usize).is_none_or(|sent| !history.is_impaired(&sent.partition))
}

/// Returns whether records, offsets or the state of transactions were left without an intact
/// replica.
pub fn is_excused(history: &History) -> bool {
    let records = history.transactions.iter().flat_map(|transaction| &transaction.records);
    let mut written = records.filter_map(|number| history.sends.get(*number as usize));

    [TRANSACTION_STATE, GROUP_OFFSETS].iter().any(|topic| history.is_topic_impaired(topic))
        || written.any(|sent| history.is_impaired(&sent.partition))
}

/// Returns whether the offsets of a group without members outlast the run.
pub fn keeps_offsets(history: &History) -> bool {
    history.offsets_kept_us >= 86_400_000_000
}

#[cfg(test)]
mod tests {
    use quipu_client::TopicPartition;

    use super::*;
    use crate::claims::history::tests::{log, sent};
    use crate::history::Sent;

    /// Returns a history with transactions of two records each, given by outcome and time of the
    /// commit, and with reads at time 5.
    fn history(transactions: &[(Fate, Option<u64>)], reads: &[u64]) -> History {
        let transaction = |(nth, (fate, commits_at)): (usize, &(Fate, Option<u64>))| {
            let first = nth as u64 * 2;
            let (id, records, inputs) =
                ("p".to_owned(), vec![first, first + 1], (first as i64, first as i64 + 2));
            Transaction { id, records, inputs, commits_at: *commits_at, fate: *fate }
        };
        let read = |number: &u64| CommittedRead { by: 0, number: *number, at: 5 };
        History {
            transactions: transactions.iter().enumerate().map(transaction).collect(),
            committed_reads: reads.iter().map(read).collect(),
            offsets_kept_us: u64::MAX,
            ..History::default()
        }
    }

    const COMMITTED: (Fate, Option<u64>) = (Fate::Done(None), Some(4));

    #[test]
    fn torn_transaction_breaks_the_claim() {
        assert!(are_atomic(&history(&[COMMITTED], &[0])).is_err());
        assert!(are_atomic(&history(&[COMMITTED], &[])).is_err());
        assert!(are_atomic(&history(&[(Fate::Failed, None)], &[0, 1])).is_err());
        assert!(are_atomic(&history(&[(Fate::Unknown, Some(4))], &[1])).is_err());
    }

    /// Returns the same history, with the even records in an intact partition and the odd ones in
    /// an impaired one.
    fn half_impaired(mut history: History) -> History {
        let [intact, impaired] = [0, 1].map(|index| TopicPartition::new("t", index));
        let sent_to =
            |partition: &TopicPartition| Sent { partition: partition.clone(), ..sent(Fate::Open) };

        history.sends = [&intact, &impaired, &intact, &impaired].map(sent_to).into();
        history.logs.insert(intact, log(0, &[(0, 0), (2, 2)]));
        history.impaired.insert(impaired);
        history
    }

    #[test]
    fn impaired_partition_excuses_only_its_own_records() {
        let aborted = (Fate::Failed, None);

        assert!(are_atomic(&half_impaired(history(&[COMMITTED, COMMITTED], &[0]))).is_ok());
        assert!(are_atomic(&half_impaired(history(&[COMMITTED, COMMITTED], &[2]))).is_err());
        assert!(are_atomic(&half_impaired(history(&[aborted], &[0]))).is_err());

        assert!(only_committed_is_read(&half_impaired(history(&[COMMITTED], &[1, 1]))).is_ok());
        assert!(only_committed_is_read(&half_impaired(history(&[COMMITTED], &[0, 0]))).is_err());
    }

    #[test]
    fn commit_without_an_answer_may_have_either_outcome() {
        assert!(are_atomic(&history(&[(Fate::Open, Some(4))], &[0, 1])).is_ok());
        assert!(are_atomic(&history(&[(Fate::Open, Some(4)), COMMITTED], &[2, 3])).is_ok());
    }

    #[test]
    fn early_or_repeated_read_breaks_the_claim() {
        assert!(only_committed_is_read(&history(&[(Fate::Done(None), Some(6))], &[0, 1])).is_err());
        assert!(only_committed_is_read(&history(&[(Fate::Failed, None)], &[0])).is_err());
        assert!(only_committed_is_read(&history(&[COMMITTED], &[0, 1, 0])).is_err());
        assert!(only_committed_is_read(&history(&[COMMITTED], &[0, 1])).is_ok());
    }

    #[test]
    fn only_a_transaction_that_its_coordinator_has_lost_may_share_a_later_commit() {
        let open = (Fate::Open, None);
        let holds = |mut history: History, lost_id: &str| {
            history.lost_coordinators.insert(lost_id.to_owned());
            only_committed_is_read(&history).is_ok()
        };

        assert!(holds(history(&[open, COMMITTED], &[0]), "p"));
        assert!(!holds(history(&[open, COMMITTED], &[0]), "another"));
        assert!(!holds(history(&[COMMITTED, open], &[2]), "p"));

        let mut elsewhere = history(&[open, COMMITTED], &[0]);
        let sent_to =
            |index| Sent { partition: TopicPartition::new("t", index), ..sent(Fate::Open) };
        elsewhere.sends = [0, 0, 1, 1].map(sent_to).into();
        assert!(!holds(elsewhere, "p"));
    }

    #[test]
    fn repeated_or_skipped_input_breaks_the_claim() {
        let mut twice = history(&[COMMITTED, COMMITTED], &[0, 1, 2, 3]);
        assert!(inputs_are_processed_once(&twice).is_ok());
        twice.transactions[1].inputs = (0, 2);
        assert!(inputs_are_processed_once(&twice).is_err());
        let skipped = history(&[(Fate::Failed, None), COMMITTED], &[2, 3]);
        assert!(inputs_are_processed_once(&skipped).is_err());
    }
}
