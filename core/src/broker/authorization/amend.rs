//! Amending a response: what its client may not see is removed, and what it was denied is added.

use crate::broker::authorization::amendments::Amendment;
use crate::broker::authorization::{check, request_parts, visibility};
use crate::broker::metadata::state::Metadata;
use crate::broker::step_context::StepContext;
use crate::caller::Client;
use crate::security::acl::{Operation, ResourceType};
use crate::wire::messages::fetch::FetchResponse;
use crate::wire::{ErrorCode, Response};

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
