//! Whether Kafka's settings describe one of several brokers, which must not start as a cluster of its
//! own. A data directory that has done so before goes on as it is.

use quipu_base::config::{BrokerConfig, Settings};

use super::error::PlanError;
use super::log_dirs::data_dir;
use crate::voter_search;

const OFFSETS_FACTOR: &str = "offsets.topic.replication.factor";
/// The settings that a single broker cannot meet with a value above 1.
const REPLICA_COUNTS: [&str; 3] =
    [OFFSETS_FACTOR, "default.replication.factor", "transaction.state.log.replication.factor"];
/// The ids that a first broker gets: by hand, or from ZooKeeper.
const FIRST_IDS: [i32; 3] = [0, 1, 1001];

/// Returns whether the data directory has been used, and has not joined a controller.
pub(super) fn has_run_alone(settings: &Settings) -> bool {
    data_dir(settings)
        .is_ok_and(|dir| dir.join("meta.properties").exists() && !voter_search::is_stored(&dir))
}

/// Returns whether the data directory has been used with the voters of Kafka's settings.
pub(super) fn has_joined(settings: &Settings) -> bool {
    data_dir(settings).is_ok_and(|dir| voter_search::is_stored(&dir))
}

/// Refuses the first start of a broker that expects ZooKeeper to bring it together with others.
pub(super) fn check_zookeeper(settings: &Settings) -> Result<(), PlanError> {
    let count = |name: &str| settings.get(name).and_then(|value| value.parse::<i64>().ok());
    if has_run_alone(settings) || count(OFFSETS_FACTOR) == Some(1) {
        return Ok(());
    }

    // Several images lower the factor in a file of their own, so its absence alone says nothing.
    let id = BrokerConfig::new(settings.clone()).node_id.0;
    let is_advertised = settings.get("advertised.listeners").is_some();
    let sign = match REPLICA_COUNTS.into_iter().find(|name| count(name) > Some(1)) {
        Some(name) => format!("{name} is above 1"),
        None if FIRST_IDS.contains(&id) || !is_advertised => return Ok(()),
        None => format!("its id is {id}"),
    };
    Err(PlanError::ZooKeeperCluster { sign })
}
