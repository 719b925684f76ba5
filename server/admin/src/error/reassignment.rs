//! The errors of plans from files, and of moves between log directories.

#![allow(missing_docs, reason = "the message of each error says what it is")]

use quipu_base::text::list;

use crate::error::BrokerError;

/// The reason why replicas are not moved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReassignmentError {
    #[error("broker {broker} is not running; brokers {} are", list(.running))]
    NotRunning { broker: i32, running: Vec<i32> },
    #[error("broker {broker} has no log directory {dir}; it has {}", known.join(", "))]
    NoSuchDir { broker: i32, dir: String, known: Vec<String> },
    #[error("the log directory {dir} of broker {broker} is {state}")]
    UnusableDir { broker: i32, dir: String, state: &'static str },
    #[error("broker {broker} does not move {replica}: {cause}")]
    MoveRefused { broker: i32, replica: String, cause: BrokerError },
    #[error(
        "broker {broker} has not moved {replica} to {dir}: the move was cancelled or given up; its \
         log says why"
    )]
    MoveEnded { broker: i32, replica: String, dir: String },
}
