//! The errors of the connections between brokers.

use std::io;
use std::time::Duration;

use quipu_step::peer::frame::FrameError;
use quipu_step::peer::refusal::Refusal;
use quipu_step::peer::stream_prefix::ForeignStream;
use quipu_transport::client::ConnectError;
use quipu_transport::security::HandshakeFailure;

/// A frame that cannot be read, with the reason that its decoder gives.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidFrame {
    /// Its length or its contents are invalid.
    #[error(transparent)]
    Frame(#[from] FrameError),
    /// The stream is of another protocol.
    #[error(transparent)]
    Foreign(#[from] ForeignStream),
}

/// The reason why a connection carries no more bytes.
#[derive(Debug, thiserror::Error)]
pub enum StreamError {
    /// The other side has closed it.
    #[error("it closed the connection")]
    Closed,
    /// A read or a write has failed.
    #[error("the connection broke: {0}")]
    Broken(io::Error),
}

/// The reason why the handshake of the other side cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeReadError {
    /// The connection has ended before the first byte.
    #[error(transparent)]
    Silent(StreamError),
    /// The connection has ended within the handshake.
    #[error(transparent)]
    Incomplete(StreamError),
    /// The other side is not a broker.
    #[error(transparent)]
    Invalid(#[from] InvalidFrame),
}

/// The reason why a link that this broker opens is lost, or was not established.
#[derive(Debug, thiserror::Error)]
pub(super) enum LinkError {
    /// The connection cannot be opened.
    #[error(transparent)]
    Connect(ConnectError),
    /// Opening the connection has taken too long.
    #[error("no answer within {} s", .0.as_secs_f32())]
    ConnectTimedOut(Duration),
    /// The handshake has taken too long.
    #[error("connected, but the broker did not answer within {} s", .0.as_secs_f32())]
    HandshakeTimedOut(Duration),
    /// The other side has not answered the handshake.
    #[error(
        "{0} without an answer; if this is a port for clients, correct quipu.voters: it must name \
         the address in quipu.peer.listen"
    )]
    Unanswered(StreamError),
    /// The same on a link with TLS.
    #[error(
        "{0} without an answer; its log says whether it has refused this node's certificate. If \
         this is a port for clients, correct quipu.voters"
    )]
    UnansweredAfterTls(StreamError),
    /// The other side has sent more than keep-alives.
    #[error("the broker sent a message on a connection that is only for receiving")]
    UnexpectedMessage,
    /// The other side has been silent for so long.
    #[error("it has not answered for {} s", .0.as_secs_f32())]
    NoKeepAlive(Duration),
    /// The connection has ended.
    #[error(transparent)]
    Stream(#[from] StreamError),
}

/// The reason why the handshake of an accepted connection has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum InboundError {
    /// The connection was not secured.
    #[error(transparent)]
    Tls(HandshakeFailure),
    /// The handshake has taken too long.
    #[error("it sent no greeting in time")]
    TimedOut,
    /// The handshake cannot be read.
    #[error(transparent)]
    Read(#[from] HandshakeReadError),
    /// The other broker is refused.
    #[error(transparent)]
    NotAdmitted(#[from] Refusal),
    /// The answer cannot be written.
    #[error("the reply to its greeting could not be sent: {0}")]
    ReplyNotSent(io::Error),
}

/// The reason why the id of the node at an address is not known.
#[derive(Debug, thiserror::Error)]
pub enum DiscoveryError {
    /// The other node does not name the voters.
    #[error("it names no voters: it is still starting")]
    NoVoters,
    /// The node has not answered in time.
    #[error("no answer in time")]
    TimedOut,
    /// The connection cannot be opened or written.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The answer cannot be read.
    #[error(transparent)]
    Read(#[from] HandshakeReadError),
    /// The node has closed a connection with TLS instead of answering.
    #[error(
        "{0} without an answer; its log says whether it has refused this node's certificate. That \
         certificate must be signed by an authority in its truststore"
    )]
    UnansweredAfterTls(StreamError),
    /// The node has refused the question, or its answer is invalid.
    #[error(transparent)]
    Refused(#[from] Refusal),
}
