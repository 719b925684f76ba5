//! The I/O shell of Quipu: tasks that carry bytes to the machine and back. It decides nothing that
//! a client can see.
//!
//! It runs on tokio, and unchanged on madsim's simulated tokio: only `rt.rs` imports either.

mod admission;
mod backpressure;
mod budget;
#[cfg(madsim)]
pub mod chaos;
mod cleans;
pub mod client;
mod client_warnings;
mod conn;
mod connection;
mod damaged_logs;
mod dispatch;
mod driver;
mod frames;
pub mod histogram;
mod lane;
pub mod limits;
mod listener;
mod login;
pub mod monitor;
pub mod node;
mod outbox;
pub mod peer;
pub mod phase;
mod quotas;
mod read_ahead;
mod reads;
pub mod request_metrics;
mod round_syncs;
mod rt;
pub mod security;
mod sends;
mod shell;
pub mod stats;
mod store_changes;
mod sync_delay;
mod writer;

pub use limits::Limits;
pub use node::{CannotListen, ListenerOptions, Node, NodeOptions, Ports, Refused};
pub use phase::Phase;
pub use stats::{Counts, Stats};
