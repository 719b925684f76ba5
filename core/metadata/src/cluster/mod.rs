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
mod effective_defaults;
pub mod elect_leaders;
pub mod features;
pub mod heartbeats;
pub mod image;
pub mod last_holders;
pub mod leader_selection;
pub mod liveness;
pub mod log_comparison;
pub mod partition;
pub mod partition_memory;
pub mod placement;
pub mod producer_ids;
pub mod reassign;
mod reassignment_completion;
pub mod records;
pub mod registered_broker;
pub mod regrowth;
pub mod remote;
pub(crate) mod restored_image;
pub mod safeguards;
pub mod snapshot;
pub mod topics;
pub mod view;
mod voter_changes;

#[cfg(test)]
mod tests;

pub use quipu_base::topic_names;

/// The former name of [`records`].
#[deprecated(note = "renamed to `records`")]
pub mod facts {
    pub use super::records::*;
}

/// The former name of [`leader_selection`].
#[deprecated(note = "renamed to `leader_selection`")]
pub mod partition_change {
    pub use super::leader_selection::*;
}

/// The former name of [`elect_leaders`].
#[deprecated(note = "renamed to `election_triggers`")]
pub mod elections {
    pub use super::elect_leaders::*;
}

/// The former name of [`registered_broker`].
#[deprecated(note = "renamed to `registered_broker`")]
pub mod registration {
    pub use super::registered_broker::*;
}

/// The former name of [`broker_registration`].
#[deprecated(note = "renamed to `broker_registration`")]
pub mod membership {
    pub use super::broker_registration::*;
}

/// The former name of [`controller_images`].
#[deprecated(note = "renamed to `controller_images`")]
pub mod controller {
    pub use super::controller_images::*;
}
