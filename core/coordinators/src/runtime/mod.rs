//! The coordinators on their logs: loading shards, and appending what they decide (Kafka: `CoordinatorRuntime`).

pub(crate) mod commit_links;
pub(crate) mod commit_queues;
pub(crate) mod concurrent_transactions;
pub(crate) mod coordinator_lookup;
pub(crate) mod decisions;
pub(crate) mod foreign_transactions;
pub(crate) mod group_topics;
pub(crate) mod groups;
pub(crate) mod listings;
pub(crate) mod marker_requests;
pub(crate) mod node;
pub(crate) mod producer_ids;
pub(crate) mod shard_loading;
pub(crate) mod share_state;
pub(crate) mod streams_topics;
pub(crate) mod topic_ids;
pub(crate) mod transactions;
pub(crate) mod unverified_writes;
pub(crate) mod verify_transaction;
