//! H18: a partition whose committed records all have an intact replica can be read to its end.

use crate::claims::Verdict;
use crate::history::History;

/// Checks the claim.
pub fn check(history: &History) -> Verdict {
    let mut promised = history.logs.iter().filter(|(of, _)| history.must_be_served(of));

    match promised.find_map(|(of, log)| Some((of, log.unreadable.as_ref()?))) {
        Some((of, why)) => Err(format!("{of} has an intact replica, but cannot be read: {why}")),
        None => Ok(()),
    }
}

#[test]
fn only_an_impaired_partition_may_be_unreadable() {
    use quipu_client::TopicPartition;

    use crate::history::FinalLog;

    let with_impaired = |partition: i32| {
        let unreadable = FinalLog { unreadable: Some("damaged".into()), ..FinalLog::default() };
        check(&History {
            logs: [(TopicPartition::new("t", 0), unreadable)].into(),
            impaired: [TopicPartition::new("t", partition)].into(),
            ..History::default()
        })
    };

    assert!(with_impaired(0).is_ok());
    assert!(with_impaired(1).is_err());
}
