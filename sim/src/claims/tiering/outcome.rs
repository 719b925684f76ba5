//! T3 and T4: what the bucket holds once all faults are healed and the clients have ended.

use quipu_core::broker::Broker;
use quipu_core::cluster::topic_names::{CLUSTER_METADATA, TRANSACTION_STATE};
use quipu_core::ids::LogId;
use quipu_core::storage::remote::keys::{Named as Key, OWNERS};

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
    is_damaged: impl Fn(LogId) -> bool,
) -> Option<String> {
    let copies = broker.remote_config().upload_interval_ms.is_some();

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

/// Returns whether health says that a partition is not uploaded, as after damage on its disk.
fn is_reported(broker: &Broker, partition: &str) -> bool {
    let problems = broker.summary().remote_problems;
    problems.iter().any(|problem| problem.split(' ').next() == Some(partition))
}

/// Describes the newest manifest if it lacks a change of the remote logs.
pub(crate) fn old_manifest(catalog: &Catalog) -> Option<String> {
    let seen = |key: String| match catalog.newest.owner?.parse(&key)? {
        Key::Manifest(id) => Some(id.number),
        Key::Segment(..) => None,
    };
    let newest = catalog.bucket.keys().into_iter().filter_map(seen).max();

    (newest < Some(catalog.changed_at)).then(|| {
        format!("the newest manifest ends at {newest:?}, and not at {}", catalog.changed_at)
    })
}

/// Describes an object that nobody needs. `is_paused` tells whether the cleanup of a partition waits
/// for an operator.
pub(crate) fn leak(catalog: &Catalog, is_paused: impl Fn(LogId) -> bool) -> Option<String> {
    let mut manifests = 0;
    let mut keys = catalog.bucket.keys().into_iter().rev().filter(|key| !key.starts_with(OWNERS));

    let leaked = keys.find(|key| match catalog.newest.owner.and_then(|owner| owner.parse(key)) {
        Some(Key::Manifest(_)) => {
            manifests += 1;
            manifests > MANIFESTS
        }
        Some(Key::Segment(log, name)) => catalog.newest.log(log).is_none_or(|remote| {
            // It stays until other objects have its offsets. T3 judges whether those are due.
            let is_beyond = name.end > remote.end;
            let is_held = name.end > remote.start && is_paused(log);
            let mut segments = remote.segments.after(remote.start.max(name.id.base));

            !is_beyond && !is_held && !segments.any(|segment| segment.name() == name)
        }),
        None => true,
    });
    leaked.map(|key| format!("{key} is still there"))
}
