//! Deletes the oldest records of a topic. A plan comes first, so that a mistake deletes nothing.

use quipu_client::{Target, TopicPartition};
use quipu_protocol::wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsResponse, DeleteRecordsTopic,
};

use crate::configs::{ResourceKind, describe_one};
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Missing, Partial};
use crate::offsets::{END, START, chosen, offsets_at};
use crate::record_age;
use crate::topics;

/// The first record that is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Before {
    /// The record with this offset.
    Offset(i64),
    /// The first record at or after this time, in milliseconds since 1970. The plan fails unless the
    /// record before it has a timestamp that shows its age.
    Time(i64),
    /// The next record that is written.
    End,
}

/// The change of one partition's log start offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// The partition.
    pub partition: i32,
    /// The log start offset before the deletion.
    pub from: i64,
    /// The log start offset after it.
    pub to: i64,
}

/// Returns the new log start offsets, without deleting anything. No `partitions` stand for all.
pub async fn plan(
    cluster: &Connection,
    topic: &str,
    partitions: &[i32],
    before: Before,
) -> Result<Vec<Deletion>, AdminError> {
    let metadata = topics::find(cluster, topic).await?;
    let partitions = chosen(&metadata, partitions)?;
    check_policy(cluster, topic).await?;
    let starts = offsets_at(cluster, &metadata, &partitions, START).await?;

    // The ends are requested first, so that a record that arrives meanwhile is kept.
    let ends = offsets_at(cluster, &metadata, &partitions, END).await?;
    let times = match before {
        Before::Time(at) => offsets_at(cluster, &metadata, &partitions, at.max(0)).await?,
        _ => Default::default(),
    };

    let deletion = |partition: i32| {
        let from = starts[&partition];
        let end = ends[&partition];
        let to = match before {
            Before::Offset(offset) if offset > end => {
                let partition = TopicPartition::new(topic, partition);
                return Err(AdminError::BeyondEnd { partition, offset, end });
            }
            Before::Offset(offset) => offset,
            Before::Time(_) if times[&partition] >= 0 => times[&partition],
            Before::Time(_) | Before::End => end,
        };

        Ok(Deletion { partition, from, to: to.max(from) })
    };

    let plan = partitions.into_iter().map(deletion).collect::<Result<Vec<_>, _>>()?;
    if let Before::Time(at) = before {
        for Deletion { partition, from, to } in &plan {
            record_age::check_older(cluster, &metadata, *partition, *from..*to, at).await?;
        }
    }
    Ok(plan)
}

/// Fails if the topic's `cleanup.policy` forbids deletions. Brokers refuse them without a reason.
async fn check_policy(cluster: &Connection, topic: &str) -> Result<(), AdminError> {
    // A user who may delete records need not be allowed to describe configs.
    let configs = describe_one(cluster, ResourceKind::Topic, topic).await.unwrap_or_default();
    let policy = configs.into_iter().find(|config| config.name == "cleanup.policy");

    match policy.and_then(|config| config.value) {
        Some(policy) if policy.contains("compact") && !policy.contains("delete") => {
            Err(AdminError::NotDeletable { topic: topic.into(), policy })
        }
        _ => Ok(()),
    }
}

/// Carries out a plan. Returns the deletions that have succeeded.
pub async fn delete(cluster: &Connection, topic: &str, plan: &[Deletion]) -> Partial<Deletion> {
    let mut done = Partial::default();
    for deletion in plan {
        match delete_one(cluster, topic, deletion).await {
            Ok(to) => done.values.push(Deletion { to, ..*deletion }),
            Err(error) => done.failures.push(error),
        }
    }

    done
}

/// Returns the new log start offset.
async fn delete_one(
    cluster: &Connection,
    topic: &str,
    deletion: &Deletion,
) -> Result<i64, AdminError> {
    let of = TopicPartition::new(topic, deletion.partition);
    let partition =
        DeleteRecordsPartition { partition_index: deletion.partition, offset: deletion.to };
    let request = DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic { name: topic.into(), partitions: vec![partition] }],
        timeout_ms: cluster.timeout_ms(),
    };

    let response: DeleteRecordsResponse = cluster.send(Target::Leader(of.clone()), request).await?;
    let result = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let result = result.ok_or_else(|| AdminError::Incomplete(Missing::Partition(of.clone())))?;

    BrokerError::check(result.error_code, None)
        .map_err(|cause| AdminError::Partition { partition: of, cause })?;
    Ok(result.low_watermark)
}
