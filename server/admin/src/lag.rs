//! The lag of a group, for the console, the command line and the metrics.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_client::{Isolation, TopicPartition};
use quipu_protocol::ids::Offset;
use quipu_protocol::time::Timestamp;

use crate::connection::Connection;
use crate::error::AdminError;
use crate::group_offsets::Committed;
use crate::records::{self, Position};
use crate::share_groups::share_offsets;

/// The bytes that are fetched for the next record of a group. A larger batch comes whole.
const NEXT_BYTES: i32 = 4 << 10;

/// The offsets from the log start offset to the high watermark of each partition whose leader has
/// reported them.
pub type LogRanges = BTreeMap<TopicPartition, Range<i64>>;

/// The offsets of a group.
#[derive(Clone, Debug, Default)]
pub struct Positions {
    /// The committed offsets, or the start offsets of a share group.
    pub offsets: Committed,
    /// The lags of a share group, which may have finished records beyond its start offsets.
    reported: BTreeMap<TopicPartition, i64>,
}

/// The lag in several partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TotalLag {
    /// The sum in the partitions with an offset.
    pub records: i64,
    /// The records in the other partitions. Only the members know whether they will read these.
    pub without_offset: i64,
}

/// Returns the records from an offset on. Deleted records are no lag: the group will never read them.
pub fn records_behind(committed: i64, log: &Range<i64>) -> i64 {
    log.end.saturating_sub(committed.max(log.start)).max(0)
}

impl Positions {
    /// Returns the positions of a group that commits offsets.
    pub fn of_committed(offsets: Committed) -> Positions {
        Positions { offsets, reported: BTreeMap::new() }
    }

    /// Requests the positions of a share group.
    pub async fn of_share_group(
        cluster: &Connection,
        group: &str,
    ) -> Result<Positions, AdminError> {
        let mut positions = Positions::default();

        for topic in share_offsets(cluster, group).await? {
            for part in topic.partitions.iter().filter(|part| part.start_offset >= 0) {
                let of = TopicPartition::new(topic.topic_name.as_str(), part.partition_index);
                positions.reported.extend((part.lag >= 0).then(|| (of.clone(), part.lag)));
                positions.offsets.insert(of, part.start_offset);
            }
        }
        Ok(positions)
    }

    /// Returns the records that the group has yet to process in a partition.
    pub fn lag(&self, of: &TopicPartition, logs: &LogRanges) -> Option<i64> {
        let counted = || Some(records_behind(*self.offsets.get(of)?, logs.get(of)?));
        self.reported.get(of).copied().or_else(counted)
    }

    /// Returns the lag in one topic, or in all of `logs`. `None` if the group has no offset there, or the
    /// lag in one partition is not known.
    pub fn total(&self, topic: Option<&str>, logs: &LogRanges) -> Option<TotalLag> {
        let counts = |of: &TopicPartition| topic.is_none_or(|topic| *of.topic == *topic);
        let mut lags = self.offsets.keys().filter(|of| counts(of)).map(|of| self.lag(of, logs));

        let first = lags.next()??;
        let others = self.without_offset(logs).filter(|(of, _)| counts(of));
        Some(TotalLag {
            records: lags.try_fold(first, |sum, lag| Some(sum.saturating_add(lag?)))?,
            without_offset: others.map(|(_, records)| records).fold(0, i64::saturating_add),
        })
    }

    /// Returns the partitions that have records, but no offset of the group, with their records.
    pub fn without_offset<'a>(
        &'a self,
        logs: &'a LogRanges,
    ) -> impl Iterator<Item = (&'a TopicPartition, i64)> {
        let others =
            logs.iter().filter(|(of, log)| !log.is_empty() && !self.offsets.contains_key(of));
        others.map(|(of, log)| (of, records_behind(0, log)))
    }
}

/// Returns the offset and the timestamp of the first record from an offset on, unless only markers
/// follow closely.
pub async fn next_record(
    cluster: &Connection,
    leader: i32,
    of: &TopicPartition,
    offset: i64,
) -> Option<(Offset, Timestamp)> {
    let at = [Position { partition: of.partition, offset, max_bytes: NEXT_BYTES }];
    let fetched = records::fetch(cluster, leader, &of.topic, &at, Isolation::ReadUncommitted).await;
    let batches = fetched.ok()?.remove(&of.partition)?.ok()?.map_while(Result::ok);

    let mut all =
        batches.filter(|batch| !batch.state.is_marker()).filter_map(|batch| batch.records.ok());
    let next =
        all.find_map(|records| records.map_while(Result::ok).find(|it| it.offset.0 >= offset))?;
    Some((next.offset, next.timestamp))
}

#[test]
fn total_leaves_out_deleted_records_and_counts_those_without_an_offset_apart() {
    let of = |partition| TopicPartition::new("t", partition);
    let positions = Positions::of_committed([(of(0), 10), (of(1), 2)].into());
    let mut logs =
        LogRanges::from([(of(0), 0..8), (of(1), 5..9), (of(2), 100..800), (of(3), 7..7)]);

    assert_eq!(positions.total(None, &logs), Some(TotalLag { records: 4, without_offset: 700 }));
    assert_eq!(positions.without_offset(&logs).count(), 1);
    assert_eq!(positions.total(Some("other"), &logs), None);

    logs.remove(&of(1));
    assert_eq!(positions.total(None, &logs), None);
}
