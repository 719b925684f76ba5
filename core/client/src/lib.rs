//! A Kafka client as one deterministic machine, without sockets, clock or randomness of its own.
//!
//! It works with any Kafka broker. The command line drives it over sockets, and simulations drive
//! it directly. A [`Client`] manages connections and the cluster's metadata. It can send single
//! requests, and act as a producer, a consumer and a member of a consumer group.

#![forbid(unsafe_code)]

pub mod aborted;
mod address;
mod calls;
mod cluster;
mod connection;
mod connections;
mod consumer;
mod coordinators;
mod frame;
pub mod hanging_check;
mod interface;
mod machine;
pub mod maintenance;
mod member;
mod partitioner;
mod producer;
mod random;
mod requests;
mod routing;
mod settings;
pub mod share;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod versions;

pub use address::{Address, AddressError};
pub use cluster::metadata_of;
pub use connection::versions_request;
pub use interface::{
    Assigned, CallError, ClientEffect, ClientInput, Command, ConnectionFailure, Event, Failure,
    Fetched, NewRecord, Outcome, Placed, Start, Target, TopicPartition,
};
pub use machine::Client;
pub use member::assign::Strategy;
pub use partitioner::murmur2;
pub use settings::{
    Acks, ClientSettings, ConsumerSettings, Isolation, MemberSettings, Partitioner,
    ProducerSettings, Reset,
};
