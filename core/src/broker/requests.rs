//! Routing of requests: each is authorized, and passed to the handler of its API.
//!
//! Requests that arrive during startup wait; those that arrive during shutdown are refused.

use crate::broker::authorization::gate;
use crate::broker::controller::mutation_quota;
use crate::broker::dispatch::dispatch;
use crate::broker::interface::Request;
use crate::broker::lifecycle::phase::Phase;
use crate::broker::lifecycle::{cut_off, self_fencing};
use crate::broker::metadata::cordon_checks;
use crate::broker::parts::Parts;
use crate::broker::peers::forwarding;
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::held_request::HeldRequest;
use crate::broker::waiting::leader_doubts;
use crate::broker::{api, loggers, repeated_names};
use crate::wire::Request as Api;

/// Handles a client's request, or delays it for a moment if it asks for a leader that may be
/// gone.
#[inline]
pub(crate) fn receive(parts: &mut Parts, step: &mut StepContext, held: HeldRequest) {
    if leader_doubts::should_delay(
        &parts.waiting,
        step,
        &held.request,
        parts.metadata.bounds().metadata_requests,
    ) {
        leader_doubts::delay_metadata(&mut parts.waiting, step, held);
    } else {
        serve(parts, step, held);
    }
}

/// Authorizes a request, and passes what is allowed to its handler or to the active controller.
pub(crate) fn route(parts: &mut Parts, step: &mut StepContext, mut held: HeldRequest) {
    if let Request::Api(api) = &mut held.request {
        repeated_names::remove_repeated(api);
    }
    if !gate::authorize(&parts.metadata, step, &mut held) {
        return;
    }

    let HeldRequest { to, from, version_flags, request } = held;

    // A standalone broker has no other leader to name.
    let may_get_hints = matches!(request, Request::Produce(_) | Request::Api(Api::Fetch(_)));
    if may_get_hints && !parts.metadata.is_alone() {
        step.replies().leader_hints.asked(to.connection(), &from);
    }

    let mut context = RequestContext { step, to, client: &from, version_flags };
    let mut api = match request {
        Request::Produce(produce) => return api::produce::handle(context, parts, produce),
        Request::Telemetry(pushed) => {
            return api::push_telemetry::handle(
                context,
                &parts.metadata,
                &mut parts.client_metrics,
                pushed,
            );
        }
        Request::Api(api) => api,
    };

    let Parts { metadata, metadata_log, controller, lifecycle, forwards, .. } = parts;

    // The broker that has the client writes the audit log, whichever broker decides.
    if !to.is_forwarded() {
        context.step.audit().ask(to, &from, &api);
    }
    cordon_checks::refuse_wrong_cordons(metadata, context.step, to, &mut api);
    if let Api::IncrementalAlterConfigs(request) = &mut api
        && let Some(of_loggers) = loggers::alter_loggers(metadata, context.step, request)
    {
        if request.resources.is_empty() {
            return context.reply(metadata, of_loggers.into());
        }
        context.step.replies().amendments.entry(to).or_default().add_refused(of_loggers.into());
    }

    if forwarding::is_for_controller(metadata, metadata_log, controller, &api) {
        return forwarding::forward(context, metadata, metadata_log, lifecycle, forwards, &api);
    }

    mutation_quota::limit_mutations(metadata, controller, &mut context, &mut api);
    forwarding::remember_undecided(metadata, controller, context.step, to, &from, &api);
    dispatch(context, parts, api);
}

/// Answers the requests that have waited long enough, or all of them once no broker is in
/// doubt: a broker that is gone is fenced by then, and others lead.
#[inline]
pub(crate) fn answer_delayed_metadata(parts: &mut Parts, step: &mut StepContext) {
    if parts.waiting.metadata.waiting.is_empty() {
        return;
    }

    let known = !leader_doubts::names_lost_leader(&parts.waiting, step);
    let now = step.now.mono;
    while let Some((_, held)) =
        parts.waiting.metadata.waiting.pop_front_if(|(until, _)| known || *until <= now)
    {
        serve(parts, step, held);
    }
}

/// Answers a client request now, unless the broker is still starting, or is stopping or dead.
#[inline]
fn serve(parts: &mut Parts, step: &mut StepContext, held: HeldRequest) {
    let Parts { lifecycle, logs, .. } = parts;
    if self_fencing::turns_away(lifecycle, logs, step, held.to, &held.request)
        || cut_off::sends_away(lifecycle, logs, step, held.to, &held.request)
    {
        return;
    }

    match &parts.logs.phase {
        Phase::Ready => route(parts, step, held),
        Phase::Found { .. } | Phase::Replaying { .. } | Phase::Starting { .. } => {
            let unanswered = api::describe_quorum::explain_lost_votes(
                &parts.metadata,
                &parts.metadata_log,
                step,
                held,
            );
            parts.waiting.held.extend(unanswered);
        }
        Phase::Stopping => step.close(held.to, "the broker is stopping"),
        Phase::Dead(why) => step.close(held.to, format!("the broker cannot serve: {why}")),
    }
}
