//! DescribeLogDirs: the only log directory of this broker, with the size of every replica in it and
//! the free space of its volume.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::replica_type::Replica;
use crate::broker::request_context::RequestContext;
use crate::ids::LogId;
use crate::wire::ErrorCode;
use crate::wire::messages::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeLogDirsResult, DescribeLogDirsTopic,
};

/// Handles DescribeLogDirs.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    logs: &Logs,
    request: DescribeLogDirsRequest,
) {
    let mut topics: BTreeMap<&str, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    let asked: Option<BTreeSet<(&str, i32)>> = request.topics.as_ref().map(|topics| {
        topics.iter().flat_map(|t| t.partitions.iter().map(|p| (t.topic.as_str(), *p))).collect()
    });

    for (log, partition) in logs.partitions.iter().filter(|(log, _)| **log != LogId::METADATA) {
        if asked
            .as_ref()
            .is_none_or(|asked| asked.contains(&(partition.topic.as_str(), log.partition)))
        {
            topics.entry(&partition.topic).or_default().push(entry(*log, partition));
        }
    }

    // A file system may report no size. Kafka's value for an unknown one is -1.
    let has_size = logs.space.total > 0;
    let reported = |bytes| if has_size { i64::try_from(bytes).unwrap_or(i64::MAX) } else { -1 };

    let dead = logs.is_dead();
    let topics = topics
        .into_iter()
        .map(|(name, partitions)| DescribeLogDirsTopic { name: name.to_string(), partitions });
    let result = DescribeLogDirsResult {
        error_code: if dead { ErrorCode::KAFKA_STORAGE_ERROR } else { ErrorCode::NONE },
        log_dir: metadata.config().settings().log_dir(),
        topics: topics.collect(),
        total_bytes: reported(logs.space.total),
        usable_bytes: reported(logs.space.free),
        is_cordoned: metadata.image().is_cordoned(metadata.me()),
    };

    context.reply(
        metadata,
        DescribeLogDirsResponse { results: vec![result], ..Default::default() }.into(),
    );
}

fn entry(log: LogId, partition: &Replica) -> DescribeLogDirsPartition {
    DescribeLogDirsPartition {
        partition_index: log.partition,
        partition_size: i64::try_from(partition.log.segments().bytes()).unwrap_or(i64::MAX),
        offset_lag: 0,
        is_future_key: false,
    }
}
