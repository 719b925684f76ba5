//! The reasons why a connection to a broker cannot be opened, in words for users.

use std::io;
use std::time::Duration;

/// The reason why a connection cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// No process listens at the address.
    #[error("connection refused: nobody listens there")]
    Refused,
    /// The operating system has given up.
    #[error("no answer: the host is down, or a firewall drops the packets")]
    NoAnswer,
    /// The time that the caller allows has passed.
    #[error("no answer within {} ms", .0.as_millis())]
    TimedOut(Duration),
    /// The host or its network is unreachable.
    #[error("there is no route to the host: {0}")]
    NoRoute(io::Error),
    /// The name cannot be resolved, TLS has failed, or the system reports another error.
    #[error("cannot connect: {0}")]
    Io(io::Error),
}

impl From<io::Error> for ConnectError {
    fn from(error: io::Error) -> ConnectError {
        match error.kind() {
            io::ErrorKind::ConnectionRefused => ConnectError::Refused,
            io::ErrorKind::TimedOut => ConnectError::NoAnswer,
            io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => {
                ConnectError::NoRoute(error)
            }
            _ => ConnectError::Io(error),
        }
    }
}
