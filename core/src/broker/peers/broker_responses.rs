//! Responses to this broker's own requests, each passed to the part that has asked.

use bytes::Bytes;

use crate::broker::coordinators::{transactions, verify_transaction};
use crate::broker::parts::Parts;
use crate::broker::peers::frames;
use crate::broker::peers::pending_requests::{RequestPurpose, SentRequest, ShareRequester};
use crate::broker::shares;
use crate::broker::shares::{admin_offsets, dead_letter_writes};
use crate::broker::step_context::StepContext;
use crate::ids::BrokerId;
use crate::replica::messages::Incarnation;
use crate::share::coordinator::Verdict;
use crate::wire::ApiKey;
use crate::wire::frame::decode_response;

/// Handles the response of another broker, or of this one to itself.
pub(crate) fn broker_responded(
    parts: &mut Parts,
    step: &mut StepContext,
    run: Incarnation,
    number: u64,
    frame: Vec<u8>,
) {
    if run != parts.lifecycle.run() {
        return;
    }
    let Some(SentRequest { purpose, .. }) = parts.broker_requests.waiting.remove(&number) else {
        return;
    };
    continue_after_response(parts, step, purpose, frame.into());
}

/// Gives up the requests to a broker after the link to it broke. They may be lost, and are sent
/// again.
pub(crate) fn broker_requests_lost(parts: &mut Parts, step: &mut StepContext, broker: BrokerId) {
    let waiting = &mut parts.broker_requests.waiting;
    let lost: Vec<SentRequest> = waiting
        .extract_if(.., |_, waiting| waiting.to == broker)
        .map(|(_, waiting)| waiting)
        .collect();
    lost.into_iter()
        .for_each(|waiting| continue_after_response(parts, step, waiting.purpose, Bytes::new()));
}

/// Handles an answer. The frame is empty if none has come.
fn share_state_answered(
    parts: &mut Parts,
    step: &mut StepContext,
    asker: ShareRequester,
    frame: &[u8],
) {
    let verdict = postcard::from_bytes(frame).unwrap_or(Verdict::Unavailable);
    match asker {
        ShareRequester::Leader(log, group, number) => shares::partitions::share_stored(
            &parts.metadata,
            &parts.logs,
            &mut parts.shares,
            step,
            &(log, group),
            number,
            verdict,
        ),
        ShareRequester::Operator(number) => {
            admin_offsets::offsets_answered(parts, step, number, verdict)
        }
    }
}

/// Gives up the requests whose responses have not come in time.
pub(crate) fn wake_broker_requests(parts: &mut Parts, step: &mut StepContext) {
    while let Some(purpose) = parts.broker_requests.expired(step.now.mono) {
        continue_after_response(parts, step, purpose, Bytes::new());
    }
}

/// The frame is empty if no response has come.
fn continue_after_response(
    parts: &mut Parts,
    step: &mut StepContext,
    purpose: RequestPurpose,
    frame: Bytes,
) {
    // A broker that is stopping appends nothing more.
    if !parts.logs.is_ready() {
        return;
    }

    let response =
        |key| decode_response(key, frames::version(key), &frame).ok().map(|(_, response)| response);
    match purpose {
        RequestPurpose::Verify(transactional_id) => verify_transaction::write_verified(
            parts,
            step,
            &transactional_id,
            response(ApiKey::AddPartitionsToTxn),
        ),
        RequestPurpose::Markers(sent) => {
            transactions::markers_answered(parts, step, &sent, response(ApiKey::WriteTxnMarkers))
        }
        RequestPurpose::ShareState(asker) => share_state_answered(parts, step, asker, &frame),
        RequestPurpose::DeadLetters(number) => dead_letter_writes::dead_letters_answered(
            parts,
            step,
            number,
            response(ApiKey::Produce),
        ),
        RequestPurpose::ShareLag(number) => {
            admin_offsets::ends_listed(parts, step, number, response(ApiKey::ListOffsets))
        }
    }
}
