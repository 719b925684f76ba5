//! Requests from one broker to another: to the coordinators of transactions and of share state, and
//! to the leaders of partitions.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_base::caller::ReplyTo;
use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::frame::{RequestHeader, encode_request};
use quipu_protocol::wire::{Out, Request as Api};
use quipu_step::peer::frames;
use quipu_step::peer::message::{PeerMessage, RequestId};
use quipu_step::peer::request_details::RequestDetails;
use quipu_step::peer::seen_requests::{RequestNumber, SeenRequests};
use quipu_step::pending_replies::ReceivedRequest;
use quipu_step::step_context::StepContext;

use crate::Coordinators;
use crate::runtime::node::Node;
use crate::transaction::Markers;

/// How long a broker waits for a response, in milliseconds. The request or the response may be lost
/// with a connection.
pub(crate) const PATIENCE_MS: i64 = 3_000;

/// What a broker does with a response.
#[derive(Clone, Debug)]
pub(crate) enum RequestPurpose {
    /// It continues the write of this transactional id that waits for the transaction's
    /// coordinator.
    Verify(String),
    /// It reports to the coordinator which partitions have their markers.
    Markers(Markers),
    /// It passes the share coordinator's answer on.
    ShareState(ShareRequester),
    /// It adds high watermarks to the operator's request with this number.
    ShareLag(u64),
    /// It finishes the records of the batch of dead letters with this number.
    DeadLetters(u64),
}

/// Who has asked the share coordinator.
#[derive(Clone, Debug)]
pub(crate) enum ShareRequester {
    /// The leader of a partition, for a group, in the question with this number.
    Leader(LogId, Arc<str>, u64),
    /// The operator's request with this number.
    Operator(u64),
}

/// A request that waits for the response of another broker.
#[derive(Debug)]
pub(crate) struct SentRequest {
    pub(crate) to: BrokerId,
    pub(crate) deadline: Instant,
    pub(crate) purpose: RequestPurpose,
}

/// The requests between brokers, both sent and received.
#[derive(Debug, Default)]
pub(crate) struct BrokerRequests {
    last: u64,
    pub(crate) waiting: BTreeMap<u64, SentRequest>,

    seen: SeenRequests,
}

impl BrokerRequests {
    /// Returns the earliest deadline of the waiting requests: that of the oldest, since all wait
    /// equally long.
    pub(crate) fn first_deadline(&self) -> Option<Instant> {
        self.waiting.values().next().map(|waiting| waiting.deadline)
    }

    /// Returns the next number for a request, sent or received.
    fn next_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Takes a request that has timed out.
    pub(crate) fn expired(&mut self, now: Instant) -> Option<SentRequest> {
        let oldest = self.waiting.first_entry().filter(|oldest| oldest.get().deadline <= now)?;
        Some(oldest.remove())
    }

    /// Sends a request to a broker, which may be this one. Fails if too many requests wait.
    pub(crate) fn ask_broker(
        &mut self,
        node: &mut Node,
        to: BrokerId,
        api: &Api,
        details: Option<RequestDetails>,
        purpose: RequestPurpose,
    ) -> Option<()> {
        let frame = encode(node.metadata, api)?;

        let id = self.await_response(node, to, purpose)?;
        let message = match details {
            Some(details) => PeerMessage::DetailedRequest { id, frame, details },
            None => PeerMessage::Request { id, frame },
        };
        node.step.send(to, message);
        Some(())
    }

    /// Returns the id for a request that is about to be sent. Fails if too many requests wait.
    pub(crate) fn await_response(
        &mut self,
        node: &Node,
        to: BrokerId,
        purpose: RequestPurpose,
    ) -> Option<RequestId> {
        if self.waiting.len() >= node.metadata.bounds().broker_requests {
            return None;
        }

        let number = self.next_number();
        let deadline = node.step.now.mono.after_ms(PATIENCE_MS);
        self.waiting.insert(number, SentRequest { to, deadline, purpose });
        let settled = self.waiting.keys().next().copied().unwrap_or(number);
        Some(RequestId { run: node.metadata.run(), number, settled })
    }
}

/// Returns the frame of a request to a broker, if the request can be encoded.
pub(crate) fn encode(metadata: &Metadata, api: &Api) -> Option<Vec<u8>> {
    let key = api.key();
    let mut out = Out::new();
    let header = RequestHeader {
        api_key: key,
        version: frames::version(key),
        correlation_id: 0,
        client_id: Some(format!("broker-{}", metadata.me())),
    };

    encode_request(&mut out, &header, api).ok()?;
    Some(frames::joined(out))
}

/// Returns whether a run of a broker is its newest one that this broker knows of.
fn is_current_run(metadata: &Metadata, of: BrokerId, run: Incarnation) -> bool {
    let registered = metadata.image().brokers().get(&of).map(|registered| registered.incarnation);
    if of == metadata.me() { run == metadata.run() } else { registered == Some(run.0) }
}

impl Coordinators {
    /// Returns whether a request of a broker is to be served: this broker is ready, and the request
    /// arrives for the first time, and was not left in the network by an earlier run. A marker that
    /// arrives twice could otherwise end the next transaction of a producer that keeps its epoch.
    pub fn accepts_request(&mut self, metadata: &Metadata, from: BrokerId, id: &RequestId) -> bool {
        let number = RequestNumber { number: id.number, settled: id.settled };

        metadata.is_ready()
            && is_current_run(metadata, from, id.run)
            && self.requests.seen.is_new(from, (LeaderEpoch(0), id.run), number)
    }

    /// Returns the address of the response to such a request.
    pub fn reply_to_broker(&mut self, step: &mut StepContext, request: ReceivedRequest) -> ReplyTo {
        step.replies().serve_broker(self.requests.next_number(), request)
    }
}
