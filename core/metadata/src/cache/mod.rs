//! One broker's copy of the metadata: the methods of [`Metadata`](crate::Metadata), by subject.

pub(crate) mod acls;
pub(crate) mod change_descriptions;
pub(crate) mod configs;
pub mod delta;
pub mod endpoints;
pub mod features;
pub mod phase;
pub mod state_topic;
pub(crate) mod topic_changes;
