//! DescribeLogDirs and AlterReplicaLogDirs: the only log directory of this broker, with the size of
//! every replica in it and the free space of its volume.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::Replica;
use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::ids::LogId;
use crate::wire::error::ErrorCode;
use crate::wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use crate::wire::messages::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeLogDirsResult, DescribeLogDirsTopic,
};

impl Logs {
    /// Handles DescribeLogDirs.
    pub(crate) fn describe_log_dirs(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        to: Caller,
        request: DescribeLogDirsRequest,
    ) {
        let mut topics: BTreeMap<&str, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
        let asked: Option<BTreeSet<(&str, i32)>> = request.topics.as_ref().map(|topics| {
            topics
                .iter()
                .flat_map(|t| t.partitions.iter().map(|p| (t.topic.as_str(), *p)))
                .collect()
        });
        for (log, partition) in self.partitions.iter().filter(|(log, _)| **log != LogId::METADATA) {
            if asked
                .as_ref()
                .is_none_or(|asked| asked.contains(&(partition.topic.as_str(), log.partition)))
            {
                topics.entry(&partition.topic).or_default().push(entry(*log, partition));
            }
        }
        let dead = matches!(self.phase, Phase::Dead(_));
        let topics = topics
            .into_iter()
            .map(|(name, partitions)| DescribeLogDirsTopic { name: name.to_string(), partitions });
        let result = DescribeLogDirsResult {
            error_code: if dead { ErrorCode::KAFKA_STORAGE_ERROR } else { ErrorCode::NONE },
            log_dir: cluster.config.settings().log_dir(),
            topics: topics.collect(),
            total_bytes: i64::try_from(self.space.total).unwrap_or(i64::MAX),
            usable_bytes: i64::try_from(self.space.free).unwrap_or(i64::MAX),
            is_cordoned: cluster.image().is_cordoned(cluster.me),
        };
        step.reply(
            to,
            DescribeLogDirsResponse { results: vec![result], ..Default::default() }.into(),
        );
    }

    /// Handles AlterReplicaLogDirs. There is one log directory, so every replica on this broker is
    /// already in it, and any other directory is refused as unknown (Kafka:
    /// `ReplicaManager.alterReplicaLogDirs`).
    pub(crate) fn alter_replica_log_dirs(
        &self,
        cluster: &Cluster,
        step: &mut StepContext,
        to: Caller,
        request: AlterReplicaLogDirsRequest,
    ) {
        let mut results = Vec::new();
        for dir in request.dirs {
            let is_known = dir.path == cluster.config.settings().log_dir();
            let moved = |topic: &str, partition_index: i32| {
                let here = cluster
                    .log_of(topic, partition_index)
                    .ok()
                    .and_then(|log| self.partitions.get(&log));
                let error_code = match here {
                    _ if !is_known => ErrorCode::LOG_DIR_NOT_FOUND,
                    _ if cluster.image().is_cordoned(cluster.me) => {
                        ErrorCode::INVALID_REPLICA_ASSIGNMENT
                    }
                    None => ErrorCode::REPLICA_NOT_AVAILABLE,
                    Some(replica) if replica.offline.is_some() => ErrorCode::KAFKA_STORAGE_ERROR,
                    Some(_) => ErrorCode::NONE,
                };
                AlterReplicaLogDirPartitionResult { partition_index, error_code }
            };
            results.extend(dir.topics.into_iter().map(|topic| AlterReplicaLogDirTopicResult {
                partitions:
                    topic.partitions.iter().map(|index| moved(&topic.name, *index)).collect(),
                topic_name: topic.name,
            }));
        }
        step.reply(to, AlterReplicaLogDirsResponse { results, ..Default::default() }.into());
    }
}

fn entry(log: LogId, partition: &Replica) -> DescribeLogDirsPartition {
    DescribeLogDirsPartition {
        partition_index: log.partition,
        partition_size: i64::try_from(partition.log.segments().bytes()).unwrap_or(i64::MAX),
        offset_lag: 0,
        is_future_key: false,
    }
}
