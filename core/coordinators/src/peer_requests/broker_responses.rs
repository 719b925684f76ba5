//! Responses to this broker's own requests, each passed to the part that has asked.

use bytes::Bytes;
use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ApiKey;
use quipu_protocol::wire::frame::decode_response;
use quipu_replicas::CoordinatorLogs;
use quipu_step::peer::frames;
use quipu_step::share::snapshot::Verdict;
use quipu_step::step_context::StepContext;

use crate::peer_requests::broker_requests::{RequestPurpose, SentRequest, ShareRequester};
use crate::runtime::node::Node;
use crate::{Coordinators, Event};

impl Coordinators {
    /// Handles the response of another broker, or of this one to itself.
    pub fn broker_responded(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        run: Incarnation,
        number: u64,
        frame: Vec<u8>,
    ) {
        if run != metadata.run() {
            return;
        }
        let Some(SentRequest { purpose, .. }) = self.requests.waiting.remove(&number) else {
            return;
        };
        self.continue_after_response(&mut Node { metadata, replicas, step }, purpose, frame.into());
    }

    /// Gives up the requests to a broker after the link to it broke. They may be lost, and are sent
    /// again.
    pub fn broker_requests_lost(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn CoordinatorLogs,
        step: &mut StepContext,
        broker: BrokerId,
    ) {
        let node = &mut Node { metadata, replicas, step };
        let lost = self.requests.waiting.extract_if(.., |_, sent| sent.to == broker);

        for (_, sent) in lost.collect::<Vec<_>>() {
            self.continue_after_response(node, sent.purpose, Bytes::new());
        }
    }

    /// Handles an answer. The frame is empty if none has come.
    fn share_state_answered(&mut self, node: &mut Node, asker: ShareRequester, frame: &[u8]) {
        let verdict = postcard::from_bytes(frame).unwrap_or(Verdict::Unavailable);
        match asker {
            ShareRequester::Leader(log, group, number) => {
                self.shares.share_stored(node, &(log, group), number, verdict)
            }
            ShareRequester::Operator(number) => self.offsets_answered(node, number, verdict),
        }
    }

    /// Gives up the requests whose responses have not come in time.
    pub(crate) fn wake_broker_requests(&mut self, node: &mut Node) {
        while let Some(SentRequest { to, purpose, .. }) = self.requests.expired(node.step.now.mono)
        {
            self.events.push_back(Event::TimedOut(to));
            self.continue_after_response(node, purpose, Bytes::new());
        }
    }

    /// The frame is empty if no response has come.
    fn continue_after_response(&mut self, node: &mut Node, purpose: RequestPurpose, frame: Bytes) {
        // A broker that is stopping appends nothing more.
        if !node.metadata.is_ready() {
            return;
        }

        let response = |key| {
            decode_response(key, frames::version(key), &frame).ok().map(|(_, response)| response)
        };
        match purpose {
            RequestPurpose::Verify(transactional_id) => {
                self.write_verified(node, &transactional_id, response(ApiKey::AddPartitionsToTxn))
            }
            RequestPurpose::Markers(sent) => {
                self.markers_answered(node, &sent, response(ApiKey::WriteTxnMarkers))
            }
            RequestPurpose::ShareState(asker) => self.share_state_answered(node, asker, &frame),
            RequestPurpose::DeadLetters(number) => {
                self.dead_letters_answered(node, number, response(ApiKey::Produce))
            }
            RequestPurpose::ShareLag(number) => {
                self.ends_listed(node, number, response(ApiKey::ListOffsets))
            }
        }
    }
}
