//! What a response may lack.

use std::fmt;

use quipu_client::TopicPartition;

/// The part that a response lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Missing {
    /// The result for the only topic of the request.
    TopicResult,
    /// The result for the configs of the request.
    Configs,
    /// The topic of this name.
    Topic(String),
    /// This partition.
    Partition(TopicPartition),
    /// The group with this id.
    Group(String),
    /// The transaction with this transactional id.
    Transaction(String),
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Missing::TopicResult => f.write_str("the topic"),
            Missing::Configs => f.write_str("the configs"),
            Missing::Topic(name) => write!(f, "topic {name}"),
            Missing::Partition(partition) => write!(f, "{partition}"),
            Missing::Group(id) => write!(f, "group {id}"),
            Missing::Transaction(id) => write!(f, "transactional id {id}"),
        }
    }
}
