//! Sends a consumer to a follower in its own rack (KIP-392).

use quipu_log::replica::Role;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, Offset};

use crate::replica::Replica;

/// Returns the replica in the consumer's rack that it should read from, if that is not the
/// leader (Kafka: `RackAwareReplicaSelector`). That replica is in sync, so it has all committed
/// records, or will soon know that they are committed. Its log must not start behind the fetch
/// offset, as that of a former leader that deleted records may (Kafka:
/// `ReplicaManager.findPreferredReadReplica`).
pub(crate) fn nearer_replica(
    metadata: &Metadata,
    partition: &Replica,
    rack: Option<&str>,
    from: Offset,
) -> Option<BrokerId> {
    let asked = rack.filter(|rack| !rack.is_empty() && metadata.config().cluster.reads_in_rack)?;
    let Role::Leads(leading) = &partition.role else { return None };
    let stands_here = metadata.config().cluster.rack.as_deref() == Some(asked);
    if stands_here || from < partition.log.start() || from > partition.log.high_watermark() {
        return None;
    }

    let image = metadata.image();
    let stands_there = |id: &BrokerId| {
        let registered = image.brokers().get(id).filter(|r| r.is_active());
        registered.is_some_and(|r| r.rack.as_deref() == Some(asked))
    };
    let has = |id: &BrokerId| {
        leading.progress().any(|(of, progress)| of == *id && progress.start() <= from)
    };
    let state = image.partition(partition.log.id())?;
    let in_sync = state.replicas.iter().copied().filter(|id| state.isr.contains(id));

    in_sync.filter(stands_there).find(has)
}
