//! Quipu's core: a replicated, partitioned commit log as a deterministic state machine.
//!
//! This crate contains no clock, socket, file, thread, lock, async code or ambient randomness.
//! Time, bytes and the results of disk operations are inputs; replies and disk operations are
//! outputs.

#![forbid(unsafe_code)]

pub mod broker;
pub mod exchange;
pub mod replica;

pub use quipu_base::{caller, config, health, security};
pub use quipu_coordinators::{coordinator, group, transaction};
pub use quipu_log::log;
pub use quipu_metadata::{cluster, quorum};
pub use quipu_remote::restore;
pub use quipu_step::peer;

pub use quipu_protocol::{ids, mix, producer_state, quoted, record, time, wire};
pub use quipu_storage as storage;
pub use quipu_storage::disk;

/// Share groups as queues.
pub mod share {
    pub use quipu_coordinators::share::*;
    pub use quipu_step::share::*;
}

/// The upkeep of the remote storage.
pub mod sweep {
    pub use quipu_remote::sweep::*;
    pub use quipu_step::sweep_order as order;
}
