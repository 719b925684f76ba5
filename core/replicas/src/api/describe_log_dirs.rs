//! DescribeLogDirs: the log directories of this broker, with the size of every replica in them and
//! the free space of their volumes.

use std::collections::{BTreeMap, BTreeSet};

use quipu_lanes::log_dirs::LogDir;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LogDirId, LogId};
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeLogDirsResult, DescribeLogDirsTopic,
};
use quipu_step::request_context::RequestContext;
use quipu_storage::placement::LogDirState;

use crate::Replicas;
use crate::replica::Replica;

/// The replicas in one directory, by topic.
type Topics<'a> = BTreeMap<&'a str, Vec<DescribeLogDirsPartition>>;

/// Handles DescribeLogDirs.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &Replicas,
    request: DescribeLogDirsRequest,
) {
    // A request for a few partitions must not look at all.
    let asked: Vec<(LogId, &Replica)> = match &request.topics {
        None => replicas.partitions.iter().map(|(log, replica)| (*log, replica)).collect(),
        Some(topics) => {
            let names = topics.iter().flat_map(|it| it.partitions.iter().map(|p| (&it.topic, *p)));
            let ids: BTreeSet<LogId> =
                names.filter_map(|(topic, p)| metadata.log_of(topic, p).ok()).collect();
            ids.into_iter().filter_map(|log| Some((log, replicas.partitions.get(&log)?))).collect()
        }
    };

    let mut by_dir: BTreeMap<LogDirId, Topics<'_>> = BTreeMap::new();
    for (log, partition) in asked {
        let mut add = |dir, entry| {
            by_dir.entry(dir).or_default().entry(&partition.topic).or_default().push(entry);
        };

        add(replicas.lanes.placements.dir_of(log), entry(log, partition));
        if let Some(target) = replicas.lanes.placements.get(log).and_then(|placed| placed.target) {
            add(target, future_entry(replicas, log, partition));
        }
    }

    let listed = replicas.dirs.iter().filter(|(_, dir)| dir.state != LogDirState::Replaced);
    let results = listed
        .map(|(id, dir)| describe(metadata, dir, by_dir.remove(&id).unwrap_or_default()))
        .collect();

    context.reply(metadata, DescribeLogDirsResponse { results, ..Default::default() }.into());
}

fn describe(metadata: &Metadata, dir: &LogDir, topics: Topics<'_>) -> DescribeLogDirsResult {
    // A file system may report no size. Kafka's value for an unknown one is -1.
    let has_size = dir.total > 0 && dir.is_online();
    let reported = |bytes| if has_size { signed(bytes) } else { -1 };

    let has_failed = metadata.is_dead() || !dir.is_online();
    let topics = topics
        .into_iter()
        .filter(|_| dir.is_online())
        .map(|(name, partitions)| DescribeLogDirsTopic { name: name.to_string(), partitions });

    DescribeLogDirsResult {
        error_code: if has_failed { ErrorCode::KAFKA_STORAGE_ERROR } else { ErrorCode::NONE },
        log_dir: dir.path.clone(),
        topics: topics.collect(),
        total_bytes: reported(dir.total),
        usable_bytes: reported(dir.free),
        is_cordoned: metadata.config().settings().cordons_dir(&dir.path),
    }
}

fn entry(log: LogId, partition: &Replica) -> DescribeLogDirsPartition {
    DescribeLogDirsPartition {
        partition_index: log.partition,
        partition_size: signed(partition.log.segments().bytes()),
        offset_lag: 0,
        is_future_key: false,
    }
}

/// Returns the entry for the copy of a replica that moves.
fn future_entry(replicas: &Replicas, log: LogId, partition: &Replica) -> DescribeLogDirsPartition {
    let (end, bytes) = replicas.moves.progress(log).unwrap_or((partition.log.start(), 0));

    DescribeLogDirsPartition {
        partition_index: log.partition,
        partition_size: signed(bytes),
        offset_lag: (partition.log.end() - end).max(0),
        is_future_key: true,
    }
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
