//! What brokers and their tools both need of the network: the runtime, secured sockets, a Kafka
//! client on them, and counters of traffic. It knows nothing of the machine.
//!
//! It runs on tokio, and unchanged on madsim's simulated tokio: only `rt.rs` imports either.

#[cfg(madsim)]
pub mod chaos;
pub mod client;
mod connect_error;
pub mod histogram;
pub mod names;
pub mod rt;
pub mod security;
pub mod socket_writes;
pub mod traffic;
