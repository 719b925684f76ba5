//! What a response may lack.

use quipu_client::TopicPartition;

/// The part that a response lacks.
#[derive(Clone, Debug, PartialEq, Eq, strum::Display)]
pub enum Missing {
    /// The result for the only topic of the request.
    #[strum(to_string = "the topic")]
    TopicResult,
    /// The result for the configs of the request.
    #[strum(to_string = "the configs")]
    Configs,
    /// The topic of this name.
    #[strum(to_string = "topic {0}")]
    Topic(String),
    /// This partition.
    #[strum(to_string = "{0}")]
    Partition(TopicPartition),
    /// The group with this id.
    #[strum(to_string = "group {0}")]
    Group(String),
    /// The transaction with this transactional id.
    #[strum(to_string = "transactional id {0}")]
    Transaction(String),
}
