//! The reassignments in progress: the replicas that are added and removed, and how much of them is
//! copied.

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::{Address, Target};
use quipu_core::wire::Response;
use quipu_core::wire::messages::describe_log_dirs::{
    DescribableLogDirTopic, DescribeLogDirsRequest,
};
use quipu_core::wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use quipu_core::wire::messages::metadata::MetadataResponse;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::cli::cluster_view::{MAX_CONCURRENT_REQUESTS, PATIENCE, ask};
use crate::cli::remote::{Cluster, Failed, told};
use crate::cli::table::{list, named, table};

/// A partition: the name of its topic, and its number.
pub(super) type Partition = (String, i32);

/// A reassignment in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ongoing {
    /// All present replicas, including those to be removed.
    pub(super) replicas: Vec<i32>,
    pub(super) adding: Vec<i32>,
    pub(super) removing: Vec<i32>,
    /// The bytes that the new replicas have, and the bytes that they need. `None` if a broker does
    /// not report them.
    pub(super) copied: Option<(i64, i64)>,
    /// True if the partition has no leader, so that the new replicas have nothing to copy from.
    pub(super) lacks_source: bool,
}

/// Returns all reassignments in progress.
pub(super) async fn under_way(cluster: &Cluster) -> Result<BTreeMap<Partition, Ongoing>, Failed> {
    let request = ListPartitionReassignmentsRequest { topics: None, ..Default::default() };
    let r: ListPartitionReassignmentsResponse = cluster.ask(Target::Controller, request).await?;
    if r.error_code.is_err() {
        return Err(Failed::one(told(r.error_code, r.error_message.as_deref())));
    }
    let mut found = BTreeMap::new();
    for topic in r.topics {
        for p in topic.partitions {
            let ongoing = Ongoing {
                replicas: p.replicas,
                adding: p.adding_replicas,
                removing: p.removing_replicas,
                ..Ongoing::default()
            };
            found.insert((topic.name.clone(), p.partition_index), ongoing);
        }
    }
    Ok(found)
}

/// Compares the size of the new replicas with that of their leaders.
pub(super) async fn measure(
    cluster: &Cluster,
    metadata: &MetadataResponse,
    ongoing: &mut BTreeMap<Partition, Ongoing>,
) {
    let leaders = leaders(metadata);
    let mut asked: BTreeMap<i32, BTreeSet<Partition>> = BTreeMap::new();
    for (of, state) in ongoing.iter() {
        let ids = state.adding.iter().chain(leaders.get(of));
        for id in ids {
            asked.entry(*id).or_default().insert(of.clone());
        }
    }
    let sizes = sizes(cluster, metadata, asked).await;
    for (of, state) in ongoing.iter_mut() {
        let size = |id: &i32| sizes.get(&(*id, of.clone())).copied();
        // A replica that has not been created yet has no bytes.
        let copied: i64 = state.adding.iter().map(|id| size(id).unwrap_or(0)).sum();
        let whole = leaders.get(of).and_then(size).map(|one| one * state.adding.len() as i64);
        state.copied = whole.map(|whole| (copied.min(whole), whole));
        state.lacks_source = !leaders.contains_key(of);
    }
}

fn leaders(metadata: &MetadataResponse) -> BTreeMap<Partition, i32> {
    let topics =
        metadata.topics.iter().filter_map(|topic| Some((topic.name.clone()?, &topic.partitions)));
    let all = topics.flat_map(|(name, partitions)| {
        partitions.iter().map(move |p| ((name.clone(), p.partition_index), p.leader_id))
    });
    all.filter(|(_, leader)| *leader >= 0).collect()
}

/// Returns the size of each partition on each broker, in bytes. Brokers that do not answer are
/// missing.
async fn sizes(
    cluster: &Cluster,
    metadata: &MetadataResponse,
    asked: BTreeMap<i32, BTreeSet<Partition>>,
) -> BTreeMap<(i32, Partition), i64> {
    let limit = cluster.timeout.min(PATIENCE);
    let asked: Vec<(i32, BTreeSet<Partition>)> = asked.into_iter().collect();
    let mut found = BTreeMap::new();
    for some in asked.chunks(MAX_CONCURRENT_REQUESTS) {
        let mut answers = JoinSet::new();
        for (id, partitions) in some {
            let broker = metadata.brokers.iter().find(|broker| broker.node_id == *id);
            let Some((broker, port)) = broker.and_then(|b| Some((b, u16::try_from(b.port).ok()?)))
            else {
                continue;
            };
            let addr = Address { host: broker.host.clone(), port };
            let id = *id;
            let request = question(partitions);
            answers.spawn(async move { (id, ask(addr, request.into(), limit).await) });
        }
        while let Some(Ok((id, answer))) = answers.join_next().await {
            let Ok(Response::DescribeLogDirs(r)) = answer else { continue };
            for topic in r.results.into_iter().flat_map(|dir| dir.topics) {
                for p in topic.partitions.iter().filter(|p| !p.is_future_key) {
                    found.insert((id, (topic.name.clone(), p.partition_index)), p.partition_size);
                }
            }
        }
    }
    found
}

