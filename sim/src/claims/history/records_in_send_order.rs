//! H7: the records of a producer are in a partition in the order in which they were sent, if it is
//! idempotent or has one batch in flight.

use std::collections::BTreeMap;

use crate::claims::Verdict;
use crate::history::{Fate, History, Sent};

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    for (of, log) in &history.logs {
        let mut last: BTreeMap<(usize, u64), (u64, i64)> = BTreeMap::new();
        for (offset, number, _) in &log.records {
            let sent = &history.sends[*number as usize];
            if !is_in_order(sent) {
                continue;
            }
            if let Some((before, at)) =
                last.insert(sent.by, (*number, *offset)).filter(|(b, _)| b > number)
            {
                return Err(format!(
                    "{of}: record {number} of user {:?} is at offset {offset}, behind {before} at \
                     {at}, which it sent later",
                    sent.by
                ));
            }
        }
    }
    Ok(())
}

/// Returns true if this record must be in the order in which it was sent. Without idempotence, a
/// record that timed out may still be in flight on the closed connection while later records use
/// the next one, so nothing is promised about its place. With acks=0 this is true of every record.
fn is_in_order(sent: &Sent) -> bool {
    let is_alone = sent.in_flight == 1 && !sent.repeats && sent.acks != 0;
    sent.idempotent || is_alone && matches!(sent.fate, Fate::Done(_))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::claims::history::tests::{log, sent};

    fn history(idempotent: bool, in_flight: usize, records: &[(i64, u64)]) -> History {
        let one = Sent { idempotent, in_flight, ..sent(Fate::Done(None)) };
        let mut history = History { sends: vec![one.clone(), one.clone()], ..History::default() };
        history.logs.insert(one.partition, log(0, records));
        history
    }

    #[test]
    fn reordered_records_break_the_claim() {
        assert!(check(&history(true, 5, &[(0, 1), (1, 0)])).is_err());
        assert!(check(&history(false, 1, &[(0, 1), (1, 0)])).is_err());
    }

    #[test]
    fn retries_without_idempotence_may_reorder_records() {
        assert!(check(&history(true, 5, &[(0, 0), (1, 1)])).is_ok());
        assert!(check(&history(false, 5, &[(0, 1), (1, 0)])).is_ok());
    }

    #[test]
    fn timed_out_record_may_arrive_late_without_idempotence() {
        for idempotent in [false, true] {
            let mut given_up = history(idempotent, 1, &[(0, 1), (1, 0)]);
            given_up.sends[0].fate = Fate::Unknown;
            assert_eq!(check(&given_up).is_err(), idempotent);
        }
    }
}
