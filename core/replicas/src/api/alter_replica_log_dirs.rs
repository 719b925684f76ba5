//! AlterReplicaLogDirs: moves replicas to other log directories of this broker (KIP-113).

use quipu_base::config::disks::is_same_dir;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use quipu_step::request_context::RequestContext;
use quipu_storage::placement::LogDirState;

use crate::Replicas;
use crate::disks::{log_placement, moves};

/// Handles AlterReplicaLogDirs. The response says that the moves have begun; DescribeLogDirs shows
/// how far they are (Kafka: `ReplicaManager.alterReplicaLogDirs`).
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    request: AlterReplicaLogDirsRequest,
) {
    let mut results = Vec::new();

    for dir in request.dirs {
        let target = find_target(metadata, replicas, &dir.path);

        for topic in dir.topics {
            let begin = |partition_index: i32| {
                let begun = target.and_then(|to| {
                    let found = find_replica(metadata, replicas, &topic.name, partition_index);
                    if found.is_err_and(|code| code != ErrorCode::KAFKA_STORAGE_ERROR) {
                        log_placement::prefer_dir(replicas, &topic.name, partition_index, to);
                    }

                    moves::request(replicas, context.step, found?, to);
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

fn find_target(
    metadata: &Metadata,
    replicas: &Replicas,
    path: &str,
) -> Result<LogDirId, ErrorCode> {
    let mut listed = replicas.dirs.iter().filter(|(_, dir)| dir.state != LogDirState::Replaced);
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
    replicas: &Replicas,
    topic: &str,
    index: i32,
) -> Result<LogId, ErrorCode> {
    let log = metadata.log_of(topic, index)?;
    let replica = replicas.partitions.get(&log).ok_or(ErrorCode::REPLICA_NOT_AVAILABLE)?;

    if replica.is_offline() { Err(ErrorCode::KAFKA_STORAGE_ERROR) } else { Ok(log) }
}
