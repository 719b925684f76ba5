//! Simulated clusters for the broker's state machine: disks, networks and clocks drawn from one
//! seed, and claims that must hold.

pub mod accounts;
pub mod attacks;
mod backups;
pub mod batch;
pub mod broker_coverage;
pub mod bucket;
pub mod claims;
pub mod command;
pub mod committed_metadata;
pub mod committed_partitions;
pub mod coverage;
pub mod disk;
pub mod history;
pub mod intact_replicas;
pub mod leader_epochs;
mod log_dirs;
pub mod log_model;
mod panics;
pub mod perf;
pub mod plan;
pub mod planted_bugs;
pub mod quorum_coverage;
mod replay;
mod response_records;
pub mod rng;
pub mod run;
mod scale;
pub mod scenarios;
mod scene;
#[cfg(madsim)]
pub mod shell;
pub mod trace;
pub mod watch;
pub mod workload;
pub mod world;
