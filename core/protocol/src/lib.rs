//! Kafka's protocol as values, for brokers and clients: messages of all versions, record batches,
//! ids and timestamps.
//!
//! This crate contains no clock, socket, file, thread or ambient randomness.

#![forbid(unsafe_code)]

pub mod capacity;
pub mod ids;
pub mod mix;
pub mod producer_state;
pub mod quoted;
pub mod record;
pub mod time;
pub mod wire;
