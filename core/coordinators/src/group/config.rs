//! The settings of the group coordinator.

use quipu_base::config::BrokerConfig;
use quipu_base::config::group_protocols::ConsumerConfig;
use quipu_protocol::record::check::DEFAULT_MAX_MESSAGE_BYTES;

/// The most bytes that a batch with one record needs besides the key and the value.
pub(super) const BATCH_BYTES: usize = 100;

/// The configs of the group coordinator, and limits that keep clients from using unbounded memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`.
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`.
    pub max_session_timeout_ms: i32,
    /// `group.initial.rebalance.delay.ms`: how long the first rebalance of an empty group waits for
    /// more members. 0 means no delay.
    pub initial_rebalance_delay_ms: i32,
    /// `group.max.size`: the most members of one group.
    pub max_size: usize,
    /// The configs of the consumer protocol.
    pub consumer: ConsumerConfig,
    /// How long a member that does not know its id yet may wait in a JoinGroup request (Kafka's
    /// `NEW_MEMBER_JOIN_TIMEOUT_MS`).
    pub new_member_join_timeout_ms: i32,
    /// `offset.metadata.max.bytes`: the longest metadata of a committed offset, counted in UTF-16
    /// units as in Kafka.
    pub offset_metadata_max_bytes: usize,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_interval_ms: i64,
    /// `max.message.bytes` of `__consumer_offsets`. A group is stored as one record there. Members
    /// and assignments that would make it too large are refused.
    pub max_message_bytes: usize,
    /// The most bytes of all records of one OffsetCommit. Each record repeats the group id, so a
    /// short request could need a lot of space (Kafka: what fits into one batch).
    pub max_commit_bytes: usize,
    /// The most member ids of one group that are given out and not used yet. Beyond that, joins
    /// fail with a retriable error.
    pub max_pending_members: usize,
    /// The most groups in one partition of `__consumer_offsets`. Beyond that, new groups fail with
    /// a retriable error.
    pub max_groups_per_shard: usize,
    /// Whether this broker's wall clock agrees with the others. If not, no offset expires.
    pub clock_is_trusted: bool,
    /// A random number from the start of the broker. It makes the member ids of each run unique.
    pub id_seed: u64,
}

impl GroupConfig {
    /// Returns the configs that a broker starts with.
    pub(crate) fn new(broker: &BrokerConfig, id_seed: u64) -> GroupConfig {
        let groups = &broker.groups;
        GroupConfig {
            min_session_timeout_ms: groups.min_session_timeout_ms,
            max_session_timeout_ms: groups.max_session_timeout_ms,
            initial_rebalance_delay_ms: groups.initial_rebalance_delay_ms,
            max_size: groups.max_size.max(0) as usize,
            consumer: groups.consumer.clone(),
            new_member_join_timeout_ms: 300_000,
            offset_metadata_max_bytes: groups.offset_metadata_max_bytes.max(0) as usize,
            offsets_retention_ms: groups.offsets_retention_ms,
            offsets_retention_check_interval_ms: groups.offsets_retention_check_ms,
            max_message_bytes: DEFAULT_MAX_MESSAGE_BYTES,
            max_commit_bytes: 16 << 20,
            max_pending_members: 10_000,
            max_groups_per_shard: 20_000,
            clock_is_trusted: true,
            id_seed,
        }
    }

    /// Returns the most bytes of a record's key and value.
    pub(crate) fn max_record_bytes(&self) -> usize {
        self.max_message_bytes.saturating_sub(BATCH_BYTES)
    }
}
