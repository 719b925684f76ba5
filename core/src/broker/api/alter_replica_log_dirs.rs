//! AlterReplicaLogDirs: with one log directory, no replica has to move.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::request_context::RequestContext;
use crate::wire::ErrorCode;
use crate::wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};

/// Handles AlterReplicaLogDirs. There is one log directory, so every replica on this broker is
/// already in it, and any other directory is refused as unknown (Kafka:
/// `ReplicaManager.alterReplicaLogDirs`).
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    logs: &Logs,
    request: AlterReplicaLogDirsRequest,
) {
    let mut results = Vec::new();
    for dir in request.dirs {
        let is_known = dir.path == metadata.config().settings().log_dir();
        let moved = |topic: &str, partition_index: i32| {
            let here = metadata
                .log_of(topic, partition_index)
                .ok()
                .and_then(|log| logs.partitions.get(&log));
            let error_code = match here {
                _ if !is_known => ErrorCode::LOG_DIR_NOT_FOUND,
                _ if metadata.image().is_cordoned(metadata.me()) => {
                    ErrorCode::INVALID_REPLICA_ASSIGNMENT
                }
                None => ErrorCode::REPLICA_NOT_AVAILABLE,
                Some(replica) if replica.offline.is_some() => ErrorCode::KAFKA_STORAGE_ERROR,
                Some(_) => ErrorCode::NONE,
            };

            AlterReplicaLogDirPartitionResult { partition_index, error_code }
        };

        results.extend(dir.topics.into_iter().map(|topic| AlterReplicaLogDirTopicResult {
            partitions: topic.partitions.iter().map(|index| moved(&topic.name, *index)).collect(),
            topic_name: topic.name,
        }));
    }

    context.reply(metadata, AlterReplicaLogDirsResponse { results, ..Default::default() }.into());
}
