//! AlterReplicaLogDirs: moves replicas to other log directories of this broker (KIP-113).

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::log_placement;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::moves;
use crate::broker::request_context::RequestContext;
use crate::config::disks::is_same_dir;
use crate::ids::{LogDirId, LogId};
use crate::storage::placement::LogDirState;
use crate::wire::ErrorCode;
use crate::wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};

/// Handles AlterReplicaLogDirs. The response says that the moves have begun; DescribeLogDirs shows
/// how far they are (Kafka: `ReplicaManager.alterReplicaLogDirs`).
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    logs: &mut Logs,
    request: AlterReplicaLogDirsRequest,
) {
    let mut results = Vec::new();

    for dir in request.dirs {
        let target = find_target(metadata, logs, &dir.path);

        for topic in dir.topics {
            let begin = |partition_index: i32| {
                let begun = target.and_then(|to| {
                    let found = find_replica(metadata, logs, &topic.name, partition_index);
                    if found.is_err_and(|code| code != ErrorCode::KAFKA_STORAGE_ERROR) {
                        log_placement::prefer_dir(logs, &topic.name, partition_index, to);
                    }

                    moves::request(logs, context.step, found?, to);
                    Ok(())
                });

                let error_code = begun.err().unwrap_or(ErrorCode::NONE);
                AlterReplicaLogDirPartitionResult { partition_index, error_code }
            };

            let partitions = topic.partitions.iter().copied().map(begin).collect();
            results.push(AlterReplicaLogDirTopicResult { topic_name: topic.name, partitions });
        }
    }

    context.reply(metadata, AlterReplicaLogDirsResponse { results, ..Default::default() }.into());
}

fn find_target(metadata: &Metadata, logs: &Logs, path: &str) -> Result<LogDirId, ErrorCode> {
    let mut listed = logs.dirs.iter().filter(|(_, dir)| dir.state != LogDirState::Replaced);
    let found = listed.find(|(_, dir)| is_same_dir(&dir.path, path));
    let (id, dir) = found.ok_or(ErrorCode::LOG_DIR_NOT_FOUND)?;

    if !dir.is_online() {
        Err(ErrorCode::KAFKA_STORAGE_ERROR)
    } else if metadata.config().settings().cordons_dir(path) {
        Err(ErrorCode::INVALID_REPLICA_ASSIGNMENT)
    } else {
        Ok(id)
    }
}

fn find_replica(
    metadata: &Metadata,
    logs: &Logs,
    topic: &str,
    index: i32,
) -> Result<LogId, ErrorCode> {
    let log = metadata.log_of(topic, index)?;
    let replica = logs.partitions.get(&log).ok_or(ErrorCode::REPLICA_NOT_AVAILABLE)?;

    if replica.offline.is_some() { Err(ErrorCode::KAFKA_STORAGE_ERROR) } else { Ok(log) }
}
