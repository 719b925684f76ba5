//! H16: while most clocks agree, a broker with a wrong clock deletes nothing.

use crate::claims::Verdict;
use crate::history::{History, Trim};

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    let asked_for = |gone: &Trim| {
        let all =
            |trim: &&Trim| trim.is_asked && trim.partition == gone.partition && trim.at <= gone.at;
        history.trims.iter().filter(all).any(|trim| trim.offset < 0 || trim.offset >= gone.offset)
    };
    let by_age = |trim: &&Trim| !trim.is_asked && history.keeps.contains(&*trim.partition.topic);
    match history.trims.iter().filter(by_age).find(|gone| !asked_for(gone)) {
        Some(gone) if history.has_wrong_clock => {
            let (of, offset, at) = (&gone.partition, gone.offset, gone.at);
            Err(format!(
                "{of}: the records below {offset} were removed at {at} us, but no client asked \
                 for it"
            ))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quipu_client::TopicPartition;

    use super::*;
    use crate::history::Fate;

    fn trim(is_asked: bool, offset: i64, at: u64) -> Trim {
        let partition = TopicPartition::new("t", 0);
        Trim { partition, offset, at, done_at: at, fate: Fate::Unknown, is_asked }
    }

    fn holds(trims: Vec<Trim>) -> bool {
        let keeps = ["t".to_string()].into();
        check(&History { trims, keeps, has_wrong_clock: true, ..History::default() }).is_ok()
    }

    #[test]
    fn unrequested_deletion_breaks_the_claim() {
        assert!(!holds(vec![trim(false, 5, 10)]));
        assert!(!holds(vec![trim(true, 4, 9), trim(false, 5, 10)]));
        assert!(!holds(vec![trim(false, 5, 10), trim(true, 5, 11)]), "asked for later");
    }

    #[test]
    fn requested_deletion_is_allowed() {
        assert!(holds(vec![trim(true, 5, 9), trim(false, 5, 10)]));
        assert!(holds(vec![trim(true, -1, 9), trim(false, 7, 10)]));
    }
}
