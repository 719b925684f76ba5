//! T3 and T4: what the bucket holds once all faults are healed and the clients have ended.
//!
//! All closed segments are due for upload. With copies for a restore, so are all stable records and
//! a manifest that names them. An unused object may stay while cleanup is paused, or if no object
//! in the metadata has reached its offsets.

use quipu_base::topic_names::{CLUSTER_METADATA, TRANSACTION_STATE};
use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_storage::remote::keys::{Named as Key, OWNERS};
use quipu_storage::remote::segment::SegmentName;

use super::catalog::Catalog;
use super::is_tiered;

/// The manifests that a cluster keeps.
const MANIFESTS: usize = 2;

/// Describes something that a leader has yet to upload. `is_damaged` tells whether a fault has
/// damaged its copy of a log. If no other replica is intact either, it may stop there, and its
/// health must say so.
pub(crate) fn missing_upload(
    catalog: &Catalog,
    broker: &Broker,
    copies: bool,
    is_damaged: impl Fn(LogId) -> bool,
) -> Option<String> {
    broker.logs().filter(|(log, ..)| broker.leads(log.id())).find_map(|(log, name, _)| {
        let topic = broker.image().topic_by_id(log.id().topic)?;
        let has_lag = topic.configs.keys().any(|config| config.starts_with("remote.copy.lag"));

        let due = match name {
            CLUSTER_METADATA | TRANSACTION_STATE => return None,
            _ if copies => log.end(),
            _ if is_tiered(topic) && !has_lag => log.segments().closed().last()?.1,
            _ => return None,
        };
        let due = due.min(log.last_stable_offset());
        let end = catalog.newest.log(log.id()).map(|remote| remote.end);

        let partition = format!("{name}-{}", log.id().partition);
        let may_stop = is_damaged(log.id()) && catalog.impaired.contains(&log.id());

        (end < Some(due) && !(may_stop && is_reported(broker, &partition)))
            .then(|| format!("{partition} is uploaded to {end:?}, of {due}"))
    })
}

/// Describes an object in use that a fault has removed, and that was not uploaded again.
pub(crate) fn lost_object(catalog: &Catalog) -> Option<String> {
    let is_named = |(log, name): (LogId, _)| {
        catalog.newest.log(log).is_some_and(|it| it.segments.contains(name))
    };
    let key = catalog
        .lost
        .iter()
        .find(|key| catalog.bucket.segments_in(key).into_iter().any(is_named))?;

    Some(format!("{key} is lost, and still in use"))
}

/// Returns whether health says that a partition is not uploaded, as after damage on its disk.
fn is_reported(broker: &Broker, partition: &str) -> bool {
    let problems = broker.summary().remote_problems;
    problems.iter().any(|problem| problem.split(' ').next() == Some(partition))
}

/// Describes the newest manifest if it lacks a change of the remote logs.
pub(crate) fn old_manifest(catalog: &Catalog) -> Option<String> {
    let owner = catalog.newest.owner?;
    let seen = |key: String| match owner.parse(&key)? {
        Key::Manifest(id) if id.generation == owner.generation => Some(id.number),
        _ => None,
    };
    let newest = catalog.bucket.keys_in(&owner.manifests()).into_iter().filter_map(seen).max();

    (newest < Some(catalog.changed_at)).then(|| {
        format!("the newest manifest ends at {newest:?}, and not at {}", catalog.changed_at)
    })
}

/// Describes an object that nobody needs, or that has deleted records.
pub(crate) fn leak(catalog: &Catalog) -> Option<String> {
    let owner = catalog.newest.owner?;
    let mut manifests = 0;
    let mut keys = catalog.bucket.keys().into_iter().rev().filter(|key| !key.starts_with(OWNERS));

    // It stays until other objects have its offsets. T3 judges whether those are due.
    let is_beyond = |(log, name): &(LogId, SegmentName)| {
        catalog.newest.log(*log).is_some_and(|remote| {
            name.end > remote.end || remote.first_gap(name.id.base..name.end).is_some()
        })
    };
    let is_needed = |(log, name): &(LogId, SegmentName)| {
        let remote = catalog.newest.log(*log);
        remote.is_some_and(|it| it.segments.contains(*name) && name.id.base >= it.start)
    };

    let leaked = keys.find(|key| match owner.parse(key) {
        Some(Key::Manifest(id)) => {
            manifests += 1;
            manifests > MANIFESTS && id.number < catalog.changed_at
        }
        Some(Key::Segment(..) | Key::Shared(_)) => {
            let segments = catalog.bucket.segments_in(key);
            segments.is_empty()
                || !segments.iter().all(is_needed) && !segments.iter().any(is_beyond)
        }
        Some(Key::EndSegment(..) | Key::EndNote(..)) | None => true,
    });
    leaked.map(|key| format!("{key} is still there, with {:?}", catalog.bucket.segments_in(&key)))
}
