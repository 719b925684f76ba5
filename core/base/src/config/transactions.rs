//! The configs of transactions as typed values.

use super::settings::Settings;

/// The limits and timeouts of transactions (`transaction.*`, `transactional.id.expiration.ms`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionSettings {
    /// `transaction.max.timeout.ms`.
    pub max_timeout_ms: i32,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`.
    pub abort_interval_ms: i64,
    /// `transactional.id.expiration.ms`.
    pub id_expiration_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiry_interval_ms: i64,
    /// `transaction.state.log.num.partitions`.
    pub partitions: i32,
    /// `transaction.state.log.replication.factor`, before it is limited to the number of brokers.
    pub replication_factor: i16,
    /// `transaction.state.log.min.isr`.
    pub min_isr: i32,
    /// `transaction.state.log.segment.bytes`.
    pub segment_bytes: i32,
}

impl TransactionSettings {
    /// Reads the configs from the settings.
    pub(super) fn new(s: &Settings) -> TransactionSettings {
        TransactionSettings {
            max_timeout_ms: s.number("transaction.max.timeout.ms"),
            abort_interval_ms: s
                .number("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
            id_expiration_ms: s.number("transactional.id.expiration.ms"),
            expiry_interval_ms: s
                .number("transaction.remove.expired.transaction.cleanup.interval.ms"),
            partitions: s.number("transaction.state.log.num.partitions"),
            replication_factor: s.number("transaction.state.log.replication.factor"),
            min_isr: s.number("transaction.state.log.min.isr"),
            segment_bytes: s.number("transaction.state.log.segment.bytes"),
        }
    }
}
