//! One connection to a broker: it is opened, versions are negotiated, and then requests wait for
//! their responses.

use std::collections::VecDeque;

use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::api_versions::ApiVersionsRequest;
use quipu_protocol::wire::{ApiKey, Request};

use super::requests::{Line, OutboundRequest, Owner, Peer, RequestId};
use super::versions::Versions;

/// A connection.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) peer: Peer,
    pub(crate) line: Line,
    pub(crate) addr: super::Address,
    pub(crate) state: State,
    /// Requests that wait for the negotiation of versions.
    pub(crate) waiting: Vec<OutboundRequest>,
    /// Requests in flight, in order.
    pub(crate) in_flight: VecDeque<Sent>,
    pub(crate) next_correlation: i32,
    pub(crate) used: Instant,
}

/// The state of a connection.
#[derive(Debug)]
pub(crate) enum State {
    /// The connection is being opened. It fails at the given time.
    Connecting(Instant),
    /// The connection is open, and an ApiVersions request has been sent.
    Negotiating,
    /// The connection is ready for requests.
    Ready(Versions),
}

/// A request in flight.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) request_id: RequestId,
    pub(crate) owner: Owner,
    pub(crate) key: ApiKey,
    pub(crate) version: i16,
    pub(crate) correlation: i32,
    pub(crate) deadline: Instant,
}

impl Link {
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.state, State::Ready(_))
    }

    /// Returns the earliest deadline of this connection and its requests in flight.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let opening = match self.state {
            State::Connecting(until) => Some(until),
            _ => None,
        };
        self.in_flight.iter().map(|s| s.deadline).chain(opening).min()
    }

    /// Returns the correlation id for the next request.
    pub(crate) fn take_correlation(&mut self) -> i32 {
        let taken = self.next_correlation;
        self.next_correlation = taken.checked_add(1).unwrap_or(0);
        taken
    }
}

/// The result of matching a frame with the requests in flight.
#[derive(Debug)]
pub(crate) enum Heard {
    /// The response to the oldest request.
    Answer(Sent),
    /// A second response to a request that was already answered. It is dropped.
    Stale,
    /// A response that matches no request. The connection can no longer be used.
    Astray(String),
}

impl Link {
    /// Matches a frame with the oldest request in flight, by its correlation id.
    pub(crate) fn hear(&mut self, frame: &[u8]) -> Heard {
        let Some(head) = frame.first_chunk::<4>() else {
            return Heard::Astray(
                "the broker sent a frame that is too short for a response".into(),
            );
        };

        let correlation = i32::from_be_bytes(*head);
        match self.in_flight.pop_front_if(|sent| sent.correlation == correlation) {
            Some(sent) => Heard::Answer(sent),
            // Correlation ids only grow, until they wrap after 2^31 requests.
            None if (0..self.next_correlation).contains(&correlation)
                && !self.awaits(correlation) =>
            {
                Heard::Stale
            }
            None => {
                Heard::Astray(format!("the broker answered request {correlation} out of order"))
            }
        }
    }

    fn awaits(&self, correlation: i32) -> bool {
        self.in_flight.iter().any(|s| s.correlation == correlation)
    }
}

/// The version of the first ApiVersions request. Later ones add only fields that this client does
/// not set, and would cost a round trip with older brokers.
pub(crate) const NEGOTIATION_VERSION: i16 = 4;

/// Returns the ApiVersions request, the first on every connection. `software` names the caller.
pub fn versions_request(software: &str) -> Request {
    let request = ApiVersionsRequest {
        client_software_name: software.into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    Request::ApiVersions(request)
}
