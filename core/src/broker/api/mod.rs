//! Request handlers: one file for each API, or for a few that belong together.

pub(super) mod client_telemetry;
pub(super) mod configs;
pub(super) mod delete_records;
pub(super) mod describe_producers;
pub(super) mod describe_quorum;
pub(super) mod describe_topic_partitions;
pub(super) mod elect_leaders;
pub(super) mod fetch;
pub(super) mod fetch_sessions;
pub(super) mod find_coordinator;
pub(super) mod leader_hints;
pub(super) mod list_config_resources;
pub(super) mod list_offsets;
pub(super) mod log_dirs;
pub(super) mod metadata;
pub(super) mod produce;
pub(super) mod raft_voters;
pub(super) mod reassignments;
pub(super) mod repeated_names;
pub(super) mod topic_ids;
pub(super) mod topics;
pub(super) mod unregister_broker;
pub(super) mod unsupported;
pub(super) mod verify_transaction;
pub(super) mod write_txn_markers;
