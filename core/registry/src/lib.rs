//! A schema registry with Confluent's interface and topic format, without sockets, clock or
//! randomness of its own.
//!
//! It is a Kafka client, and no part of a broker. All its state is the topic `_schemas`. A second
//! topic has a copy of the highest id, so that ids stay unique if the first is lost.
//!
//! ```text
//! request ─► machine ─► api ─► an answer, and records ─► topic::writer ─► _schemas
//!                        ▲                                                   │
//!                        └──────── schemas ◄──────── topic::reader ◄─────────┘
//! ```

#![forbid(unsafe_code)]

mod api;
pub mod error;
pub mod interface;
pub mod languages;
mod levels;
mod loss;
pub mod machine;
mod records;
pub mod request;
pub mod rights;
mod schema;
mod schemas;
mod skipped_ids;
#[cfg(test)]
mod tests;
mod topic;

pub use crate::schema::Guid;
