//! The start offsets of a log's leader epochs (Kafka: `LeaderEpochFileCache`).

use quipu_protocol::ids::{LeaderEpoch, Offset};
use quipu_storage::ops::EpochStart;

/// The epochs of a log with their start offsets. Epochs are strictly increasing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Epochs {
    starts: Vec<EpochStart>,
}

impl Epochs {
    /// Creates the epochs of a recovered log.
    pub fn new(starts: Vec<EpochStart>) -> Epochs {
        let rising = starts.windows(2).all(|w| w[0].epoch < w[1].epoch && w[0].start <= w[1].start);
        assert!(rising, "leader epochs out of order: {starts:?}");
        Epochs { starts }
    }

    /// Adds the epoch of a batch that is appended at `start`, if it is a new one.
    pub fn assign(&mut self, epoch: LeaderEpoch, start: Offset) {
        match self.starts.last() {
            Some(last) if last.epoch == epoch => {}
            Some(last) => {
                assert!(last.epoch < epoch, "leader epoch {epoch} after {}", last.epoch);
                self.starts.push(EpochStart { epoch, start });
            }
            None => self.starts.push(EpochStart { epoch, start }),
        }
    }

    /// Removes the epochs that begin at or beyond `end`.
    pub fn truncate(&mut self, end: Offset) {
        self.starts.retain(|e| e.start < end);
    }

    /// Removes the epochs that end before `start`. The epoch that contains `start` then begins
    /// there.
    pub fn trim(&mut self, start: Offset) {
        let holding = self.starts.iter().rposition(|e| e.start <= start).unwrap_or(0);
        self.starts.drain(..holding);
        if let Some(first) = self.starts.first_mut() {
            first.start = first.start.max(start);
        }
    }

    /// Returns the oldest epoch of which records remain.
    pub fn first(&self) -> Option<EpochStart> {
        self.starts.first().copied()
    }

    /// Returns the newest epoch.
    pub fn last(&self) -> Option<EpochStart> {
        self.starts.last().copied()
    }

    /// Returns the newest epochs, at most `count`, in order.
    pub fn newest(&self, count: usize) -> &[EpochStart] {
        &self.starts[self.starts.len().saturating_sub(count)..]
    }

    /// Returns the epoch in which the record at `offset` was written.
    pub fn of(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.starts.iter().rev().find(|e| e.start <= offset).map(|e| e.epoch)
    }

    /// Returns the largest epoch that is not newer than `asked`, and its end offset, for a log that
    /// ends at `end` and whose leader is in epoch `current` (Kafka:
    /// `LeaderEpochFileCache.endOffsetFor`). Returns `None` if it is undefined.
    pub fn end_of(
        &self,
        asked: LeaderEpoch,
        current: LeaderEpoch,
        end: Offset,
    ) -> Option<(LeaderEpoch, Offset)> {
        if asked < LeaderEpoch(0) {
            return None;
        }
        if asked == current {
            return Some((current, end));
        }

        let after = self.starts.iter().position(|e| e.epoch > asked);
        match after {
            // An epoch without records begins at the log end offset, so the epoch before it ends
            // there.
            None if asked < current => Some((self.last().map_or(asked, |last| last.epoch), end)),
            None => None,
            Some(0) => Some((asked, self.starts[0].start)),
            Some(i) => Some((self.starts[i - 1].epoch, self.starts[i].start)),
        }
    }

    /// Returns the offset to which this follower's log must be truncated. The log ends at `end`,
    /// and its leader is in epoch `current`. `agreed` comes from the leader: the largest epoch
    /// there that is not newer than the last one here, and its end offset there.
    ///
    /// # Errors
    /// This log does not have that epoch, and the epoch ends inside an older epoch of this log,
    /// perhaps inside a batch. Before the log is truncated, the leader must be asked about that
    /// older epoch. The error contains it and its end offset in this log (KIP-279).
    pub fn parting(
        &self,
        agreed: (LeaderEpoch, Offset),
        current: LeaderEpoch,
        end: Offset,
    ) -> Result<Offset, (LeaderEpoch, Offset)> {
        match self.end_of(agreed.0, current, end) {
            Some((epoch, ours)) if epoch < agreed.0 && agreed.1 < ours => Err((epoch, ours)),
            Some((_, ours)) => Ok(ours.min(agreed.1)),
            None => Ok(agreed.1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epochs(pairs: &[(i32, i64)]) -> Epochs {
        let mut e = Epochs::default();
        pairs.iter().for_each(|(epoch, start)| e.assign(LeaderEpoch(*epoch), Offset(*start)));
        e
    }

    #[test]
    fn an_epoch_ends_where_the_next_one_begins() {
        let e = epochs(&[(1, 0), (3, 10), (4, 25)]);
        let ask = |asked| {
            e.end_of(LeaderEpoch(asked), LeaderEpoch(4), Offset(40)).map(|(e, o)| (e.0, o.0))
        };
        assert_eq!(ask(4), Some((4, 40)));
        assert_eq!(ask(3), Some((3, 25)));
        assert_eq!(
            ask(2),
            Some((1, 10)),
            "an epoch that wrote nothing ends where the one before it did"
        );

        assert_eq!(ask(0), Some((0, 0)));
        assert_eq!(ask(9), None, "an epoch that has not come yet is undefined");
        assert_eq!(ask(-1), None, "and so is none at all");
    }

    #[test]
    fn an_older_epoch_ends_at_the_log_end_while_the_current_one_has_written_nothing() {
        let e = epochs(&[(1, 0), (3, 10)]);
        let current = LeaderEpoch(5);
        let end = Offset(20);
        assert_eq!(e.end_of(LeaderEpoch(3), current, end), Some((LeaderEpoch(3), end)));
        assert_eq!(
            e.end_of(LeaderEpoch(4), current, end),
            Some((LeaderEpoch(3), end)),
            "4 wrote nothing either"
        );

        assert_eq!(e.end_of(LeaderEpoch(6), current, end), None, "6 has not begun");
        let empty = Epochs::default();
        assert_eq!(
            empty.end_of(LeaderEpoch(4), current, Offset(0)),
            Some((LeaderEpoch(4), Offset(0)))
        );
    }

    #[test]
    fn the_current_epoch_ends_at_the_log_end_even_when_it_has_written_nothing() {
        let e = epochs(&[(1, 0)]);
        assert_eq!(
            e.end_of(LeaderEpoch(2), LeaderEpoch(2), Offset(7)),
            Some((LeaderEpoch(2), Offset(7)))
        );
    }

    #[test]
    fn trimming_keeps_the_epoch_that_holds_the_new_start() {
        let mut e = epochs(&[(1, 0), (3, 10), (4, 25)]);
        e.trim(Offset(12));
        assert_eq!(e, epochs(&[(3, 12), (4, 25)]));
        assert_eq!(e.of(Offset(13)), Some(LeaderEpoch(3)));
        e.truncate(Offset(25));
        assert_eq!(e, epochs(&[(3, 12)]));
    }
}
