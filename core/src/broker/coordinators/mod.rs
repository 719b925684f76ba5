//! The coordinators of groups, transactions, share state and producer ids.

pub(super) mod concurrent_transactions;
pub(super) mod configs;
pub(super) mod coordinator_lookup;
pub(super) mod decisions;
pub(super) mod group_topics;
pub(super) mod groups;
pub(super) mod listings;
pub(super) mod producer_id_block;
pub(super) mod producer_ids;
pub(super) mod shard_loading;
pub(super) mod share_state;
pub(super) mod state;
pub(super) mod state_topic;
pub(super) mod streams_topics;
pub(super) mod transaction_requests;
pub(super) mod transactions;
pub(super) mod undecided_markers;
pub(super) mod verify_transaction;
