//! The reassignments in progress, and how much of their new replicas is copied.

use std::collections::{BTreeMap, BTreeSet};

use quipu_client::Target;
use quipu_protocol::wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::connection::Connection;
use crate::error::{AdminError, BrokerError};
use crate::log_sizes::{leaders, replica_sizes};

/// A partition: the name of its topic, and its number.
pub type Partition = (String, i32);

/// A reassignment in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reassignment {
    /// All present replicas, including those to be removed.
    pub replicas: Vec<i32>,
    /// The brokers that get a replica.
    pub adding: Vec<i32>,
    /// The brokers that lose theirs.
    pub removing: Vec<i32>,
    /// The bytes that the new replicas have, and the bytes that they need. `None` if a broker does
    /// not report them.
    pub copied: Option<(i64, i64)>,
    /// True if the partition has no leader, so that the new replicas have nothing to copy from.
    pub lacks_source: bool,
}

/// Returns all reassignments in progress.
pub(crate) async fn list_all(
    cluster: &Connection,
) -> Result<BTreeMap<Partition, Reassignment>, AdminError> {
    let request = ListPartitionReassignmentsRequest { topics: None, ..Default::default() };
    let r: ListPartitionReassignmentsResponse = cluster.send(Target::Controller, request).await?;
    BrokerError::check(r.error_code, r.error_message.as_deref())?;

    let mut found = BTreeMap::new();
    for topic in r.topics {
        for p in topic.partitions {
            let ongoing = Reassignment {
                replicas: p.replicas,
                adding: p.adding_replicas,
                removing: p.removing_replicas,
                ..Reassignment::default()
            };
            found.insert((topic.name.clone(), p.partition_index), ongoing);
        }
    }

    Ok(found)
}

/// Compares the size of the new replicas with that of their leaders.
pub async fn measure(
    cluster: &Connection,
    metadata: &MetadataResponse,
    ongoing: &mut BTreeMap<Partition, Reassignment>,
) {
    let leaders = leaders(metadata);
    let mut wanted: BTreeMap<i32, BTreeSet<Partition>> = BTreeMap::new();
    for (of, state) in ongoing.iter() {
        let ids = state.adding.iter().chain(leaders.get(of));
        for id in ids {
            wanted.entry(*id).or_default().insert(of.clone());
        }
    }

    let sizes = replica_sizes(cluster, metadata, wanted).await.bytes;
    for (of, state) in ongoing.iter_mut() {
        let size = |id: &i32| sizes.get(&(*id, of.clone())).copied();
        // A replica that has not been created yet has no bytes.
        let copied: i64 = state.adding.iter().map(|id| size(id).unwrap_or(0)).sum();
        let whole = leaders.get(of).and_then(size).map(|one| one * state.adding.len() as i64);
        state.copied = whole.map(|whole| (copied.min(whole), whole));
        state.lacks_source = !leaders.contains_key(of);
    }
}
