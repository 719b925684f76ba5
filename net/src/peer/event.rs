//! The events that the links report about other brokers.

use quipu_protocol::ids::BrokerId;
use quipu_step::peer::handshake::PeerIdentity;
use quipu_step::peer::message::{Channel, PeerMessage};

/// An event about another broker.
#[derive(Debug)]
pub enum PeerEvent {
    /// It has sent a handshake, or answered one. This is always the first event of a connection.
    Handshake(PeerIdentity),
    /// It sent these messages: all that one read returned, in order, at least one.
    Messages(Vec<PeerMessage>),
    /// A message of it takes long, and its bytes keep arriving on this connection.
    Arriving(Channel),
    /// Its host refuses connections at its address, so the broker does not run.
    Absent,
    /// It runs a release before 1.0.0, and has refused the handshake.
    TooOld,
    /// The link to it was established and then broke.
    Unlinked,
}

/// The callback for events about other brokers. It runs on the task that has noticed the event, and
/// must not block.
pub(crate) type Deliver = dyn Fn(BrokerId, PeerEvent) + Send + Sync;
