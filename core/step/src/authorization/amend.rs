//! Amending a response: what its client may not see is removed, and what it was denied is added.

use quipu_base::caller::Client;
use quipu_base::security::acl::{Operation, ResourceType};
use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::fetch::FetchResponse;
use quipu_protocol::wire::{ErrorCode, Response};

use crate::authorization::{check, request_parts, visibility};
use crate::pending_replies::Amendment;
use crate::step_context::StepContext;

/// Reduces a response to what its client may see, and adds the results of the parts that were
/// refused.
pub(crate) fn amend(
    metadata: &Metadata,
    step: &mut StepContext,
    amendment: Amendment,
    response: &mut Response,
) {
    let Amendment { viewer, refused, throttle_ms } = amendment;

    match (viewer, &*response) {
        (Some(from), Response::Fetch(fetched)) => log_denied_reads(metadata, step, fetched, &from),
        (Some(from), _) => visibility::reduce(response, &metadata.access(&from)),
        (None, _) => {}
    }

    for more in refused {
        request_parts::merge(response, more);
    }
    response.throttle(throttle_ms);
}

/// Writes the topics that a fetch was denied to the audit log.
fn log_denied_reads(
    metadata: &Metadata,
    step: &mut StepContext,
    fetched: &FetchResponse,
    from: &Client,
) {
    for topic in &fetched.responses {
        let code = topic.partitions.first().map(|partition| partition.error_code);
        if code != Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) {
            continue;
        }

        let known = metadata.image().topic_by_id(topic.topic_id);
        let name = known.map_or(&topic.topic, |known| &known.name);
        let what = check::denial(Operation::Read, ResourceType::Topic, name) + ": Fetch";
        step.audit().denied(&what, from);
    }
}
