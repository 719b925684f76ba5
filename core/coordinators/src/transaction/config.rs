//! The settings of the transaction coordinator.

use quipu_base::config::BrokerConfig;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::check::DEFAULT_MAX_MESSAGE_BYTES;

/// The most bytes that a batch with one record needs besides the key and the value.
const BATCH_BYTES: usize = 100;

/// The configs of the transaction coordinator, and limits that keep clients from using unbounded
/// memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`: the longest `transaction.timeout.ms` that a producer may ask
    /// for.
    pub max_timeout_ms: i32,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`: transactions that have timed
    /// out are aborted at the next multiple of this interval.
    pub abort_interval_ms: i64,
    /// `transactional.id.expiration.ms`: how long an id is kept after its last transaction.
    pub id_expiration_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`: expired ids are removed at the
    /// next multiple of this interval.
    pub expiry_interval_ms: i64,
    /// `max.message.bytes` of `__transaction_state`. A transaction is stored as one record there.
    /// Partitions that would make it too large are refused.
    pub max_message_bytes: usize,
    /// How long to wait before markers are sent again to partitions that could not write them.
    pub marker_retry_ms: i64,
    /// The most transactional ids in one partition of `__transaction_state`. Beyond that, new ids
    /// fail with a retriable error.
    pub max_ids_per_shard: usize,
    /// The most requests that wait for a producer id. Beyond that, they fail with a retriable
    /// error.
    pub max_waiting: usize,
    /// Whether this broker's wall clock agrees with the others. If not, no id expires.
    pub clock_is_trusted: bool,
    /// A new producer does not continue with a producer id below this one.
    pub first_trusted_producer_id: ProducerId,
}

impl TransactionConfig {
    /// Returns the configs that a broker starts with.
    pub(crate) fn new(broker: &BrokerConfig) -> TransactionConfig {
        TransactionConfig {
            max_timeout_ms: broker.transactions.max_timeout_ms,
            abort_interval_ms: broker.transactions.abort_interval_ms,
            id_expiration_ms: broker.transactions.id_expiration_ms,
            expiry_interval_ms: broker.transactions.expiry_interval_ms,
            max_message_bytes: DEFAULT_MAX_MESSAGE_BYTES,
            marker_retry_ms: 100,
            max_ids_per_shard: 100_000,
            max_waiting: 10_000,
            clock_is_trusted: true,
            first_trusted_producer_id: ProducerId(0),
        }
    }

    /// Returns the most bytes of a record's key and value.
    pub(crate) fn max_record_bytes(&self) -> usize {
        self.max_message_bytes.saturating_sub(BATCH_BYTES)
    }
}
