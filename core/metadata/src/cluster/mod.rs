//! The cluster's metadata: the records, the image that results from them, and the decisions of the
//! controller.

pub mod alter_partition;
pub mod api_error;
pub mod balancer;
pub mod broker_registration;
pub mod broker_settings;
pub mod clock_check;
pub mod cluster_settings;
pub mod compaction_watermarks;
pub mod controller_images;
mod copy_settings;
pub mod cordon;
pub mod creation_limits;
pub mod default_replicas;
mod effective_defaults;
pub mod elect_leaders;
pub mod features;
pub mod forced_elections;
pub mod heartbeats;
pub mod image;
pub mod last_holders;
pub mod leader_selection;
pub mod liveness;
pub mod log_comparison;
mod migrate;
pub mod partition;
pub mod partition_memory;
pub mod placement;
pub mod producer_ids;
pub mod reassign;
mod reassignment_completion;
pub mod records;
pub mod registered_broker;
pub mod regrowth;
pub mod remembered_settings;
pub mod remote;
pub(crate) mod restored_image;
pub mod safeguards;
pub mod snapshot;
pub mod topics;
pub mod unassigned_logs;
pub mod view;
mod voter_changes;

#[cfg(test)]
mod tests;
