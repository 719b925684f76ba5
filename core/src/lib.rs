//! Quipu's core: a replicated, partitioned commit log as a deterministic state machine.
//!
//! This crate contains no clock, socket, file, thread, lock, async code or ambient randomness.
//! Time, bytes and the results of disk operations are inputs; replies and disk operations are
//! outputs.

#![forbid(unsafe_code)]

pub mod broker;
pub mod cluster;
pub mod coordinator;
pub mod exchange;
pub mod group;
mod inventory;
pub mod log;
pub mod peer;
pub mod quorum;
pub mod replica;
pub mod restore;
pub mod share;
pub mod sweep;
pub mod transaction;

pub use quipu_base::{caller, config, health, security};
use quipu_base::{pattern, text};
pub use quipu_protocol::{ids, mix, producer_state, quoted, record, time, wire};
pub use quipu_storage as storage;
pub use quipu_storage::disk;
