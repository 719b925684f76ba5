//! Checks a plan that names the replicas of each partition, and finds the moves that it needs.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use super::cordons::cordoned;
use super::log_dirs::{BrokerDirs, DirMove};
use super::placement::Move;
use super::progress::{Partition, list_all};
use super::{PartitionFilter, respect_cordons};
use crate::connection::Connection;
use crate::error::{AdminError, ReassignmentError};

/// The replicas that one partition is to have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The partition.
    pub partition: Partition,
    /// Each broker, the preferred leader first, and its log directory if that matters.
    pub replicas: Vec<(i32, Option<String>)>,
}

/// Returns the moves between brokers, and those between directories. Fails if any is impossible.
pub async fn plan(
    cluster: &Connection,
    assignments: &[Assignment],
) -> Result<(Vec<Move>, Vec<DirMove>), AdminError> {
    let metadata = cluster.metadata(None).await?;
    let running: Vec<i32> = metadata.brokers.iter().map(|broker| broker.node_id).collect();
    let ongoing = list_all(cluster).await?;

    let topics: BTreeSet<&String> = assignments.iter().map(|it| &it.partition.0).collect();
    let filter =
        PartitionFilter { topics: topics.into_iter().cloned().collect(), partitions: Vec::new() };
    let present = filter.chosen(&metadata)?.into_iter();
    let present: BTreeMap<Partition, Vec<i32>> =
        present.map(|(topic, it)| ((topic, it.partition_index), it.replica_nodes)).collect();

    let mut moves = Vec::new();
    for Assignment { partition: of, replicas } in assignments {
        let (topic, partition) = of.clone();
        let Some(mut from) = present.get(of).cloned() else {
            return Err(AdminError::PartitionNotFound { topic, partition });
        };
        from.retain(|id| ongoing.get(of).is_none_or(|state| !state.removing.contains(id)));

        let to: Vec<i32> = replicas.iter().map(|(broker, _)| *broker).collect();
        if let Some(&broker) = to.iter().find(|id| !from.contains(id) && !running.contains(id)) {
            return Err(ReassignmentError::NotRunning { broker, running }.into());
        }
        if to != from {
            moves.push(Move { topic, partition, from, to });
        }
    }

    let moves = respect_cordons(Ok(moves), &cordoned(cluster, &metadata, &running).await)?;
    Ok((moves, plan_dirs(cluster, assignments).await?))
}

async fn plan_dirs(
    cluster: &Connection,
    assignments: &[Assignment],
) -> Result<Vec<DirMove>, AdminError> {
    let mut brokers = BTreeMap::new();
    let mut moves = Vec::new();

    for Assignment { partition, replicas } in assignments {
        for (broker, path) in replicas {
            let Some(path) = path else { continue };
            let dirs = match brokers.entry(*broker) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(place) => place.insert(BrokerDirs::of(cluster, *broker).await?),
            };
            moves.extend(dirs.move_of(partition, path)?);
        }
    }
    Ok(moves)
}
