//! The authorization of every request of a client, before its handler.

use std::sync::Arc;

use quipu_base::security::authorizer::is_restricted;
use quipu_metadata::Metadata;
use quipu_protocol::wire::ApiKey;

use crate::authorization::check::{Check, Stop};
use crate::authorization::required_acls;
use crate::interface::{HeldRequest, Request};
use crate::pending_replies::Amendment;
use crate::reply::reply;
use crate::step_context::StepContext;

const STALE: &str = "this broker has not reached the controller for quipu.acl.max.staleness.ms, \
                     so its ACLs may be out of date; check that a majority of the voters runs";

/// Takes out of a request what its client may not do. Returns false if the request is done
/// with.
#[inline]
pub fn authorize(metadata: &Metadata, step: &mut StepContext, held: &mut HeldRequest) -> bool {
    let HeldRequest { to, from, version_flags, request } = held;
    if !is_restricted(from, &metadata.config().security) {
        return true;
    }

    // The answer to a forwarded request waits for a commit, which a stale controller does not
    // get.
    if metadata.has_stale_acls(step.now.mono) && !to.is_forwarded() {
        step.close(*to, STALE);
        return false;
    }

    let mut check = Check::new(metadata, from, *version_flags);
    let key = request.key();
    let checked = required_acls::needs(key).ok_or(Stop::Unlisted).and_then(|needs| {
        needs.iter().try_for_each(|need| match request {
            Request::Produce(produce) => check.produce(*need, produce),
            Request::Telemetry(_) => Err(Stop::Unlisted),
            Request::Api(api) => check.api(*need, api),
        })
    });

    *version_flags = check.version_flags;
    check.denials.iter().for_each(|what| step.audit().denied(&format!("{what}: {key}"), from));
    let viewer = (check.is_reduced || key == ApiKey::Fetch).then(|| Arc::clone(from));

    if viewer.is_some() || !check.refused.is_empty() {
        step.replies()
            .amendments
            .insert(*to, Amendment { viewer, refused: check.refused, throttle_ms: 0 });
    }

    match checked {
        Ok(()) | Err(Stop::Waived) => return true,
        Err(Stop::Answered(response)) => reply(metadata, step, *to, *response),
        Err(Stop::Unlisted) => step.close(*to, format!("only super users may send {key}")),
    }

    false
}
