//! Requests from one broker to another: to the coordinators of transactions and of share state, and
//! to the leaders of partitions.

use bytes::Bytes;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Caller, Effect};
use crate::broker::membership::forwarding::joined;
use crate::broker::membership::pending_requests::{PATIENCE_MS, Purpose, Served, Waiting};
use crate::broker::step_context::StepContext;
use crate::ids::{BrokerId, ConnId};
use crate::peer::message::{PeerMessage, RequestId};
use crate::replica::messages::Incarnation;
use crate::wire::frame::{
    RequestHeader, decode_request, decode_response, encode_request, encode_response,
};
use crate::wire::version_flags::VersionFlags;
use crate::wire::{ApiKey, Out, Request as Api};

/// The versions of the requests. They belong to version 3 of the brokers' protocol, whatever
/// clients use by now.
const VERSIONS: [(ApiKey, i16); 3] =
    [(ApiKey::ListOffsets, 7), (ApiKey::AddPartitionsToTxn, 5), (ApiKey::WriteTxnMarkers, 2)];
/// The connection id of requests from other brokers. No client has it.
const OF_BROKERS: ConnId = ConnId(u64::MAX - 1);

/// Returns whether a request is one that a broker has sent on its own behalf.
pub(crate) fn is_of_broker(to: Caller) -> bool {
    to.conn == OF_BROKERS
}

impl Cluster {
    /// Sends a request to a broker, which may be this one. Fails if too many requests wait.
    pub(crate) fn ask_broker(
        &mut self,
        step: &mut StepContext,
        to: BrokerId,
        api: &Api,
        purpose: Purpose,
    ) -> Result<(), Purpose> {
        let key = api.key();
        let mut out = Out::new();
        let header = RequestHeader {
            api_key: key,
            version: version(key),
            correlation_id: 0,
            client_id: Some(format!("broker-{}", self.me)),
        };
        if encode_request(&mut out, &header, api).is_err() {
            return Err(purpose);
        }
        let id = self.await_response(step, to, purpose)?;
        self.tell(step, to, PeerMessage::Request { id, frame: joined(out) });
        Ok(())
    }

    /// Returns the id for a request that is about to be sent. Fails if too many requests wait.
    pub(crate) fn await_response(
        &mut self,
        step: &StepContext,
        to: BrokerId,
        purpose: Purpose,
    ) -> Result<RequestId, Purpose> {
        let requests = &mut self.requests;
        if requests.waiting.len() >= self.bounds.broker_requests {
            return Err(purpose);
        }
        let number = requests.next_number();
        let deadline = step.now.mono.after_ms(PATIENCE_MS);
        requests.waiting.insert(number, Waiting { to, deadline, purpose });
        let settled = requests.waiting.keys().next().copied().unwrap_or(number);
        Ok(RequestId { run: self.member.run, number, settled })
    }

    /// Returns whether a request arrives for the first time, and was not left in the network by an
    /// earlier run.
    pub(crate) fn is_new_request(&mut self, from: BrokerId, id: &RequestId) -> bool {
        self.is_current_run(from, id.run) && self.requests.is_new(from, id)
    }

    /// Sends the response to a request.
    pub(crate) fn respond(
        &mut self,
        step: &mut StepContext,
        Served { to, id }: &Served,
        frame: Vec<u8>,
    ) {
        self.tell(step, *to, PeerMessage::Response { run: id.run, number: id.number, frame });
    }

    /// Returns whether a run of a broker is its newest one that this broker knows of.
    fn is_current_run(&self, of: BrokerId, run: Incarnation) -> bool {
        let registered = self.image().brokers().get(&of).map(|registered| registered.incarnation);
        if of == self.me { run == self.member.run } else { registered == Some(run.0) }
    }

    /// Sends this step's replies to requests of brokers back to them. `first` is the index of the
    /// step's first effect.
    pub(crate) fn return_responses(&mut self, step: &mut StepContext, first: usize) {
        if self.requests.served.is_empty() {
            return;
        }
        let is_brokers = |effect: &mut Effect| matches!(effect, Effect::Reply { to, .. } if to.conn == OF_BROKERS);
        let replies: Vec<Effect> = step.out.extract_if(first.., is_brokers).collect();
        for reply in replies {
            let Effect::Reply { to: Caller { seq, .. }, response } = reply else { continue };
            let Some(served) = self.requests.served.remove(&seq) else { continue };
            let mut out = Out::new();
            // To the sender, a response that cannot be written is lost.
            if encode_response(&mut out, 0, version(response.key()), &response).is_ok() {
                self.respond(step, &served, joined(out));
            }
        }
    }
}

