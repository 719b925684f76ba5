//! What is remembered about requests until they are answered, apart from the work of their
//! handlers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use quipu_base::caller::{Client, ReplyTo};
use quipu_protocol::ids::{BrokerId, ConnId};
use quipu_protocol::wire::{Request, Response};

use crate::peer::message::{ForwardOutcome, PeerMessage, RequestId};

/// The addresses of responses, and what must be changed in them.
#[derive(Default)]
pub struct PendingReplies {
    /// What was taken out of each request, and must be added to its response.
    pub amendments: BTreeMap<ReplyTo, Amendment>,
    /// The clients that produce or fetch, and are told of new leaders. Their listener determines the
    /// address that they are told.
    pub hinted_clients: BTreeMap<ConnId, Arc<Client>>,
    /// The requests that this broker decides as the active controller for its own clients. If it
    /// loses that role, it forwards them.
    pub undecided: BTreeMap<ReplyTo, (Arc<Client>, Request)>,

    /// The senders behind [`ReplyTo::Forwarded`] and [`ReplyTo::Broker`].
    forwarders: BTreeMap<u64, Forwarder>,
    brokers: BTreeMap<u64, ReceivedRequest>,

    /// The responses to brokers of this step. They are sent once the other queues are empty.
    broker_responses: VecDeque<(BrokerId, PeerMessage)>,
    /// The responses to the group coordinator of this step. `None` is a request without one.
    internal_responses: VecDeque<(u64, Option<Response>)>,
}

/// What must be changed in a response, once its handler has one.
#[derive(Debug, Default)]
pub struct Amendment {
    /// The client to whose view the response is reduced.
    pub(crate) viewer: Option<Arc<Client>>,
    /// The results of the parts that the handler did not get.
    pub refused: Vec<Response>,
    /// The `throttle_time_ms` of the response.
    pub throttle_ms: i32,
}

impl Amendment {
    /// Adds the results of more parts that were taken out of the request.
    pub fn add_answered(&mut self, refused: Response) {
        self.refused.push(refused);
    }
}

/// A broker that has forwarded a request, and its own number for it.
pub(crate) struct Forwarder {
    pub(crate) broker: BrokerId,
    pub(crate) correlation: u64,
}

impl PendingReplies {
    /// Remembers a request that a broker has forwarded, and returns the address of its response.
    pub fn serve_forwarded(&mut self, number: u64, broker: BrokerId, correlation: u64) -> ReplyTo {
        let earlier = self.forwarders.insert(number, Forwarder { broker, correlation });
        assert!(earlier.is_none(), "forwarded request {number} is served twice");

        ReplyTo::Forwarded(number)
    }

    /// Remembers a broker's own request, and returns the address of its response.
    pub fn serve_broker(&mut self, number: u64, request: ReceivedRequest) -> ReplyTo {
        let earlier = self.brokers.insert(number, request);
        assert!(earlier.is_none(), "request {number} of a broker is served twice");

        ReplyTo::Broker(number)
    }

    /// Forgets a request that gets its response now, and returns what must be changed in that.
    #[inline]
    pub(crate) fn answered(&mut self, to: ReplyTo) -> Option<Amendment> {
        // Most requests are in neither map.
        if self.undecided.is_empty() && self.amendments.is_empty() {
            return None;
        }

        self.undecided.remove(&to);
        self.amendments.remove(&to)
    }

    /// Forgets a request that gets no response.
    pub(crate) fn abandon(&mut self, to: ReplyTo) {
        self.answered(to);

        match to {
            ReplyTo::Client(_) => {}
            ReplyTo::Forwarded(number) => {
                self.forwarders.remove(&number);
            }
            ReplyTo::Broker(number) => self.respond_to_broker(number, None),
            ReplyTo::Internal(number) => self.internal_responses.push_back((number, None)),
        }
    }

    /// Takes the sender of a forwarded request, unless the request was given up.
    pub(crate) fn take_forwarder(&mut self, number: u64) -> Option<Forwarder> {
        self.forwarders.remove(&number)
    }

    /// Gives up all forwarded requests, since this broker is no longer the active controller.
    /// Returns the messages that say so.
    pub fn give_up_forwarded(&mut self) -> Vec<(BrokerId, PeerMessage)> {
        self.amendments.retain(|to, _| !to.is_forwarded());

        let refusal = |Forwarder { broker, correlation }| {
            let outcome = ForwardOutcome::NotController;
            (broker, PeerMessage::Forwarded { correlation, outcome })
        };
        std::mem::take(&mut self.forwarders).into_values().map(refusal).collect()
    }

    /// Ends a broker's request, and queues its response if there is one.
    pub(crate) fn respond_to_broker(&mut self, number: u64, frame: Option<Vec<u8>>) {
        if let Some((ReceivedRequest { to, id }, frame)) = self.brokers.remove(&number).zip(frame) {
            self.broker_responses
                .push_back((to, PeerMessage::Response { run: id.run, number: id.number, frame }));
        }
    }

    /// Takes the next response to a broker.
    #[inline]
    pub fn next_broker_response(&mut self) -> Option<(BrokerId, PeerMessage)> {
        self.broker_responses.pop_front()
    }

    /// Queues a response to the group coordinator.
    pub(crate) fn respond_internally(&mut self, number: u64, response: Response) {
        self.internal_responses.push_back((number, Some(response)));
    }

    /// Takes the next response to the group coordinator.
    #[inline]
    pub fn next_internal_response(&mut self) -> Option<(u64, Option<Response>)> {
        self.internal_responses.pop_front()
    }

    /// Returns whether such a response is queued.
    #[inline]
    pub fn has_internal_responses(&self) -> bool {
        !self.internal_responses.is_empty()
    }

    /// Forgets the requests of a closed connection.
    pub fn gone(&mut self, conn: ConnId) {
        self.amendments.extract_if(ReplyTo::all_on(conn), |_, _| true).for_each(drop);
        self.undecided.extract_if(ReplyTo::all_on(conn), |_, _| true).for_each(drop);
        self.hinted_clients.remove(&conn);
    }
}

/// A request that this broker answers.
#[derive(Debug)]
pub struct ReceivedRequest {
    /// The broker that has asked.
    pub to: BrokerId,
    /// Its id for the request.
    pub id: RequestId,
}
