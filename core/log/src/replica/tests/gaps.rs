//! A follower of a compacted log copies its gaps, and nothing that only looks like one.

use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::Batch;

use super::rules::FollowerLog;
use crate::replica::follower::{FollowerStep, Following};
use crate::replica::messages::{FetchResult, PartitionAnswer};

/// Returns the base offsets of the batches that a follower with one record takes from this answer.
fn taken(records: Vec<Batch>) -> Vec<i64> {
    let kept = FollowerLog::of(&[1]);
    let mut following = Following::new(BrokerId(1), LeaderEpoch(5));
    following.ask(&kept.log);
    let news = FetchResult::Records { records, high: Offset(0), start: Offset(0) };
    let steps = following.answered(PartitionAnswer::new(LeaderEpoch(5), news), &kept.log);
    let batches = steps
        .iter()
        .flat_map(|step| if let FollowerStep::Take(batches) = step { &batches[..] } else { &[] });
    batches.map(|batch| batch.header().base_offset.0).collect()
}

#[test]
fn follower_takes_gap_only_within_one_epoch() {
    let without = |missing: usize| {
        let mut batches = FollowerLog::of(&[1, 1, 1, 1, 5, 5]).batches;
        batches.remove(missing);
        taken(batches.split_off(1))
    };
    assert_eq!(without(1), [2, 3, 4, 5]);
    assert_eq!(without(2), [1, 3, 4, 5]);
    assert_eq!(without(3), [1, 2], "compaction keeps the last batch of an epoch");
    assert_eq!(without(4), [1, 2, 3], "and the first one");
}
