//! A real Kafka-compatible cluster for tests, with faults on demand.
//!
//! It runs `quipu dev --ephemeral`. A test that panics prints the brokers' log and the faults.

mod cluster;
mod fault;

pub use cluster::{Cluster, ClusterBuilder};
pub use fault::{End, Fault, Requests};
