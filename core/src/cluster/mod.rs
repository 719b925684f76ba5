//! The cluster's metadata: the records, the image that results from them, and the decisions of the
//! controller.

pub mod alter_partition;
pub mod api_error;
pub mod clock_check;
pub mod compaction_watermarks;
pub mod controller;
pub(crate) mod cordon;
pub mod creation_limits;
pub mod elections;
pub mod features;
pub mod heartbeats;
pub mod image;
pub mod last_holders;
pub mod liveness;
pub mod log_comparison;
pub mod membership;
pub mod partition;
pub mod partition_change;
pub mod partition_memory;
pub mod placement;
pub mod producer_ids;
pub mod reassign;
pub mod records;
pub mod registration;
pub mod snapshot;
pub mod topic_names;
pub mod topics;
pub mod view;

#[cfg(test)]
mod tests;

/// The former name of [`records`].
#[deprecated(note = "renamed to `records`")]
pub mod facts {
    pub use super::records::*;
}
