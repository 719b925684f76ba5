//! Moves the committed offsets of a group without members. A preview comes first, so that a mistake
//! changes nothing.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use quipu_client::{Target, TopicPartition};
use quipu_protocol::wire::messages::metadata::MetadataResponseTopic;
use quipu_protocol::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse,
};

use super::group_view::GroupView;
use super::offsets::{END, START, chosen, offsets_at};
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};
use crate::share_groups::{SHARE, set_share_offsets};
use crate::topics;

/// The new position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetTarget {
    /// The log start offset.
    Earliest,
    /// The high watermark.
    Latest,
    /// This offset.
    Offset(i64),
    /// The first record at or after this time, in milliseconds since 1970.
    Time(i64),
    /// This many records after the committed offset.
    Shift(i64),
    /// The committed offset, or the end if there is none.
    Current,
}

/// Some partitions of a topic, and where their offsets move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The partitions. An empty list stands for all.
    pub partitions: Vec<i32>,
    /// Their new position.
    pub to: ResetTarget,
}

/// The change of one partition's committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetChange {
    /// The partition.
    pub partition: i32,
    /// The offset that is committed now.
    pub from: Option<i64>,
    /// The new offset.
    pub to: i64,
}

/// A requested offset that is outside its log, and was replaced by the nearest one inside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clamped {
    /// The partition.
    pub partition: TopicPartition,
    /// The offsets that a consumer can start at.
    pub log: RangeInclusive<i64>,
    /// The offset that was requested.
    pub requested: i64,
    /// The offset that is used instead.
    pub used: i64,
}

/// A group whose offsets may be moved.
#[derive(Debug)]
pub struct OffsetReset {
    group: String,
    committed: BTreeMap<TopicPartition, i64>,
    is_share_group: bool,
    is_new: bool,
}

impl OffsetReset {
    /// Requests the offsets of a group, which need not exist yet. Fails if it has members.
    pub async fn prepare(cluster: &Connection, group: &str) -> Result<OffsetReset, AdminError> {
        let view = GroupView::find(cluster, group).await?;
        let group = group.to_owned();
        match view {
            Some(view) if !view.is_empty() => Err(AdminError::GroupActive {
                group,
                members: view.group.members.len(),
                state: view.group.group_state,
            }),
            Some(view) => Ok(OffsetReset {
                group,
                is_share_group: view.group.protocol_type == SHARE,
                committed: view.committed,
                is_new: false,
            }),
            None => Ok(OffsetReset {
                group,
                committed: BTreeMap::new(),
                is_share_group: false,
                is_new: true,
            }),
        }
    }

    /// Returns whether the group does not exist yet, so that a commit creates it.
    pub fn creates_group(&self) -> bool {
        self.is_new
    }

    /// Returns the offsets that the group has committed.
    pub fn committed(&self) -> &BTreeMap<TopicPartition, i64> {
        &self.committed
    }

    /// Returns the new offsets in one topic, without committing them. Adds to `clamped` also if it
    /// fails later.
    pub async fn preview(
        &self,
        cluster: &Connection,
        topic: &str,
        positions: &[Position],
        clamped: &mut Vec<Clamped>,
    ) -> Result<Vec<OffsetChange>, AdminError> {
        let metadata = topics::find(cluster, topic).await?;
        let mut changes = Vec::new();
        for position in positions {
            changes.extend(self.changes(cluster, &metadata, position, clamped).await?);
        }
        Ok(changes)
    }

    /// Commits the offsets of a preview. For a share group, they become its start offsets.
    pub async fn commit(
        &self,
        cluster: &Connection,
        topic: &str,
        changes: &[OffsetChange],
    ) -> Result<(), AdminError> {
        if !self.is_share_group {
            return self.commit_as_consumer(cluster, topic, changes).await;
        }

        let start =
            |change: &OffsetChange| (TopicPartition::new(topic, change.partition), change.to);
        set_share_offsets(cluster, &self.group, changes.iter().map(start).collect()).await
    }

    /// Commits offsets as a consumer does, whatever the kind of the group.
    pub async fn commit_as_consumer(
        &self,
        cluster: &Connection,
        topic: &str,
        changes: &[OffsetChange],
    ) -> Result<(), AdminError> {
        let partition = |m: &OffsetChange| OffsetCommitRequestPartition {
            partition_index: m.partition,
            committed_offset: m.to,
            ..Default::default()
        };

        let topic = OffsetCommitRequestTopic {
            name: topic.into(),
            partitions: changes.iter().map(partition).collect(),
            ..Default::default()
        };

        // A commit without a generation is accepted only while the group has no members.
        let request = OffsetCommitRequest {
            group_id: self.group.clone(),
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
            ..Default::default()
        };

        let r: OffsetCommitResponse =
            cluster.send(Target::Group(self.group.clone()), request).await?;
        let wrong: Vec<AdminError> = r
            .topics
            .iter()
            .flat_map(|t| &t.partitions)
            .filter(|p| p.error_code.is_err())
            .map(|p| AdminError::Commit {
                partition: p.partition_index,
                cause: BrokerError::new(p.error_code, None),
            })
            .collect();

        AdminError::check_all(wrong)
    }

    async fn changes(
        &self,
        cluster: &Connection,
        topic: &MetadataResponseTopic,
        position: &Position,
        clamped: &mut Vec<Clamped>,
    ) -> Result<Vec<OffsetChange>, AdminError> {
        let name = topic.name.as_deref().unwrap_or_default();
        let partitions = chosen(topic, &position.partitions)?;
        let starts = offsets_at(cluster, topic, &partitions, START).await?;
        let ends = offsets_at(cluster, topic, &partitions, END).await?;
        let times = match position.to {
            ResetTarget::Time(at) => offsets_at(cluster, topic, &partitions, at).await?,
            _ => BTreeMap::new(),
        };

        let mut changes = Vec::new();
        for partition in partitions {
            let of = TopicPartition::new(name, partition);
            let start = starts[&partition];
            let end = ends[&partition];
            let from = self.committed.get(&of).copied();

            let to = match position.to {
                ResetTarget::Earliest => start,
                ResetTarget::Latest => end,
                ResetTarget::Offset(offset) => within(&of, offset, start..=end, clamped),
                ResetTarget::Current => from.unwrap_or(end),
                ResetTarget::Shift(by) => {
                    let from =
                        from.ok_or_else(|| AdminError::NothingToShift { partition: of.clone() })?;
                    within(&of, from.saturating_add(by), start..=end, clamped)
                }
                ResetTarget::Time(_) => match times[&partition] {
                    offset @ 0.. => offset,
                    _ => end,
                },
            };

            changes.push(OffsetChange { partition, from, to });
        }

        Ok(changes)
    }
}

/// Returns the nearest offset that exists. With any other, consumers would be reset to a position
/// that the user did not want.
fn within(
    of: &TopicPartition,
    requested: i64,
    log: RangeInclusive<i64>,
    clamped: &mut Vec<Clamped>,
) -> i64 {
    let used = requested.clamp(*log.start(), *log.end());
    if used != requested {
        clamped.push(Clamped { partition: of.clone(), log, requested, used });
    }
    used
}

#[test]
fn reset_offset_is_clamped_to_the_log() {
    let of = TopicPartition::new("t", 0);
    let mut clamped = Vec::new();
    assert_eq!([3, 5, 9, 12].map(|offset| within(&of, offset, 5..=9, &mut clamped)), [5, 5, 9, 9]);
    assert_eq!(clamped.iter().map(|one| one.requested).collect::<Vec<_>>(), [3, 12]);
}
