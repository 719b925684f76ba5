//! The cluster that this broker belongs to: the one that its metadata log names, or the one that it
//! was as a standalone broker.

use quipu_metadata::Metadata;
use quipu_protocol::ids::Offset;
use quipu_replicas::Replicas;
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;

use crate::lifecycle::Lifecycle;
use crate::metadata_log::errors::StartRefusal;

impl Lifecycle {
    /// Returns the cluster id, once the broker belongs to a cluster.
    pub fn cluster_id(&self) -> Option<&str> {
        self.belongs.then_some(&self.identity.cluster_id)
    }
}

/// Determines the cluster at startup, once the metadata log is replayed.
///
/// For a voter, it is enough that the log names a cluster, even if it is not known yet whether
/// that was committed: only all voters together form a cluster, and none of them votes for
/// another first leader once its log contains this. Nobody waits for the log of a broker
/// without a vote. Such a broker must have taken part in the cluster, and it does so only by
/// committed metadata.
pub(crate) fn find_cluster(
    metadata: &Metadata,
    replicas: &Replicas,
    lifecycle: &mut Lifecycle,
    step: &mut StepContext,
) {
    let formed = metadata.draft().cluster_id().map(str::to_owned);
    let log = replicas.metadata_log();
    let has_decided = log.end() > Offset(0);

    match formed {
        Some(cluster)
            if metadata.config().is_voter() || has_taken_part(metadata, replicas, lifecycle) =>
        {
            join_cluster(metadata, lifecycle, step, cluster)
        }
        Some(_) => {}
        // This broker was a cluster of its own, and its clients know it as that: others may
        // join it, but it joins no other cluster. An observer's log is the beginning of another
        // cluster's, unless the observer wrote it itself.
        None if metadata.is_alone()
            || has_decided && (metadata.config().is_voter() || was_alone(metadata)) =>
        {
            join_cluster(metadata, lifecycle, step, lifecycle.identity.cluster_id.clone());
        }
        None => {}
    }
}

/// Checks that the data directory belongs to no other cluster than the configured one.
pub(crate) fn check_cluster_id(
    metadata: &Metadata,
    lifecycle: &Lifecycle,
) -> Result<(), StartRefusal> {
    match (lifecycle.cluster_id(), &metadata.config().cluster.id) {
        (Some(found), Some(given)) if found != given => {
            Err(StartRefusal::OtherCluster { found: found.to_owned(), given: given.clone() })
        }
        _ => Ok(()),
    }
}

/// Returns whether this broker wrote the metadata log itself, as a standalone broker.
fn was_alone(metadata: &Metadata) -> bool {
    metadata.draft().brokers().contains_key(&metadata.me())
}

/// Joins a cluster permanently. The cluster id that the directory had before was made up by
/// this broker.
pub(crate) fn join_cluster(
    metadata: &Metadata,
    lifecycle: &mut Lifecycle,
    step: &mut StepContext,
    cluster: String,
) {
    let is_new = !lifecycle.belongs || lifecycle.identity.cluster_id != cluster;
    lifecycle.belongs = true;
    lifecycle.identity.cluster_id.clone_from(&cluster);

    lifecycle.beat_at(step.now.mono);

    if metadata.is_alone() {
        return;
    }

    if is_new {
        step.cluster_changed(format!("this broker belongs to the cluster {cluster}"));
    }
    step.emit(Effect::Cluster(cluster));
}

/// Returns whether this directory belonged to a cluster member: it has a snapshot, a
/// registration, or other logs than the metadata log.
fn has_taken_part(metadata: &Metadata, replicas: &Replicas, lifecycle: &Lifecycle) -> bool {
    let registered = metadata.draft().brokers().get(&metadata.me());
    metadata.image().cluster_id().is_some()
        || registered.is_some_and(|r| r.directory == Some(lifecycle.identity.directory_id))
        || replicas.found().logs().next().is_some()
}
