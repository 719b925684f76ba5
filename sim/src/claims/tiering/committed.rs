//! All committed batches of a partition, also those that no broker has on its disk any more.

use crate::batch::Written;
use crate::claims::Verdict;
use crate::log_model::LogModel;

/// The batches that the leaders of a partition have reported as committed.
#[derive(Debug, Default)]
pub(crate) struct CommittedBatches {
    /// They are in order.
    pub(crate) batches: Vec<Written>,
    /// Whether some are missing or compacted, because only damaged disks had them at first.
    pub(crate) is_incomplete: bool,
    /// The most bytes that a replica has had beyond them, including those that are lost.
    pub(crate) most_uncommitted_bytes: u64,
    /// The offset below which some broker has compacted the log.
    pub(crate) compacted: i64,
    /// The batches that were committed, and that a leader has lost.
    lost: Vec<Written>,
}

impl CommittedBatches {
    /// Adds the batches of a leader's log that end at or below an offset.
    pub(crate) fn extend(&mut self, log: &LogModel, high: i64) {
        let new = &log.batches[log.batches.partition_point(|it| it.base < self.end())..];
        let (committed, rest) = new.split_at(new.partition_point(|it| it.next <= high));

        self.is_incomplete |=
            committed.first().is_some_and(|it| it.base > self.end() || it.base < self.compacted);
        self.batches.extend(committed);
        self.most_uncommitted_bytes =
            self.most_uncommitted_bytes.max(rest.iter().map(|it| it.size).sum());
    }

    /// Forgets the batches from `from` on that a leader has lost, so that others may take their offsets.
    pub(crate) fn forget_lost(&mut self, log: &LogModel, from: i64) {
        let from = from.max(log.batches.first().map_or(log.start, |first| first.base));
        let claimed = self.batches.partition_point(|it| it.base < from);
        let found = &log.batches[log.batches.partition_point(|it| it.base < from)..];

        // A batch whose records are damaged on the leader's disk is still the committed one.
        let is_same =
            |(old, new): &(&Written, &Written)| **old == Written { hash: old.hash, ..**new };
        let same = self.batches[claimed..].iter().zip(found).take_while(is_same);

        let lost = self.batches.split_off(claimed + same.count());
        self.most_uncommitted_bytes += lost.iter().map(|it| it.size).sum::<u64>();
        self.lost.extend(lost);
    }

    /// Returns the offset from which `found` are only batches that were lost, as an upload that was
    /// never recorded still has them.
    pub(crate) fn lost_from(&self, found: &[Written]) -> Option<i64> {
        let data = found.iter().rev().filter(|it| !it.is_marker);

        data.take_while(|it| self.lost.contains(it)).last().map(|first| first.base)
    }

    pub(crate) fn end(&self) -> i64 {
        self.batches.last().map_or(0, |last| last.next)
    }

    /// Returns the batches that end beyond an offset.
    pub(crate) fn from(&self, offset: i64) -> &[Written] {
        &self.batches[self.batches.partition_point(|it| it.next <= offset)..]
    }

    /// Checks that `found` are the committed batches of these offsets, or what compaction has left of
    /// them. No checksum covers a leader epoch, so a damaged disk may have changed it.
    pub(crate) fn are(&self, found: &[Written], from: i64, to: i64) -> Verdict {
        for written in self.from(from).iter().take_while(|it| it.next <= to) {
            let place = found.binary_search_by_key(&written.base, |it| it.base).ok();
            let copy = place.map(|place| Written { epoch: written.epoch, ..found[place] });

            // A restore fills offsets without records with an empty batch of no producer.
            let copy = copy.filter(|copy| copy == written || copy.count > 0 || copy.producer >= 0);
            let is_left = |copy: Written| copy.is_left_of(written) || written.is_left_of(&copy);
            let is_compacted = written.next <= self.compacted && copy.is_none_or(is_left);
            if copy != Some(*written) && !is_compacted {
                return Err(format!("{written:?} was committed, but it has {copy:?}"));
            }
        }
        Ok(())
    }
}

#[test]
fn only_compaction_may_leave_a_batch_out() {
    let all: Vec<Written> = (0..4).map(|base| Written::one(base, 1, 7)).collect();
    let mut committed = CommittedBatches::default();
    committed.extend(&LogModel::of(all.clone(), 3), 3);

    assert_eq!((committed.end(), committed.most_uncommitted_bytes), (3, 100));
    assert!(committed.are(&all[1..], 1, 3).is_ok());
    assert!(committed.are(&all[1..], 0, 3).is_err());
    assert!(committed.are(&[Written::one(2, 1, 8)], 2, 3).is_err());

    committed.compacted = 1;
    assert!(committed.are(&all[1..], 0, 3).is_ok());
    assert!(committed.are(&[Written { count: 0, producer_epoch: 9, ..all[0] }], 0, 1).is_ok());
    assert!(committed.are(&[Written { count: 0, ..all[1] }], 1, 2).is_err());
}

#[test]
fn only_lost_offsets_may_get_other_batches() {
    let old: Vec<Written> = (0..4).map(|base| Written::one(base, 1, 7)).collect();
    let new = vec![old[0], old[1], Written::one(2, 2, 8)];
    let leader = LogModel::of(new.clone(), 3);
    let mut committed = CommittedBatches::default();
    committed.extend(&LogModel::of(old.clone(), 4), 4);

    committed.forget_lost(&leader, 3);
    assert_eq!(committed.batches, old[..3], "an object has offset 2");

    committed.forget_lost(&leader, 0);
    committed.extend(&leader, 3);
    assert_eq!((committed.batches, committed.most_uncommitted_bytes), (new, 200));
}
