//! Routing of requests: each is authorized, and passed to the handler of its API.
//!
//! Requests that arrive during startup wait; those that arrive during shutdown are refused.

use crate::broker::authorization::gate;
use crate::broker::controller::mutation_quota;
use crate::broker::interface::Request;
use crate::broker::lifecycle::phase::Phase;
use crate::broker::lifecycle::self_fencing;
use crate::broker::metadata::cordon_checks;
use crate::broker::parts::Parts;
use crate::broker::peers::forwarding;
use crate::broker::request_context::RequestContext;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::held_request::HeldRequest;
use crate::broker::waiting::leader_doubts;
use crate::broker::{api, repeated_names};
use crate::wire::Request as Api;

/// The reason to close a connection whose request must not get here.
const NOT_FOR_THE_MACHINE: &str = "this request is answered by the connection, not by the machine";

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
        Request::Api(api) => api,
    };

    let Parts { metadata, metadata_log, controller, lifecycle, forwards, .. } = parts;

    // The broker that has the client writes the audit log, whichever broker decides.
    if !to.is_forwarded() {
        context.step.audit().ask(to, &from, &api);
    }
    cordon_checks::refuse_wrong_cordons(metadata, context.step, to, &mut api);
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
    if self_fencing::turns_away(
        &parts.metadata,
        &parts.controller,
        &parts.lifecycle,
        &parts.logs,
        step,
        held.to,
        &held.request,
    ) {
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

/// Calls the handler of a request.
#[expect(clippy::too_many_lines, reason = "one arm for each API")]
fn dispatch(context: RequestContext, parts: &mut Parts, api: Api) {
    match api {
        // Records
        Api::Fetch(request) => api::fetch::handle(
            context,
            &parts.metadata,
            &mut parts.logs,
            &mut parts.waiting,
            request,
        ),
        Api::ListOffsets(request) => api::list_offsets::handle(
            context,
            &parts.metadata,
            &parts.logs,
            &mut parts.waiting,
            request,
        ),
        Api::OffsetForLeaderEpoch(request) => {
            api::offset_for_leader_epoch::handle(context, &parts.metadata, &parts.logs, request)
        }
        Api::DeleteRecords(request) => api::delete_records::handle(
            context,
            &parts.metadata,
            &mut parts.logs,
            &mut parts.waiting,
            request,
        ),
        Api::DescribeProducers(request) => {
            api::describe_producers::handle(context, &parts.metadata, &parts.logs, request)
        }

        // Topics
        Api::Metadata(request) => api::metadata::handle(context, parts, request),
        Api::DescribeTopicPartitions(request) => {
            api::describe_topic_partitions::handle(context, &parts.metadata, &parts.logs, request)
        }
        Api::CreateTopics(request) => api::create_topics::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DeleteTopics(request) => api::delete_topics::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::CreatePartitions(request) => api::create_partitions::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::ElectLeaders(request) => api::elect_leaders::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::AlterPartitionReassignments(request) => api::alter_partition_reassignments::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::ListPartitionReassignments(request) => {
            api::list_partition_reassignments::handle(context, &parts.metadata, &request)
        }

        // The cluster
        Api::DescribeCluster(request) => api::describe_cluster::handle(
            context,
            &parts.metadata,
            &parts.metadata_log,
            &parts.lifecycle,
            request,
        ),
        Api::DescribeQuorum(request) => api::describe_quorum::handle(
            context,
            &parts.metadata,
            &parts.metadata_log,
            &parts.lifecycle,
            &parts.logs,
            &request,
        ),
        Api::AddRaftVoter(request) => api::add_raft_voter::handle(
            context,
            &mut parts.metadata,
            &parts.metadata_log,
            &parts.controller,
            &mut parts.logs,
            &request,
        ),
        Api::RemoveRaftVoter(request) => api::remove_raft_voter::handle(
            context,
            &mut parts.metadata,
            &parts.metadata_log,
            &parts.controller,
            &mut parts.logs,
            &request,
        ),
        Api::UnregisterBroker(request) => api::unregister_broker::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            &request,
        ),
        Api::UpdateFeatures(request) => api::update_features::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DescribeLogDirs(request) => {
            api::describe_log_dirs::handle(context, &parts.metadata, &parts.logs, request)
        }
        Api::AlterReplicaLogDirs(request) => {
            api::alter_replica_log_dirs::handle(context, &parts.metadata, &parts.logs, request)
        }

        // Configs and client metrics
        Api::DescribeConfigs(request) => api::describe_configs::handle(context, parts, request),
        Api::AlterConfigs(request) => api::alter_configs::handle(
            context,
            &mut parts.metadata,
            &mut parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::IncrementalAlterConfigs(request) => api::incremental_alter_configs::handle(
            context,
            &mut parts.metadata,
            &mut parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::ListConfigResources(request) => {
            api::list_config_resources::handle(context, &parts.metadata, &request)
        }
        Api::GetTelemetrySubscriptions(request) => {
            api::get_telemetry_subscriptions::handle(context, &parts.metadata, &request)
        }
        Api::PushTelemetry(request) => {
            api::push_telemetry::handle(context, &parts.metadata, &request)
        }

        // Security
        Api::DescribeAcls(request) => api::describe_acls::handle(context, &parts.metadata, request),
        Api::CreateAcls(request) => api::create_acls::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DeleteAcls(request) => api::delete_acls::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DescribeClientQuotas(request) => {
            api::describe_client_quotas::handle(context, &parts.metadata, request)
        }
        Api::AlterClientQuotas(request) => api::alter_client_quotas::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DescribeUserScramCredentials(request) => {
            api::describe_user_scram_credentials::handle(context, &parts.metadata, request)
        }
        Api::AlterUserScramCredentials(request) => api::alter_user_scram_credentials::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::CreateDelegationToken(request) => api::create_delegation_token::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::RenewDelegationToken(request) => api::renew_delegation_token::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::ExpireDelegationToken(request) => api::expire_delegation_token::handle(
            context,
            &mut parts.metadata,
            &parts.controller,
            &mut parts.logs,
            request,
        ),
        Api::DescribeDelegationToken(request) => {
            api::describe_delegation_token::handle(context, &parts.metadata, request)
        }
        Api::SaslHandshake(_) | Api::SaslAuthenticate(_) => {
            api::sasl::handle(context, &parts.metadata, &api)
        }

        // Groups
        Api::FindCoordinator(request) => api::find_coordinator::handle(context, parts, request),
        Api::JoinGroup(_)
        | Api::SyncGroup(_)
        | Api::Heartbeat(_)
        | Api::LeaveGroup(_)
        | Api::ConsumerGroupHeartbeat(_)
        | Api::ConsumerGroupDescribe(_)
        | Api::ShareGroupHeartbeat(_)
        | Api::ShareGroupDescribe(_)
        | Api::StreamsGroupHeartbeat(_)
        | Api::StreamsGroupDescribe(_)
        | Api::DescribeGroups(_)
        | Api::ListGroups(_)
        | Api::OffsetCommit(_)
        | Api::OffsetFetch(_)
        | Api::OffsetDelete(_) => api::groups::handle(context, parts, api),
        Api::ShareFetch(request) => api::share_fetch::handle(context, parts, request),
        Api::ShareAcknowledge(request) => api::share_acknowledge::handle(context, parts, request),
        Api::DescribeShareGroupOffsets(_)
        | Api::AlterShareGroupOffsets(_)
        | Api::DeleteShareGroupOffsets(_)
        | Api::DeleteGroups(_) => api::share_group_offsets::handle(context, parts, api),

        // Transactions
        Api::InitProducerId(request) => api::init_producer_id::handle(context, parts, request),
        Api::AddPartitionsToTxn(_)
        | Api::AddOffsetsToTxn(_)
        | Api::EndTxn(_)
        | Api::DescribeTransactions(_)
        | Api::ListTransactions(_) => api::transactions::handle(context, parts, api),
        Api::TxnOffsetCommit(request) => api::txn_offset_commit::handle(context, parts, request),
        Api::WriteTxnMarkers(request) => api::write_txn_markers::handle(context, parts, request),

        Api::ApiVersions(_) | Api::Produce(_) => {
            context.step.close(context.to, NOT_FOR_THE_MACHINE)
        }
    }
}
