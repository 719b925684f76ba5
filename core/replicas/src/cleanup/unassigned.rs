//! The logs that are no longer assigned to this broker, and what is known about their successors.
//!
//! Such a log stays open without a role, so it needs no file of its own, and no step to return.

use std::collections::BTreeMap;

use quipu_metadata::cluster::unassigned_logs::Confirmation;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;

/// A log that waits for the collector.
#[derive(Debug)]
pub(crate) struct Unassigned {
    pub(crate) since: Instant,
    /// The newest confirmation of each replica, with the time of its question.
    confirmations: BTreeMap<BrokerId, (Instant, Confirmation)>,
}

impl Unassigned {
    pub(crate) fn new(since: Instant) -> Unassigned {
        Unassigned { since, confirmations: BTreeMap::new() }
    }

    pub(crate) fn confirmed(&mut self, by: BrokerId, asked_at: Instant, answer: Confirmation) {
        self.confirmations.insert(by, (asked_at, answer));
    }

    /// Returns the confirmations that were asked for at most `max_age_ms` ago. After a pause of this
    /// process, older ones may describe a partition that has changed since.
    pub(crate) fn recent(&self, now: Instant, max_age_ms: i64) -> BTreeMap<BrokerId, Confirmation> {
        let all = self.confirmations.iter();

        all.filter(|(_, (asked_at, _))| now <= asked_at.after_ms(max_age_ms))
            .map(|(broker, (_, answer))| (*broker, *answer))
            .collect()
    }
}

#[test]
fn confirmation_expires_by_the_time_of_its_question() {
    use quipu_protocol::ids::{LogId, Offset};

    let answer = Confirmation {
        log: LogId::METADATA,
        partition_epoch: 0,
        start: Offset(0),
        common_end: None,
    };
    let asked_at = Instant::default();
    let mut log = Unassigned::new(asked_at);
    log.confirmed(BrokerId(1), asked_at, answer);

    assert_eq!([100, 101].map(|ms| log.recent(asked_at.after_ms(ms), 100).len()), [1, 0]);
}
