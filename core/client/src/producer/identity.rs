//! The producer id of an idempotent producer. It is requested before the first record is sent.

use quipu_protocol::ids::ProducerId;
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;

use super::partition_queue::Identity;
use crate::connections::Net;
use crate::interface::Failure;
use crate::requests::{Done, Lost, Owner, RequestId};

/// The producer id, or the state of the request for it.
#[derive(Debug, Default)]
pub(crate) struct ProducerIdentity {
    known: Option<Identity>,
    pending_request: Option<RequestId>,
    not_before: Instant,
    attempts: u32,
    /// The last error of the request.
    pub(crate) last_error: Option<Failure>,
    /// True if no producer id can be obtained, and a retry is useless.
    pub(crate) hopeless: bool,
}

impl ProducerIdentity {
    /// Returns the producer id and epoch. If they are not known, sends an InitProducerId request.
    pub(crate) fn get(&mut self, net: &mut Net) -> Option<Identity> {
        if self.known.is_none()
            && self.pending_request.is_none()
            && !self.hopeless
            && net.due(self.not_before)
        {
            let request = InitProducerIdRequest {
                transactional_id: None,
                transaction_timeout_ms: i32::MAX,
                ..Default::default()
            };
            let peer = net.any();
            self.pending_request = Some(net.send_on_main(peer, Owner::Producer, request.into()));
        }

        self.known
    }

    /// Discards a producer id whose epochs are used up, so that a new one is requested.
    pub(crate) fn discard(&mut self, id: ProducerId) {
        self.known = self.known.filter(|(known, _)| *known != id);
    }

    /// Handles the response to the InitProducerId request. Returns false if the response belongs to
    /// another request.
    pub(crate) fn answered(&mut self, net: &Net, done: &Done) -> bool {
        if self.pending_request != Some(done.request_id) {
            return false;
        }

        self.pending_request = None;
        let failure = match &done.result {
            Ok(Response::InitProducerId(r)) if r.error_code.is_none() && r.producer_id >= 0 => {
                *self = ProducerIdentity::default();
                self.known = Some((ProducerId(r.producer_id), r.producer_epoch));
                return true;
            }
            Ok(Response::InitProducerId(r)) => {
                self.hopeless = !r.error_code.retriable();
                Failure::broker(r.error_code, "no producer id")
            }
            Ok(_) => Failure::local("a broker sent the wrong response to InitProducerId"),
            Err(Lost::Unsupported(text)) => {
                self.hopeless = true;
                Failure::local(format!("the broker supports no idempotent producers: {text}"))
            }
            Err(lost) => lost.failure(),
        };

        self.last_error = Some(failure);
        self.not_before = net.retry_at(self.attempts);
        self.attempts = self.attempts.saturating_add(1);
        true
    }
}
