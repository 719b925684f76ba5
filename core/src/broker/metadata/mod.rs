//! This broker's copy of the metadata, and the effects of committed records.

pub(super) mod acls;
pub(super) mod active_brokers;
pub(super) mod apply_metadata;
mod change_descriptions;
pub(super) mod configs;
pub(super) mod cordon_checks;
pub(crate) mod deleted_topics;
pub(super) mod endpoints;
pub(super) mod features;
pub(super) mod hinted_clients;
pub(super) mod leader_hints;
pub(super) mod state;
pub(super) mod topic_changes;
pub(super) mod topic_ids;
