//! Finds committed offsets of records that their partitions have lost. A group would skip the new
//! records at those offsets.

use std::collections::BTreeMap;

use quipu_client::{Target, TopicPartition};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::messages::offset_fetch::OffsetFetchResponseGroup;
use quipu_protocol::wire::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition,
    OffsetForLeaderTopic,
};

use crate::connection::Connection;
use crate::error::{AdminError, accepted};
use crate::pace::{GROUPS_AT_ONCE, PARTITIONS_AT_ONCE, Pace};
use crate::{group_offsets, groups};

/// A committed offset that is beyond the records which its partition has kept.
#[derive(Debug)]
pub(crate) struct TruncatedOffset {
    pub group: String,
    pub partition: TopicPartition,
    pub committed: i64,
    /// The first offset that the group has not read.
    pub resume_at: i64,
}

/// A committed offset, with the leader epoch of the last record before it, or -1.
struct Commit {
    group: String,
    partition: TopicPartition,
    offset: i64,
    epoch: i32,
}

/// A partition and one of its leader epochs.
type Epoch = (TopicPartition, i32);

/// Compares each committed offset with the end of its leader epoch, as consumers may do (KIP-320).
/// An offset without an epoch shows the loss only until new records have passed it.
pub(crate) async fn find(
    cluster: &Connection,
    metadata: &MetadataResponse,
) -> Result<Vec<TruncatedOffset>, AdminError> {
    let leaders = leaders_with_epochs(metadata);
    let mut commits = all_commits(cluster, metadata).await?;
    commits.retain(|commit| leaders.contains_key(&commit.partition));

    // The current epoch ends where the log ends.
    let epoch_of = |commit: &Commit| {
        let (_, current) = leaders[&commit.partition];
        let is_past = (0..current).contains(&commit.epoch);
        (commit.partition.clone(), if is_past { commit.epoch } else { current })
    };

    let mut by_leader: BTreeMap<BrokerId, Vec<Epoch>> = BTreeMap::new();
    for commit in &commits {
        by_leader.entry(leaders[&commit.partition].0).or_default().push(epoch_of(commit));
    }

    let mut ends = BTreeMap::new();
    for (leader, epochs) in by_leader {
        ends.extend(epoch_ends(cluster, leader, epochs).await?);
    }

    let truncated = commits.iter().filter_map(|commit| {
        let end = *ends.get(&epoch_of(commit))?;
        (0..commit.offset).contains(&end).then(|| TruncatedOffset {
            group: commit.group.clone(),
            partition: commit.partition.clone(),
            committed: commit.offset,
            resume_at: end,
        })
    });
    Ok(truncated.collect())
}

fn leaders_with_epochs(metadata: &MetadataResponse) -> BTreeMap<TopicPartition, (BrokerId, i32)> {
    let partitions = quipu_base::health::finding::partitions(metadata);

    partitions
        .filter(|(_, part)| part.leader_id >= 0)
        .map(|(topic, part)| {
            let partition = TopicPartition::new(topic, part.partition_index);
            (partition, (BrokerId(part.leader_id), part.leader_epoch))
        })
        .collect()
}

/// Returns the committed offsets of all groups that the user may describe.
async fn all_commits(
    cluster: &Connection,
    metadata: &MetadataResponse,
) -> Result<Vec<Commit>, AdminError> {
    let listed = groups::list_at(cluster, &metadata.brokers).await.into_result()?;
    let mut by_coordinator: BTreeMap<i32, Vec<&str>> = BTreeMap::new();
    for (coordinator, group) in &listed {
        by_coordinator.entry(*coordinator).or_default().push(&group.group_id);
    }

    let mut commits = Vec::new();
    for (coordinator, groups) in by_coordinator {
        let mut pace = Pace::default();
        for some in groups.chunks(GROUPS_AT_ONCE) {
            pace.next_request().await;
            let target = Target::Broker(BrokerId(coordinator));
            for group in group_offsets::fetch(cluster, target, some).await? {
                commits.extend(commits_of(group)?);
            }
        }
    }

    Ok(commits)
}

fn commits_of(group: OffsetFetchResponseGroup) -> Result<Vec<Commit>, AdminError> {
    group_offsets::check(&group)
        .map_err(|cause| AdminError::GroupOffsets { group: group.group_id.clone(), cause })?;

    let commits = group.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|part| Commit {
            group: group.group_id.clone(),
            partition: TopicPartition::new(topic.name.as_str(), part.partition_index),
            offset: part.committed_offset,
            epoch: part.committed_leader_epoch,
        })
    });
    Ok(commits.collect())
}

/// Asks a leader where epochs end. The end of an epoch that it does not know is -1.
async fn epoch_ends(
    cluster: &Connection,
    leader: BrokerId,
    mut epochs: Vec<Epoch>,
) -> Result<Vec<(Epoch, i64)>, AdminError> {
    epochs.sort();
    epochs.dedup();

    // A response does not repeat the epochs, so a request names a partition only once.
    let mut rounds: Vec<Vec<&Epoch>> = Vec::new();
    for of_partition in epochs.chunk_by(|a, b| a.0 == b.0) {
        rounds.resize_with(rounds.len().max(of_partition.len()), Vec::new);
        rounds.iter_mut().zip(of_partition).for_each(|(round, epoch)| round.push(epoch));
    }

    let mut ends = Vec::new();
    let mut pace = Pace::default();
    for some in rounds.iter().flat_map(|round| round.chunks(PARTITIONS_AT_ONCE)) {
        pace.next_request().await;
        let response: OffsetForLeaderEpochResponse =
            cluster.send(Target::Broker(leader), request(some)).await?;

        for topic in response.topics {
            for part in topic.partitions.iter().filter(|part| !part.error_code.is_denial()) {
                accepted(part.error_code, &None)?;
                let partition = TopicPartition::new(topic.topic.as_str(), part.partition);
                let asked = some.iter().find(|(asked, _)| *asked == partition);
                ends.extend(asked.map(|epoch| ((*epoch).clone(), part.end_offset)));
            }
        }
    }

    Ok(ends)
}

fn request(epochs: &[&Epoch]) -> OffsetForLeaderEpochRequest {
    let question = |(partition, epoch): &&Epoch| OffsetForLeaderPartition {
        partition: partition.partition,
        leader_epoch: *epoch,
        ..Default::default()
    };
    let topics = epochs.chunk_by(|a, b| a.0.topic == b.0.topic).map(|same| OffsetForLeaderTopic {
        topic: same[0].0.topic.to_string(),
        partitions: same.iter().map(question).collect(),
    });

    OffsetForLeaderEpochRequest { topics: topics.collect(), ..Default::default() }
}
