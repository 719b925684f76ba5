//! Quipu's core: a replicated, partitioned commit log as a deterministic state machine.
//!
//! This crate contains no clock, socket, file, thread, lock, async code or ambient randomness.
//! Time, bytes and the results of disk operations are inputs; replies and disk operations are
//! outputs.

#![forbid(unsafe_code)]

pub mod broker;
pub mod exchange;
