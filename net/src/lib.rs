//! The I/O shell of Quipu: tasks that carry bytes to the machine and back. It decides nothing that
//! a client can see.
//!
//! It runs on tokio, and unchanged on madsim's simulated tokio: only `rt.rs` imports either.

mod admission;
mod any_cleaner;
mod any_reader;
mod backpressure;
mod budget;
#[cfg(madsim)]
pub mod chaos;
pub mod client;
mod client_warnings;
mod connect_error;
mod connection;
mod damaged_logs;
mod dispatch;
mod driver;
pub mod histogram;
mod keystore_changes;
mod lane;
pub mod limits;
mod listener;
pub mod log_filter;
pub mod monitor;
pub mod names;
pub mod node;
pub mod peer;
pub mod phase;
mod remote;
mod remote_effects;
pub mod request_metrics;
mod rt;
pub mod security;
mod sends;
mod shared_meter;
mod shell;
mod socket_writes;
pub mod stats;
pub mod traffic;

pub use limits::Limits;
pub use node::{CannotListen, ListenerOptions, Node, NodeOptions, Ports, Refused};
pub use phase::Phase;
pub use remote::storage::RemoteStorage;
#[cfg(not(madsim))]
pub use rt::listen;
pub use stats::{Counts, Stats};
