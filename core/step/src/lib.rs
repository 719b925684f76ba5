//! One step of a broker: its inputs and effects ([`interface`]), the messages between brokers ([`peer`]),
//! and the way of a request from its authorization to its [`reply`].
//!
//! Every part of a broker gets a [`StepContext`](step_context::StepContext). Nothing leaves a part in another way,
//! except for its events.

#![forbid(unsafe_code)]

pub mod audit_log;
pub mod authorization;
pub mod config_requests;
pub mod cordon_checks;
pub mod ends_order;
pub mod history;
pub mod interface;
pub mod leader_hints;
pub mod log_line;
pub mod peer;
pub mod pending_replies;
pub mod repeated_names;
pub mod reply;
pub mod request_context;
pub mod share;
pub mod step_context;
pub mod sweep_order;
mod warning_limits;
