//! What the parts of a client ask of its connections: requests with their time limits, and their
//! results.

use crate::interface::Failure;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::{Request, Response};

/// The broker that a connection leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Peer {
    /// The nth bootstrap server. Only its address is known.
    Bootstrap(usize),
    /// A broker from the cluster's metadata.
    Broker(BrokerId),
}

/// The purpose of a connection. Brokers answer in order, so requests that may wait for long have
/// connections of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Line {
    /// Short requests, and Produce.
    Main,
    /// Fetch, which waits for records.
    Fetch,
    /// Requests to a group's coordinator, which may wait for other members.
    Group,
}

/// The id of a request. Never used twice by a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestId(pub(crate) u64);

/// The part of the client that gets the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The connection itself, for ApiVersions.
    Link,
    /// The metadata cache.
    Cluster,
    /// The search for coordinators of groups and transactions.
    Coordinators,
    /// A single request of the user.
    Call,
    /// The producer.
    Producer,
    /// The consumer.
    Consumer,
    /// The group member.
    Member,
}

/// A request to send.
#[derive(Debug)]
pub(crate) struct OutboundRequest {
    pub(crate) id: RequestId,
    pub(crate) owner: Owner,
    pub(crate) request: Request,
    /// The time limit for the response, once the request is sent.
    pub(crate) timeout_ms: i64,
    /// The deadline for sending the request.
    pub(crate) until: Instant,
}

/// The result of a request.
#[derive(Debug)]
pub(crate) struct Done {
    pub(crate) request_id: RequestId,
    pub(crate) owner: Owner,
    pub(crate) result: Result<Response, Lost>,
}

/// Why a request has no response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Lost {
    /// The request was never sent.
    NotSent(Failure),
    /// The broker does not support the request, so it was not sent.
    Unsupported(String),
    /// The request was sent. Whether it had an effect is unknown.
    Unknown(Failure),
}

impl Lost {
    /// Returns the failure to report.
    pub(crate) fn failure(&self) -> Failure {
        match self {
            Lost::NotSent(failure) | Lost::Unknown(failure) => failure.clone(),
            Lost::Unsupported(text) => Failure::local(text),
        }
    }
}
