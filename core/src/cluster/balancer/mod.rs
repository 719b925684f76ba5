//! Where replicas should be: the balancer's part of the metadata, and its planner.
//!
//! The planner is a function of the assignments, the sizes of the logs and the disks. The active
//! controller and `quipu cluster reassign` both use it.

mod bytes;
pub mod command;
mod disks;
mod evacuation;
mod layout;
mod leaders;
pub(crate) mod operator_moves;
pub mod plan;
pub mod planner;
mod replica_counts;
pub mod state;
pub mod status;

#[cfg(test)]
mod tests;