impl Broker {
    /// Handles a request of another broker, or of this one to itself.
    pub(crate) fn serve_broker(
        &mut self,
        step: &mut StepContext,
        (from, id): (BrokerId, RequestId),
        frame: Vec<u8>,
    ) {
        if !self.logs.is_ready() || !self.cluster.is_new_request(from, &id) {
            return;
        }
        let (header, api) = match decode_request(&Bytes::from(frame)) {
            Ok(read) => read,
            Err(why) => {
                return step.warn(format!("a request of broker {from} cannot be read: {why}"));
            }
        };
        let seq = self.cluster.requests.next_number();
        self.cluster.requests.served.insert(seq, Served { to: from, id });
        let to = Caller { conn: OF_BROKERS, seq };
        let version_flags = VersionFlags::of(api.key(), header.version);
        match api {
            Api::AddPartitionsToTxn(_) => self.transaction_request(step, to, version_flags, api),
            Api::WriteTxnMarkers(markers) => self.write_txn_markers(step, to, markers),
            Api::ListOffsets(r) => {
                self.waiting.list_offsets(&self.cluster, &mut self.logs, step, to, version_flags, r)
            }
            other => {
                self.cluster.requests.served.remove(&seq);
                step.warn(format!("broker {from} sent {}, which brokers do not send", other.key()));
            }
        }
    }

    /// Handles the response of another broker, or of this one to itself.
    pub(crate) fn broker_responded(
        &mut self,
        step: &mut StepContext,
        (run, number): (Incarnation, u64),
        frame: Vec<u8>,
    ) {
        if run != self.cluster.member.run {
            return;
        }
        let Some(Waiting { purpose, .. }) = self.cluster.requests.waiting.remove(&number) else {
            return;
        };
        self.continue_after_response(step, purpose, frame.into());
    }

    /// Gives up the requests whose responses have not come in time.
    pub(crate) fn wake_broker_requests(&mut self, step: &mut StepContext) {
        while let Some(purpose) = self.cluster.requests.expired(step.now.mono) {
            self.continue_after_response(step, purpose, Bytes::new());
        }
    }

    /// Gives up the requests to a broker after the link to it broke. They may be lost, and are sent
    /// again.
    pub(crate) fn broker_requests_lost(&mut self, step: &mut StepContext, broker: BrokerId) {
        let waiting = &mut self.cluster.requests.waiting;
        let lost: Vec<Waiting> = waiting
            .extract_if(.., |_, waiting| waiting.to == broker)
            .map(|(_, waiting)| waiting)
            .collect();
        lost.into_iter()
            .for_each(|waiting| self.continue_after_response(step, waiting.purpose, Bytes::new()));
    }

    /// The frame is empty if no response has come.
    fn continue_after_response(&mut self, step: &mut StepContext, purpose: Purpose, frame: Bytes) {
        // A broker that is stopping appends nothing more.
        if !self.logs.is_ready() {
            return;
        }
        let response =
            |key| decode_response(key, version(key), &frame).ok().map(|(_, response)| response);
        match purpose {
            Purpose::Verify(transactional_id) => {
                self.write_verified(step, &transactional_id, response(ApiKey::AddPartitionsToTxn))
            }
            Purpose::Markers(sent) => {
                self.markers_answered(step, &sent, response(ApiKey::WriteTxnMarkers))
            }
            Purpose::ShareState(asker) => self.share_state_answered(step, asker, &frame),
            Purpose::ShareLag(number) => {
                self.ends_listed(step, number, response(ApiKey::ListOffsets))
            }
        }
    }
}

fn version(key: ApiKey) -> i16 {
    let known = VERSIONS.iter().find(|(known, _)| *known == key);
    known.map(|(_, version)| *version).expect("brokers send only the requests that are listed")
}
