//! The balancer's part of the metadata. Its planner is in [`quipu_base::balancer`].

pub mod operator_moves;
pub mod state;
