//! H5: a record of an idempotent producer is in the log exactly once. A record whose delivery
//! failed is not in the log.

use std::collections::BTreeMap;

use crate::claims::Verdict;
use crate::history::{Fate, History};

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    for (of, log) in &history.logs {
        let mut found: BTreeMap<u64, i64> = BTreeMap::new();
        for (offset, number, _) in &log.records {
            let sent = &history.sends[*number as usize];
            let again = found.insert(*number, *offset);
            if let Some(before) = again.filter(|_| !sent.repeats) {
                return Err(format!("{of}: record {number} is at offset {before} and at {offset}"));
            }
            if sent.fate == Fate::Failed {
                return Err(format!("{of}: record {number}, which failed, is at offset {offset}"));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claims::history::tests::{log, sent};

    fn history(fate: Fate, repeats: bool, records: &[(i64, u64)]) -> History {
        let one = crate::history::Sent { repeats, ..sent(fate) };
        let mut history = History { sends: vec![one.clone()], ..History::default() };
        history.logs.insert(one.partition, log(0, records));
        history
    }

    #[test]
    fn duplicate_record_breaks_the_claim() {
        assert!(check(&history(Fate::Done(Some(0)), false, &[(0, 0), (1, 0)])).is_err());
        assert!(check(&history(Fate::Failed, false, &[(0, 0)])).is_err());
    }

    #[test]
    fn record_with_unknown_outcome_may_be_in_the_log() {
        assert!(check(&history(Fate::Unknown, false, &[(0, 0)])).is_ok());
        assert!(check(&history(Fate::Done(Some(0)), true, &[(0, 0), (1, 0)])).is_ok());
    }
}
