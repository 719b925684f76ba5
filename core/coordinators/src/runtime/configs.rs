//! The configs of the group coordinator and the transaction coordinator.

use quipu_base::config::BrokerConfig;

use crate::group::GroupConfig;
use crate::transaction::TransactionConfig;

/// Returns the configs of the group coordinators.
pub(crate) fn group_config(broker: &BrokerConfig, id_seed: u64) -> GroupConfig {
    let g = &broker.groups;
    GroupConfig {
        min_session_timeout_ms: g.min_session_timeout_ms,
        max_session_timeout_ms: g.max_session_timeout_ms,
        initial_rebalance_delay_ms: g.initial_rebalance_delay_ms,
        max_size: g.max_size.max(0) as usize,
        offset_metadata_max_bytes: g.offset_metadata_max_bytes.max(0) as usize,
        offsets_retention_ms: g.offsets_retention_ms,
        offsets_retention_check_interval_ms: g.offsets_retention_check_ms,
        consumer: g.consumer.clone(),
        id_seed,
        ..GroupConfig::default()
    }
}

/// Returns the configs of the transaction coordinators.
pub(crate) fn transaction_config(broker: &BrokerConfig) -> TransactionConfig {
    let t = &broker.transactions;
    TransactionConfig {
        max_timeout_ms: t.max_timeout_ms,
        abort_interval_ms: t.abort_interval_ms,
        id_expiration_ms: t.id_expiration_ms,
        expiry_interval_ms: t.expiry_interval_ms,
        ..TransactionConfig::default()
    }
}
