//! Responses to this broker's own requests, each passed to the part that has asked.

use bytes::Bytes;
use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::ApiKey;
use quipu_protocol::wire::frame::decode_response;
use quipu_replicas::Replicas;
use quipu_step::peer::frames;
use quipu_step::step_context::StepContext;

use crate::peer_requests::broker_requests::{RequestPurpose, SentRequest, ShareRequester};
use crate::runtime::{transactions, verify_transaction};
use crate::share::coordinator::Verdict;
use crate::share_partitions::{admin_offsets, dead_letter_writes, partitions};
use crate::{Coordinators, Event};

impl Coordinators {
    /// Handles the response of another broker, or of this one to itself.
    pub fn broker_responded(
        &mut self,
        metadata: &Metadata,
        replicas: &mut Replicas,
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
        continue_after_response(metadata, replicas, self, step, purpose, frame.into());
    }

    /// Gives up the requests to a broker after the link to it broke. They may be lost, and are sent
    /// again.
    pub fn broker_requests_lost(
        &mut self,
        metadata: &Metadata,
        replicas: &mut Replicas,
        step: &mut StepContext,
        broker: BrokerId,
    ) {
        let waiting = &mut self.requests.waiting;
        let lost: Vec<SentRequest> = waiting
            .extract_if(.., |_, waiting| waiting.to == broker)
            .map(|(_, waiting)| waiting)
            .collect();
        lost.into_iter().for_each(|waiting| {
            continue_after_response(metadata, replicas, self, step, waiting.purpose, Bytes::new())
        });
    }
}

/// Handles an answer. The frame is empty if none has come.
fn share_state_answered(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    asker: ShareRequester,
    frame: &[u8],
) {
    let verdict = postcard::from_bytes(frame).unwrap_or(Verdict::Unavailable);
    match asker {
        ShareRequester::Leader(log, group, number) => partitions::share_stored(
            metadata,
            replicas,
            &mut coordinators.shares,
            step,
            &(log, group),
            number,
            verdict,
        ),
        ShareRequester::Operator(number) => {
            admin_offsets::offsets_answered(metadata, replicas, coordinators, step, number, verdict)
        }
    }
}

/// Gives up the requests whose responses have not come in time.
pub(crate) fn wake_broker_requests(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
) {
    while let Some(SentRequest { to, purpose, .. }) = coordinators.requests.expired(step.now.mono) {
        coordinators.events.push_back(Event::TimedOut(to));
        continue_after_response(metadata, replicas, coordinators, step, purpose, Bytes::new());
    }
}

/// The frame is empty if no response has come.
fn continue_after_response(
    metadata: &Metadata,
    replicas: &mut Replicas,
    coordinators: &mut Coordinators,
    step: &mut StepContext,
    purpose: RequestPurpose,
    frame: Bytes,
) {
    // A broker that is stopping appends nothing more.
    if !metadata.is_ready() {
        return;
    }

    let response =
        |key| decode_response(key, frames::version(key), &frame).ok().map(|(_, response)| response);
    match purpose {
        RequestPurpose::Verify(transactional_id) => verify_transaction::write_verified(
            metadata,
            replicas,
            coordinators,
            step,
            &transactional_id,
            response(ApiKey::AddPartitionsToTxn),
        ),
        RequestPurpose::Markers(sent) => transactions::markers_answered(
            metadata,
            replicas,
            coordinators,
            step,
            &sent,
            response(ApiKey::WriteTxnMarkers),
        ),
        RequestPurpose::ShareState(asker) => {
            share_state_answered(metadata, replicas, coordinators, step, asker, &frame)
        }
        RequestPurpose::DeadLetters(number) => dead_letter_writes::dead_letters_answered(
            metadata,
            replicas,
            coordinators,
            step,
            number,
            response(ApiKey::Produce),
        ),
        RequestPurpose::ShareLag(number) => admin_offsets::ends_listed(
            metadata,
            replicas,
            coordinators,
            step,
            number,
            response(ApiKey::ListOffsets),
        ),
    }
}
