//! H15: whatever other clients send, well-behaved clients are answered in the end, and no other
//! client can act in their name.

use std::collections::BTreeSet;

use quipu_base::topic_names::{GROUP_OFFSETS, TRANSACTION_STATE};

use crate::claims::Verdict;
use crate::history::{Fate, History, Sent};

/// Checks the claim. That the well-behaved clients lose nothing is for the other claims to check:
/// they get the same history.
pub fn check(history: &History) -> Verdict {
    // A damaged disk may be left with an older generation of a group, whose members are then
    // accepted.
    if history.is_topic_impaired(GROUP_OFFSETS) {
        return Ok(());
    }

    let fenced = history.fenced_writes.iter().filter(|write| !history.may_have_lost_fence(write));
    if let Some(words) = history.trespasses.iter().chain(fenced.map(|write| &write.words)).next() {
        return Err(format!("{words} was accepted, but had to be refused"));
    }

    match first_unanswered(history) {
        Some((number, sent)) => {
            Err(format!("record {number} of user {:?} has no reported result", sent.by))
        }
        None => Ok(()),
    }
}

/// Returns the first record, with its number, that must get a result and has none yet.
pub(crate) fn first_unanswered(history: &History) -> Option<(usize, &Sent)> {
    if history.is_topic_impaired(GROUP_OFFSETS) {
        return None;
    }

    // The outcome of requests that were in flight when their client's process was killed stays
    // unknown.
    let last = |by: (usize, u64)| history.lives.get(&by.0) == Some(&by.1);
    // A client that also writes to an impaired partition may wait for that one.
    let impaired = history.sends.iter().filter(|sent| history.is_impaired(&sent.partition));
    let mut held_up: BTreeSet<usize> = impaired.map(|sent| sent.by.0).collect();

    // A transactional one also depends on the log of its coordinator.
    if history.is_topic_impaired(TRANSACTION_STATE) {
        let records = history.transactions.iter().flat_map(|transaction| &transaction.records);
        held_up.extend(records.map(|number| history.sends[*number as usize].by.0));
    }

    let is_unanswered =
        |sent: &Sent| sent.fate == Fate::Open && last(sent.by) && !held_up.contains(&sent.by.0);
    history.sends.iter().enumerate().find(|(_, sent)| is_unanswered(sent))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claims::history::tests::sent;
    use crate::history::FencedWrite;

    #[test]
    fn accepted_forgery_breaks_the_claim() {
        assert!(
            check(&History { trespasses: vec!["a commit".into()], ..History::default() }).is_err()
        );
        let open =
            History { sends: vec![sent(Fate::Open)], lives: [(1, 0)].into(), ..History::default() };
        assert!(check(&open).is_err());
    }

    #[test]
    fn killed_client_may_leave_requests_open() {
        let killed =
            History { sends: vec![sent(Fate::Open)], lives: [(1, 1)].into(), ..History::default() };
        assert!(check(&killed).is_ok());
        let unknown = History {
            sends: vec![sent(Fate::Unknown)],
            lives: [(1, 0)].into(),
            ..History::default()
        };
        assert!(check(&unknown).is_ok());
    }

    #[test]
    fn older_epoch_may_write_only_if_the_newer_one_may_be_lost() {
        let partition = sent(Fate::Open).partition;
        let write =
            FencedWrite { partition: partition.clone(), fenced_at: 5, words: "a record".into() };
        let mut history = History { fenced_writes: vec![write], ..History::default() };
        assert!(check(&history).is_err());

        history.excuse_from(partition.clone(), 6);
        assert!(check(&history).is_err());

        history.excuse_from(partition, 5);
        assert!(check(&history).is_ok());
    }
}
