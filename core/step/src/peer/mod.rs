//! The protocol between brokers: its messages, their encoding, and the handshake.
//!
//! Each stream has one direction: the broker that opened it sends messages. The other side sends
//! only its answer to the hello, and keep-alives from time to time. Two brokers that exchange
//! messages therefore have two streams, each with its own protocol version. A leader opens one more
//! to each follower, for records ([`message::Channel`]).
//!
//! ```text
//! dialer    QPEER 1 | length  Hello |                 | frame | frame | keep-alive | frame ...
//! acceptor                          QPEER 1 | length  Welcome or Refused |      | keep-alive ...
//!
//! frame       u32 length of what follows | u32 length of the header | header, postcard
//!             | record batches, as they are
//! keep-alive  u32 0
//! ```
//!
//! All numbers outside of postcard are big-endian. Delivery is not guaranteed: if a stream breaks,
//! the messages in transit are lost, and a broker that waits for an answer must ask again.
//!
//! # Changes between releases
//!
//! - The first bytes ([`stream_prefix`]), the version at the start of the hello, and the existing
//!   answers ([`handshake`], [`refusal`]) never change: brokers of any two releases must be able to
//!   explain why they cannot talk. Everything else belongs in messages.
//! - The format of the frames and of every [`message::PeerMessage`] is identified by the protocol
//!   version in [`handshake::Hello`]. Every change needs a new version, even a new variant, because
//!   postcard identifies variants by their position and fields by their order. New variants go to
//!   the end. `tests/golden.rs` pins the bytes of every variant.
//! - A release reads and writes its own version and that of the release before it
//!   ([`handshake::READS`]), so a cluster can be upgraded one broker at a time. A broker that opens
//!   a stream sends its hello in its newest version. If the other side refuses that, the refusal
//!   names the versions that it reads, and the first broker tries again in the newest version that
//!   both read. Release 1.0.0 has no typed refusals: see [`release_1_0`].
//! - A new version only adds variants, or fields after a message. The machine sends them only to
//!   brokers that read them.

pub mod backoff;
pub mod frame;
pub mod frames;
pub mod handshake;
pub mod kafka_clients;
pub mod known_peers;
pub mod message;
pub mod probe;
pub mod refusal;
pub mod release_1_0;
pub mod request_details;
pub mod seen_requests;
pub mod stream_prefix;

#[cfg(test)]
mod tests;
