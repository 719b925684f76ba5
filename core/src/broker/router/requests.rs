//! Routing of requests, from clients and from other brokers: each is authorized, and passed to the handler
//! of its API or to the active controller.

use std::sync::Arc;

use bytes::Bytes;
use quipu_base::caller::Client;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::Request as Api;
use quipu_protocol::wire::frame::decode_request;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_step::authorization::gate;
use quipu_step::interface::{HeldRequest, Request};
use quipu_step::log_line::Subject;
use quipu_step::peer::message::{ForwardId, Origin, RequestId};
use quipu_step::peer::request_details::RequestDetails;
use quipu_step::pending_replies::ReceivedRequest;
use quipu_step::request_context::RequestContext;
use quipu_step::step_context::StepContext;
use quipu_step::{cordon_checks, repeated_names};

use crate::broker::router::Router;
use crate::broker::{api, loggers, loss_acknowledgements};

impl Router {
    /// Serves a client's request, unless it must wait or is sent away.
    #[inline]
    pub(crate) fn receive_request(&mut self, step: &mut StepContext, held: HeldRequest) {
        if self.membership.admits_all(&self.metadata, &self.replicas) {
            return self.route(step, held);
        }

        if let Some(admitted) = self.membership.admit(&self.metadata, &self.replicas, step, held) {
            self.route(step, admitted);
        }
    }

    /// Authorizes a request, and passes what is allowed to its handler or to the active controller.
    pub(crate) fn route(&mut self, step: &mut StepContext, mut held: HeldRequest) {
        if let Request::Api(api) = &mut held.request {
            repeated_names::remove_repeated(api);
        }
        if !gate::authorize(&self.metadata, step, &mut held) {
            return;
        }
        let HeldRequest { to, from, version_flags, request } = held;
        let Router { metadata, replicas, coordinators, client_metrics, .. } = self;

        // A standalone broker has no other leader to name.
        let may_get_hints = matches!(request, Request::Produce(_) | Request::Api(Api::Fetch(_)));
        if may_get_hints && !metadata.is_alone() {
            step.replies()
                .hinted_clients
                .entry(to.connection())
                .or_insert_with(|| Arc::clone(&from));
        }

        let context = RequestContext { step, to, client: &from, version_flags };
        match request {
            Request::Produce(produce) => {
                api::produce::handle(context, metadata, replicas, coordinators, produce)
            }
            Request::Telemetry(pushed) => {
                api::push_telemetry::handle(context, metadata, client_metrics, pushed)
            }
            Request::Api(api) => self.route_api(context, api),
        }
    }

    #[inline]
    fn route_api(&mut self, mut context: RequestContext, mut api: Api) {
        let Router { metadata, controller, membership, log_levels, .. } = self;

        let to = context.to;

        // The broker that has the client writes the audit log, whichever broker decides.
        if !to.is_forwarded() {
            context.step.audit().ask(to, context.client, &api);
        }

        if let Api::IncrementalAlterConfigs(request) = &api
            && loss_acknowledgements::is_one(request)
        {
            return loss_acknowledgements::handle(context, metadata, &mut self.replicas, request);
        }

        cordon_checks::refuse_wrong_cordons(metadata, context.step, to, &mut api);
        if let Api::IncrementalAlterConfigs(request) = &mut api
            && let Some(of_loggers) =
                loggers::alter_loggers(metadata, log_levels, context.step, request)
        {
            if request.resources.is_empty() {
                return context.reply(metadata, of_loggers);
            }
            context.step.replies().amendments.entry(to).or_default().add_answered(of_loggers);
        }

        if membership.is_for_controller(metadata, &api) {
            return membership.forward(context, metadata, &api);
        }

        controller.limit_mutations(&mut context, metadata, &mut api);
        membership.remember_undecided(metadata, context.step, to, context.client, &api);
        self.dispatch(context, api);
    }

    /// Handles a request of another broker, or of this one to itself. `details` are for commit markers.
    pub(crate) fn serve_broker(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        id: RequestId,
        frame: Vec<u8>,
        details: &RequestDetails,
    ) {
        if !self.coordinators.accepts_request(&self.metadata, from, &id) {
            return;
        }

        let (header, api) = match decode_request(&Bytes::from(frame)) {
            Ok(read) => read,
            Err(why) => {
                let line = format!("a request of broker {from} cannot be read: {why}");
                return step.warn(Subject::broker(from).line(line));
            }
        };

        let version_flags = VersionFlags::of(api.key(), header.version);
        let to = self.coordinators.reply_to_broker(step, ReceivedRequest { to: from, id });
        let context = RequestContext { step, to, client: &Arc::default(), version_flags };

        if let Api::AddPartitionsToTxn(request) = &api {
            self.coordinators.note_log_ends(&self.metadata, request, &details.log_ends);
        }
        match api {
            Api::AddPartitionsToTxn(_) | Api::ListOffsets(_) => self.dispatch(context, api),
            Api::WriteTxnMarkers(markers) => self.coordinators.write_coordinator_markers(
                context,
                &self.metadata,
                &mut self.replicas,
                markers,
                details,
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
        &mut self,
        step: &mut StepContext,
        by: BrokerId,
        id: ForwardId,
        frame: Vec<u8>,
        origin: Origin,
    ) {
        let Router { metadata, controller, membership, .. } = self;

        let correlation = id.correlation;
        let Some((header, api)) = membership.accept_forwarded(metadata, step, by, id, frame) else {
            return;
        };

        // That is a broker's report about itself, and gets no answer. No broker forwards it for a client.
        if controller.record_static_cordon(metadata, step, by, &api) {
            return;
        }

        let to = membership.reply_to_forwarder(step, by, correlation);
        let Origin { user, has_token, host, refuses_mutations, former_user } = origin;
        let client_id = header.client_id.unwrap_or_default();
        let from = Client { client_id, host, user, former_user, has_token, ..Client::default() };
        let version_flags =
            VersionFlags { refuses_mutations, ..VersionFlags::of(api.key(), header.version) };

        self.route(
            step,
            HeldRequest { to, from: from.into(), version_flags, request: Request::Api(api) },
        );
    }
}
