//! Where a follower's log diverges from its leader's. The logs of partitions and the metadata log
//! share this rule.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_protocol::ids::{LeaderEpoch, Offset};
use serde::{Deserialize, Serialize};

use crate::log::Log;

/// The end of a log. Of two logs, the one with the later epoch, then with the higher offset, is
/// more up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OffsetAndEpoch {
    /// The epoch of its last record, or -1 if it has none (Kafka: `lastFetchedEpoch`, KIP-595).
    pub epoch: LeaderEpoch,
    /// The offset after its last record.
    pub end: Offset,
}

impl OffsetAndEpoch {
    /// Returns the end of a log. A log without records agrees with every other, whatever it once
    /// held.
    pub fn of(log: &Log) -> OffsetAndEpoch {
        let last = log.epochs().last().filter(|_| log.start() < log.end());
        OffsetAndEpoch { epoch: last.map_or(LeaderEpoch(-1), |last| last.epoch), end: log.end() }
    }
}

/// Returns the last epoch in which a follower's log with this end may agree with the leader's
/// `log`, and the end of that epoch in `log` (Kafka: `divergingEpoch`, KIP-595). `current` is the
/// epoch of the leader. Returns `None` if the follower's log is a prefix of `log`.
pub fn diverging_epoch(
    follower: OffsetAndEpoch,
    current: LeaderEpoch,
    log: &Log,
) -> Option<OffsetAndEpoch> {
    if follower.epoch < LeaderEpoch(0) {
        return None;
    }
    let Some((epoch, end)) = log.epochs().end_of(follower.epoch, current, log.end()) else {
        // No replica can have records of a future epoch. If one had, they would not be in this log.
        return Some(OffsetAndEpoch::of(log));
    };

    (epoch < follower.epoch || end < follower.end).then_some(OffsetAndEpoch { epoch, end })
}

/// Returns the end of the last records that two logs both have, or `None` if they have none in
/// common. `one` has the [`epoch_ranges`] of the first. Logs that have the same epoch at an offset
/// are equal up to it.
pub fn common_end(
    one: impl Iterator<Item = (LeaderEpoch, Range<Offset>)>,
    other: &Log,
) -> Option<Offset> {
    let theirs: BTreeMap<LeaderEpoch, Range<Offset>> = epoch_ranges(other).collect();
    let in_common = one.filter_map(|(epoch, ours)| {
        let theirs = theirs.get(&epoch)?;
        let end = ours.end.min(theirs.end);

        (ours.start.max(theirs.start) < end).then_some(end)
    });
    in_common.last()
}

/// Returns the offsets of each epoch of a log, in order.
pub fn epoch_ranges(log: &Log) -> impl Iterator<Item = (LeaderEpoch, Range<Offset>)> {
    let starts = log.epochs().newest(usize::MAX);
    let ends = starts.iter().skip(1).map(|next| next.start).chain([log.end()]);

    starts.iter().zip(ends).map(|(it, end)| (it.epoch, it.start..end))
}
