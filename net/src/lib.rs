//! The I/O shell of Quipu: tasks that carry bytes to the machine and back. It decides nothing that
//! a client can see.
//!
//! It runs on tokio, and unchanged on madsim's simulated tokio: it reaches both only through
//! [`quipu_transport::rt`].

mod admission;
mod any_cleaner;
mod any_reader;
mod backpressure;
mod budget;
mod client_warnings;
mod connection;
pub mod connection_overrides;
mod damaged_logs;
mod dispatch;
mod driver;
mod keystore_changes;
mod lane;
pub mod limits;
mod listener;
pub mod log_filter;
pub mod monitor;
pub mod node;
mod node_storage;
pub mod peer;
pub mod phase;
mod remote;
mod remote_effects;
pub mod request_metrics;
mod reused_buffer;
mod sends;
mod shared_meter;
mod shell;
mod slow_clients;
pub mod stats;
pub mod traffic;

use quipu_transport::{rt, socket_writes};

pub use limits::Limits;
pub use node::{CannotListen, ListenerOptions, Node, NodeOptions, Ports, Refused};
pub use node_storage::NodeStorage;
pub use phase::Phase;
pub use remote::storage::RemoteStorage;
#[cfg(not(madsim))]
pub use rt::listen;
pub use rt::{TcpAcks, call_after_work};

pub use stats::{Counts, Stats};
