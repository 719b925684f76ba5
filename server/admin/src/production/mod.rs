//! The checks of `quipu doctor --production`: whether a cluster is set up to lose no record when a
//! broker, a rack or the whole cluster fails.

mod facts;
mod finding;
mod ports;
mod recovery;
mod replication;
mod settings;
#[cfg(test)]
mod tests;

use quipu_protocol::wire::messages::metadata::MetadataResponse;

use crate::cluster_view::ClusterView;
use crate::connection::Connection;
use crate::error::AdminError;
use crate::production::facts::Facts;
pub use crate::production::finding::{Finding, Level, Remedy};

/// A check returns at least one finding.
type Check = fn(&Facts) -> Vec<Finding>;

/// The checks with their names, which are stable.
const CHECKS: [(&str, Check); 11] = [
    ("visibility", facts::gaps),
    ("voters", replication::voters),
    ("factors", replication::factors),
    ("min_insync", replication::min_insync),
    ("durability", replication::durability),
    ("racks", replication::racks),
    ("open_ports", ports::check),
    ("settings", settings::check),
    ("room_to_heal", recovery::room_to_heal),
    ("scrub", recovery::scrub),
    ("restore_point", recovery::restore_point),
];

/// Examines a cluster. Returns the name of a check with each finding.
pub async fn examine(
    cluster: &Connection,
    view: &ClusterView,
    metadata: &MetadataResponse,
) -> Result<Vec<(&'static str, Finding)>, AdminError> {
    Ok(judge(&Facts::gather(cluster, view, metadata).await?))
}

fn judge(facts: &Facts) -> Vec<(&'static str, Finding)> {
    let named = |(name, check): (&'static str, Check)| {
        check(facts).into_iter().map(move |finding| (name, finding))
    };

    // Without any broker's configs, every check would pass.
    let checks = if facts.brokers.is_empty() { &CHECKS[..1] } else { &CHECKS };
    checks.iter().copied().flat_map(named).collect()
}
