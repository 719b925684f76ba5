//! Requests that arrive from other brokers: their own ones, and those that they forward for
//! clients.

use std::sync::Arc;

use bytes::Bytes;

use crate::broker::controller::cordons;
use crate::broker::controller::state::ActiveController;
use crate::broker::interface::Request;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::parts::Parts;
use crate::broker::peers::pending_requests::ReceivedRequest;
use crate::broker::peers::seen_requests::RequestNumber;
use crate::broker::peers::{broker_requests, forwarding};
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::held_request::HeldRequest;
use crate::broker::{api, requests};
use crate::caller::Client;
use crate::ids::{BrokerId, LogId};
use crate::peer::message::{ForwardId, ForwardOutcome, Origin, PeerMessage, RequestId};
use crate::record::commit_link::CommitLink;
use crate::wire::Request as Api;
use crate::wire::frame::{RequestHeader, decode_request};
use crate::wire::version_flags::VersionFlags;
use crate::wire::{ApiKey, Unreadable};

/// Why the active controller cannot answer a forwarded request.
#[derive(Debug, thiserror::Error)]
enum BadForward {
    #[error("{} is not its to answer", .0.name())]
    NotForController(ApiKey),
    #[error("the request cannot be read: {0}")]
    Unreadable(Unreadable),
}

/// Handles a request of another broker, or of this one to itself. `links` are for commit markers.
pub(crate) fn serve_broker(
    parts: &mut Parts,
    step: &mut StepContext,
    from: BrokerId,
    id: RequestId,
    frame: Vec<u8>,
    links: &[(LogId, CommitLink)],
) {
    if !parts.logs.is_ready()
        || !broker_requests::is_new_request(
            &parts.metadata,
            &parts.lifecycle,
            &mut parts.broker_requests,
            from,
            &id,
        )
    {
        return;
    }
    let (header, api) = match decode_request(&Bytes::from(frame)) {
        Ok(read) => read,
        Err(why) => {
            return step.warn(
                Subject::broker(from)
                    .line(format!("a request of broker {from} cannot be read: {why}")),
            );
        }
    };
    let number = parts.broker_requests.next_number();
    let version_flags = VersionFlags::of(api.key(), header.version);
    let to = step.replies().serve_broker(number, ReceivedRequest { to: from, id });
    let context = RequestContext { step, to, client: &Arc::default(), version_flags };

    match api {
        Api::AddPartitionsToTxn(request) => {
            api::add_partitions_to_txn::handle(context, parts, request)
        }
        Api::WriteTxnMarkers(markers) => {
            api::write_txn_markers::handle(context, parts, markers, links)
        }
        Api::ListOffsets(request) => api::list_offsets::handle(
            context,
            &parts.metadata,
            &parts.logs,
            &mut parts.waiting,
            request,
        ),
        other => {
            let why = format!("broker {from} sent {}, which brokers do not send", other.key());
            step.close(to, why.as_str());
            step.warn(Subject::broker(from).line(why));
        }
    }
}

/// Handles a request that another broker forwards.
pub(crate) fn serve_forwarded(
    parts: &mut Parts,
    step: &mut StepContext,
    by: BrokerId,
    id: ForwardId,
    frame: Vec<u8>,
    origin: Origin,
) {
    let Parts { metadata, metadata_log, controller, forwards, logs, .. } = parts;

    let correlation = id.correlation;
    let refused = |outcome| PeerMessage::Forwarded { correlation, outcome };
    if !is_asked_in_time(metadata, metadata_log, controller, by, &id) {
        return step.send(by, refused(ForwardOutcome::NotController));
    }
    let number = RequestNumber { number: correlation, settled: id.settled };
    if !forwards.seen.is_new(by, (id.epoch, id.run), number) {
        // The request is a duplicate. Its answer was sent, or will be.
        return;
    }
    let (header, api) = match read_forwarded(frame) {
        Ok(read) => read,
        Err(why) => {
            return step.send(by, refused(ForwardOutcome::Unanswerable(why.to_string())));
        }
    };
    if cordons::static_cordon_reported(metadata, controller, logs, step, by, &api) {
        return;
    }
    forwards.next += 1;
    let to = step.replies().serve_forwarded(forwards.next, by, correlation);
    let key = api.key();

    let Origin { user, has_token, host, refuses_mutations, former_user } = origin;
    let client_id = header.client_id.unwrap_or_default();
    let from = Client { client_id, host, user, former_user, has_token, ..Client::default() };
    let version_flags = VersionFlags { refuses_mutations, ..VersionFlags::of(key, header.version) };

    requests::route(
        parts,
        step,
        HeldRequest { to, from: from.into(), version_flags, request: Request::Api(api) },
    );
}

/// Returns whether this broker is the active controller that the request was sent to, and the
/// sender's run is the registered one. A request to an earlier controller may have been decided
/// already, and its result altered since.
fn is_asked_in_time(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    controller: &ActiveController,
    by: BrokerId,
    id: &ForwardId,
) -> bool {
    let known = metadata.draft().brokers().get(&by);
    controller.is_active()
        && forwarding::quorum_epoch(metadata_log) == Some(id.epoch)
        && known.is_some_and(|known| known.incarnation == id.run.0)
}

/// Decodes a forwarded request, and checks that it is one for the active controller.
fn read_forwarded(frame: Vec<u8>) -> Result<(RequestHeader, Api), BadForward> {
    match decode_request(&Bytes::from(frame)) {
        Ok((header, api)) if forwarding::is_controllers(&api) => Ok((header, api)),
        Ok((_, api)) => Err(BadForward::NotForController(api.key())),
        Err(why) => Err(BadForward::Unreadable(why)),
    }
}