fn question(partitions: &BTreeSet<Partition>) -> DescribeLogDirsRequest {
    let mut topics: Vec<DescribableLogDirTopic> = Vec::new();
    for (topic, partition) in partitions {
        if topics.last().is_none_or(|last| last.topic != *topic) {
            topics.push(DescribableLogDirTopic { topic: topic.clone(), partitions: Vec::new() });
        }
        topics.last_mut().expect("a topic was begun").partitions.push(*partition);
    }
    DescribeLogDirsRequest { topics: Some(topics) }
}

/// Describes how much of all reassignments is copied.
pub(super) fn summary(ongoing: &BTreeMap<Partition, Ongoing>) -> String {
    let partitions = if ongoing.len() == 1 { "partition" } else { "partitions" };
    let mut summary = format!("{} {partitions} under way", ongoing.len());

    // Partitions of unknown size may have anything left to copy.
    let known = ongoing.values().filter_map(|state| state.copied);
    let (copied, whole) = known.fold((0, 0), |(a, b), (copied, whole)| (a + copied, b + whole));
    if copied < whole || ongoing.values().all(|state| state.copied.is_some()) {
        summary += &format!(", {} copied", share(Some((copied, whole))));
    }

    let stuck: Vec<Partition> =
        ongoing.iter().filter(|(_, state)| state.lacks_source).map(|(of, _)| of.clone()).collect();
    if !stuck.is_empty() {
        summary += &format!(
            "; no source to copy from for {}: start a broker that has the records, or give them \
             up with `quipu cluster elect --unclean -t TOPIC`",
            named(&stuck)
        );
    }
    summary
}

/// Formats a share, such as `37 % of 12 MiB`.
fn share(copied: Option<(i64, i64)>) -> String {
    match copied {
        Some((copied, whole)) if whole > 0 => {
            let percent = i128::from(copied) * 100 / i128::from(whole);
            let size = match whole {
                0..=0xf_ffff => format!("{} KiB", (whole + 1023) >> 10),
                0x10_0000..=0x3fff_ffff => format!("{} MiB", whole >> 20),
                _ => format!("{:.1} GiB", whole as f64 / f64::from(1 << 30)),
            };
            format!("{percent} % of {size}")
        }
        Some(_) => "all".into(),
        None => "unknown".into(),
    }
}

/// Formats the reassignments as a table.
pub(super) fn text(ongoing: &BTreeMap<Partition, Ongoing>) -> String {
    let some = |ids: &[i32]| if ids.is_empty() { "-".to_string() } else { list(ids) };
    let row = |((topic, partition), state): (&Partition, &Ongoing)| {
        let stays: Vec<i32> =
            state.replicas.iter().copied().filter(|id| !state.removing.contains(id)).collect();
        let share = match state {
            Ongoing { adding, .. } if adding.is_empty() => "-".into(),
            Ongoing { lacks_source: true, .. } => "no source".into(),
            Ongoing { copied, .. } => share(*copied),
        };
        vec![
            topic.clone(),
            partition.to_string(),
            some(&stays),
            some(&state.adding),
            some(&state.removing),
            share,
        ]
    };
    let rows: Vec<Vec<String>> = ongoing.iter().map(row).collect();
    table(&["TOPIC", "PARTITION", "REPLICAS", "ADDING", "REMOVING", "COPIED"], &rows)
}

/// Formats the reassignments for programs.
pub(super) fn json(ongoing: &BTreeMap<Partition, Ongoing>) -> Value {
    let one = |((topic, partition), state): (&Partition, &Ongoing)| {
        json!({"topic": topic, "partition": partition, "replicas": state.replicas, "adding": state.adding,
            "removing": state.removing, "bytes_copied": state.copied.map(|c| c.0), "bytes": state.copied.map(|c| c.1),
            "has_source": !state.lacks_source})
    };
    Value::from(ongoing.iter().map(one).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_a_percentage_of_all_bytes() {
        let state = |copied| Ongoing { adding: vec![4], copied, ..Default::default() };
        let of = |partition| ("t".to_string(), partition);
        let both = BTreeMap::from([
            (of(0), state(Some((1 << 20, 3 << 20)))),
            (of(1), state(Some((0, 1 << 20)))),
        ]);
        assert_eq!(summary(&both), "2 partitions under way, 25 % of 4 MiB copied");
        let unknown = BTreeMap::from([(of(0), state(None))]);
        assert!(text(&unknown).ends_with("unknown\n"), "{}", text(&unknown));
        assert_eq!(summary(&unknown), "1 partition under way");
    }
}
