//! The faults of a cluster for tests. They are caused from outside the brokers: by signals, by proxies
//! in front of them, and by ordinary requests. Only a full disk needs a flag of the broker, which
//! `quipu serve` does not have.
//!
//! Applications are thus tested against the real broker, and these faults cannot make a production
//! broker fail.

mod client_proxy;
pub(super) mod command;
mod connection_state;
mod disks;
pub(super) mod error;
mod fault;
mod groups;
pub(super) mod http;
pub(super) mod injector;
mod leaders;
mod links;
mod mix;
mod peer_proxy;
mod processes;
pub(super) mod proxies;
mod request_rules;
mod survivors;
mod traffic;
