//! The parts that a broker consists of.
//!
//! A function takes the parts that it needs. One that needs more than a handful takes [`Parts`].

use crate::broker::client_metrics::state::ClientMetrics;
use crate::broker::controller::state::ActiveController;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::log_loads::Loads;
use crate::broker::partitions::logs::Logs;
use crate::broker::peers::forwards::Forwards;
use crate::broker::peers::pending_requests::BrokerRequests;
use crate::broker::remote::state::Remote;
use crate::broker::replication::state::Replication;
use crate::broker::shares::state::Shares;
use crate::broker::waiting::state::DelayedRequests;
use crate::config::BrokerConfig;
use crate::ids::BrokerId;
use crate::storage::ops::Recovered;

/// All state of a broker, except for what it has to say.
pub(crate) struct Parts {
    pub(crate) metadata: Metadata,
    pub(crate) metadata_log: MetadataLog,
    pub(crate) controller: ActiveController,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) forwards: Forwards,
    pub(crate) broker_requests: BrokerRequests,
    pub(crate) logs: Logs,
    pub(crate) loads: Loads,
    pub(crate) waiting: DelayedRequests,
    pub(crate) replication: Replication,
    pub(crate) coordinators: Coordinators,
    pub(crate) shares: Shares,
    pub(crate) client_metrics: ClientMetrics,
    pub(crate) remote: Remote,
}

impl Parts {
    /// Returns the parts of a broker that has scanned its disk, and has read no log yet.
    pub(crate) fn new(config: BrokerConfig, seed: u64, mut found: Recovered) -> Parts {
        Parts {
            controller: ActiveController::default(),
            lifecycle: Lifecycle::new(&found, &config, seed),
            forwards: Forwards::default(),
            broker_requests: BrokerRequests::default(),
            logs: Logs::new(&config, &mut found),
            loads: Loads::default(),
            waiting: DelayedRequests::default(),
            replication: Replication::new(&config.cluster),
            coordinators: Coordinators::new(&config, seed),
            shares: Shares::default(),
            client_metrics: ClientMetrics::default(),
            remote: Remote::default(),
            metadata: Metadata::new(BrokerId(found.identity.node_id), config),
            metadata_log: MetadataLog::new(found),
        }
    }
}
