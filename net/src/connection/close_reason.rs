//! The reasons for which a client connection ends.

use std::time::Duration;

use quipu_protocol::wire::WireError;

/// The reason why a connection ends.
#[derive(Debug)]
pub(crate) enum End {
    /// The client or the network closed it.
    Lost,
    /// The node is stopping.
    Stopping,
    /// It was idle for that long.
    Idle(Duration),
    /// The broker closes it, and logs a warning.
    Closed(Box<CloseReason>),
}

impl From<CloseReason> for End {
    fn from(reason: CloseReason) -> End {
        End::Closed(Box::new(reason))
    }
}

/// The reason why the broker closes a connection, as the end of a log line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CloseReason {
    /// A response cannot be encoded.
    #[error("answering failed: {0}")]
    Encoding(WireError),
    /// A request has stopped arriving.
    #[error("the rest of a request did not arrive in time")]
    RequestStalled,
    /// The client is slow, and holds this resource.
    #[error("the client is slow, and others need {0}")]
    InTheWay(&'static str),
    /// The client takes no more bytes.
    #[error("the client does not read its responses")]
    ResponsesUnread,
    /// The machine has ordered it, for this reason.
    #[error("{0}")]
    Ordered(String),
    /// The client has sent something invalid, or too much.
    #[error("{fault} (client id {client_id:?}, software {software:?})")]
    ClientFault {
        /// What the client has done, as the decoder or the login describes it.
        fault: String,
        /// The beginning of its `client.id`.
        client_id: String,
        /// The beginning of the name and version of its software.
        software: String,
    },
}
