//! Requests from one broker to another: to the coordinators of transactions and of share state, and
//! to the leaders of partitions.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::peers::frames;
use crate::broker::peers::pending_requests::{
    BrokerRequests, PATIENCE_MS, ReceivedRequest, RequestPurpose, SentRequest,
};
use crate::broker::step_context::StepContext;
use crate::ids::BrokerId;
use crate::peer::message::{PeerMessage, RequestId};
use crate::replica::messages::Incarnation;
use crate::wire::frame::{RequestHeader, encode_request};
use crate::wire::{Out, Request as Api};

/// Sends a request to a broker, which may be this one. Fails if too many requests wait.
pub(crate) fn ask_broker(
    metadata: &Metadata,
    lifecycle: &Lifecycle,
    broker_requests: &mut BrokerRequests,
    step: &mut StepContext,
    to: BrokerId,
    api: &Api,
    purpose: RequestPurpose,
) -> Result<(), RequestPurpose> {
    let Some(frame) = encode(metadata, api) else { return Err(purpose) };

    let id = await_response(metadata, lifecycle, broker_requests, step, to, purpose)?;
    step.send(to, PeerMessage::Request { id, frame });
    Ok(())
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

/// Returns the id for a request that is about to be sent. Fails if too many requests wait.
pub(crate) fn await_response(
    metadata: &Metadata,
    lifecycle: &Lifecycle,
    broker_requests: &mut BrokerRequests,
    step: &StepContext,
    to: BrokerId,
    purpose: RequestPurpose,
) -> Result<RequestId, RequestPurpose> {
    let requests = broker_requests;
    if requests.waiting.len() >= metadata.bounds().broker_requests {
        return Err(purpose);
    }

    let number = requests.next_number();
    let deadline = step.now.mono.after_ms(PATIENCE_MS);
    requests.waiting.insert(number, SentRequest { to, deadline, purpose });
    let settled = requests.waiting.keys().next().copied().unwrap_or(number);
    Ok(RequestId { run: lifecycle.run(), number, settled })
}

/// Returns whether a request arrives for the first time, and was not left in the network by an
/// earlier run.
pub(crate) fn is_new_request(
    metadata: &Metadata,
    lifecycle: &Lifecycle,
    broker_requests: &mut BrokerRequests,
    from: BrokerId,
    id: &RequestId,
) -> bool {
    is_current_run(metadata, lifecycle, from, id.run) && broker_requests.is_new(from, id)
}

/// Sends the response to a request.
pub(crate) fn respond(
    step: &mut StepContext,
    ReceivedRequest { to, id }: &ReceivedRequest,
    frame: Vec<u8>,
) {
    step.send(*to, PeerMessage::Response { run: id.run, number: id.number, frame });
}

/// Returns whether a run of a broker is its newest one that this broker knows of.
fn is_current_run(
    metadata: &Metadata,
    lifecycle: &Lifecycle,
    of: BrokerId,
    run: Incarnation,
) -> bool {
    let registered = metadata.image().brokers().get(&of).map(|registered| registered.incarnation);
    if of == metadata.me() { run == lifecycle.run() } else { registered == Some(run.0) }
}
