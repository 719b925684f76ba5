//! The values and rules that a broker shares with its tools: configs, security and the balancer's
//! plans.
//!
//! Like the machine above it, this crate contains no clock, socket, file, thread, lock, async code
//! or ambient randomness.

#![forbid(unsafe_code)]

pub mod balancer;
pub mod caller;
pub mod config;
pub mod health;
pub mod pattern;
pub mod request;
pub mod sasl;
pub mod security;
pub mod status;
pub mod text;
pub mod topic_names;
