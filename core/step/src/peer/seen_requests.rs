//! Deduplication of requests between brokers: if a request arrives twice, it is handled once.

use std::collections::{BTreeMap, BTreeSet};

use quipu_log::replica::messages::Incarnation;
use quipu_protocol::ids::{BrokerId, LeaderEpoch};

/// The numbers of the requests that each broker has sent, in its newest run and, if they are
/// forwarded ones, the newest epoch of the metadata quorum.
#[derive(Debug, Default)]
pub struct SeenRequests {
    of: BTreeMap<BrokerId, Numbers>,
}

/// The number of a request, and the lowest number that its sender may still wait for.
#[derive(Clone, Copy, Debug)]
pub struct RequestNumber {
    /// The number of this request.
    pub number: u64,
    /// The sender waits for no request below this number.
    pub settled: u64,
}

#[derive(Debug)]
struct Numbers {
    of: (LeaderEpoch, Incarnation),
    /// The lowest number that a client may still wait for.
    settled: u64,
    /// The numbers that have arrived, from `settled` on.
    heard: BTreeSet<u64>,
}

impl SeenRequests {
    /// Returns whether a request is new and its sender still waits for it. `of` must be the current
    /// epoch and run.
    pub fn is_new(
        &mut self,
        by: BrokerId,
        of: (LeaderEpoch, Incarnation),
        id: RequestNumber,
    ) -> bool {
        let none = || Numbers { of, settled: 0, heard: BTreeSet::new() };
        let numbers = self.of.entry(by).or_insert_with(none);
        if numbers.of != of {
            *numbers = none();
        }

        if id.settled > numbers.settled {
            numbers.settled = id.settled;
            numbers.heard = numbers.heard.split_off(&id.settled);
        }
        id.number >= numbers.settled && numbers.heard.insert(id.number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_number_is_new_once_per_epoch_and_run() {
        let mut heard = SeenRequests::default();
        let mut is_new = |by, epoch, run, number, settled| {
            let of = (LeaderEpoch(epoch), Incarnation(run));
            heard.is_new(BrokerId(by), of, RequestNumber { number, settled })
        };

        assert!(is_new(1, 1, 1, 1, 1) && !is_new(1, 1, 1, 1, 1));
        assert!(is_new(1, 1, 1, 3, 1) && is_new(1, 1, 1, 2, 1), "it was overtaken");
        assert!(is_new(2, 1, 1, 1, 1), "another broker's");
        assert!(is_new(1, 1, 1, 5, 4) && !is_new(1, 1, 1, 3, 1), "nobody waits for it any more");
        assert!(!is_new(1, 1, 1, 5, 1));
        assert!(is_new(1, 2, 1, 5, 4), "a new epoch: nothing of before was answered");
        assert!(is_new(1, 2, 2, 1, 1), "a new run");
        assert_eq!(
            heard.of[&BrokerId(1)].heard.len(),
            1,
            "no more is remembered than is waited for"
        );
    }
}
