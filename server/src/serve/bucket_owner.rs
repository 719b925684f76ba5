//! The look at the bucket with which a broker without partitions starts.

use quipu_membership::FoundBucket;
use quipu_net::NodeOptions;
use quipu_protocol::ids::LogId;
use quipu_storage::ops::Recovered;
use quipu_storage::remote::owner;
use tracing::warn;

/// Returns the owner of the bucket, unless the broker has partitions. This blocks.
pub(super) fn find(options: &NodeOptions, found: &Recovered) -> FoundBucket {
    let has_partitions = found.logs.iter().any(|it| it.log != LogId::METADATA);
    let looks =
        !has_partitions && !options.start.new_cluster && !options.config.cluster.is_controller_only;
    let Some(bucket) = options.remote_storage.as_deref().filter(|_| looks) else {
        return FoundBucket::Free;
    };

    match owner::current(bucket) {
        Ok(owner) => owner.map_or(FoundBucket::Free, |owner| FoundBucket::OwnedBy(owner.id)),
        Err(why) => {
            warn!("cannot see which cluster the remote storage belongs to: {why}");
            FoundBucket::Unknown
        }
    }
}
