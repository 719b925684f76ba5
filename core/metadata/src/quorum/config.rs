//! The configuration of a node of the quorum.

use std::time::Duration;

use quipu_protocol::ids::BrokerId;

use crate::quorum::voter_set::Voter;

/// The timeouts of the quorum.
#[derive(Clone, Copy, Debug)]
pub struct QuorumTimeouts {
    /// `controller.quorum.election.timeout.ms`: how long a candidate waits for votes. A random part
    /// of up to the same length is added.
    pub election: Duration,
    /// `controller.quorum.fetch.timeout.ms`: how long a follower goes without an answer before it
    /// gives up the leader. A leader steps down after one and a half times as long without fetches
    /// from a majority.
    pub fetch: Duration,
    /// `controller.quorum.request.timeout.ms`: how long to wait for an answer before a retry.
    pub request: Duration,
}

/// The fixed configuration of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node, with the directory of its log.
    pub me: Voter,
    /// The timeouts.
    pub times: QuorumTimeouts,
    /// The seed for the random parts of timeouts.
    pub seed: u64,
    /// Nodes that are asked for the leader, besides the voters (Kafka:
    /// `controller.quorum.bootstrap.servers`). The voters that this node knows may be out of date.
    pub listed: Vec<BrokerId>,
    /// How long a node that is a majority by itself waits before it leads. Other brokers may
    /// connect in that time and report newer metadata.
    pub leads_after: Duration,
}
