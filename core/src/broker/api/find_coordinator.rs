//! FindCoordinator: the coordinator of a group or a transactional id is the leader of the partition
//! that stores it.

use quipu_base::caller::Client;
use quipu_controller::ActiveController;
use quipu_coordinators::Coordinators;
use quipu_membership::Membership;
use quipu_metadata::Metadata;
use quipu_metadata::cache::state_topic::StateTopic;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::creation_limits::Additions;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};
use quipu_replicas::{IN_DOUBT, Replicas};
use quipu_step::request_context::RequestContext;

use crate::broker::router::node_view;

/// The key types of groups and of transactional ids.
const GROUP_KEY: i8 = 0;

const TRANSACTION_KEY: i8 = 1;

/// Handles FindCoordinator. The first request creates the topic of the coordinators.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &mut Metadata,
    replicas: &Replicas,
    controller: &mut ActiveController,
    coordinators: &Coordinators,
    membership: &Membership,
    request: FindCoordinatorRequest,
) {
    let mut additions = Additions::default();
    let topic = match request.key_type {
        GROUP_KEY => Ok(StateTopic::GroupOffsets),
        TRANSACTION_KEY => Ok(StateTopic::Transactions),
        other => Err((
            ErrorCode::INVALID_REQUEST,
            format!("coordinators of key type {other} are not supported"),
        )),
    };

    let topic = topic.and_then(|topic| {
        let node = node_view(membership, replicas);
        controller.need_state_topic(metadata, node, context.step, topic, &mut additions)?;
        Ok(topic)
    });

    // A client that is sent to a coordinator in doubt would come back here for ever.
    let is_in_doubt = |key: &String| {
        let log = coordinators.shard_log_of(metadata, *topic.as_ref().ok()?, key)?;
        Some(replicas.is_in_doubt(replicas.get(log)?))
    };
    if replicas.has_lost_contact()
        && request.coordinator_keys.iter().filter_map(is_in_doubt).any(|it| it)
    {
        return context.step.close(context.to, IN_DOUBT);
    }

    let found = request
        .coordinator_keys
        .into_iter()
        .map(|key| coordinator(metadata, coordinators, key, context.client, &topic))
        .collect();

    let response = FindCoordinatorResponse { coordinators: found, ..Default::default() };

    controller.decide_and_answer(context, metadata, additions.into_records(), response.into());
}

fn coordinator(
    metadata: &Metadata,
    coordinators: &Coordinators,
    key: String,
    from: &Client,
    topic: &Result<StateTopic, ApiError>,
) -> Coordinator {
    let found = topic.clone().and_then(|topic| {
        let reached = if metadata.is_alone() {
            metadata.reached_by(from).pop()
        } else {
            let leader = coordinators.coordinator_of(metadata, topic, &key);
            metadata.reached_by(from).into_iter().find(|(id, ..)| Some(*id) == leader)
        };

        let name = topic.name();
        reached.ok_or_else(|| {
            let why = format!("the partition of {name} that stores it has no leader yet");
            (ErrorCode::COORDINATOR_NOT_AVAILABLE, why)
        })
    });

    match found {
        Ok((id, host, port, _)) => Coordinator {
            key,
            node_id: id.0,
            host,
            port: i32::from(port),
            error_message: None,
            ..Default::default()
        },
        Err((error_code, why)) => Coordinator {
            key,
            node_id: -1,
            port: -1,
            error_code,
            error_message: Some(why),
            ..Default::default()
        },
    }
}
