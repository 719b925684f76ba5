//! Where replicas should be: the balancer's planner, its commands and its status.
//!
//! The planner is a function of the assignments, the sizes of the logs and the disks. The active
//! controller and `quipu cluster reassign` both use it.

mod bytes;
pub mod command;
pub mod decommission;
mod disks;
mod evacuation;
mod layout;
mod leaders;
pub mod plan;
pub mod planner;
pub mod reasons;
mod replica_counts;
pub mod status;

#[cfg(test)]
mod tests;
