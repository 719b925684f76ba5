//! FindCoordinator: the coordinator of a group or a transactional id is the leader of the partition
//! that stores it.

use crate::broker::controller::{decide, topic_creation};
use crate::broker::coordinators::coordinator_lookup;
use crate::broker::coordinators::state::Coordinators;
use crate::broker::coordinators::state_topic::StateTopic;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::leader_check::IN_DOUBT;
use crate::broker::parts::Parts;
use crate::broker::peers::forwarding;
use crate::broker::request_context::RequestContext;
use crate::caller::Client;
use crate::cluster::api_error::ApiError;
use crate::cluster::creation_limits::Additions;
use crate::wire::ErrorCode;
use crate::wire::messages::find_coordinator::{
    Coordinator, FindCoordinatorRequest, FindCoordinatorResponse,
};

/// The key types of groups and of transactional ids.
const GROUP_KEY: i8 = 0;

const TRANSACTION_KEY: i8 = 1;

/// Handles FindCoordinator. The first request creates the topic of the coordinators.
pub(crate) fn handle(context: RequestContext, parts: &mut Parts, request: FindCoordinatorRequest) {
    let Parts { metadata, metadata_log, controller, forwards, logs, .. } = parts;

    let mut additions = Additions::default();
    let topic = match request.key_type {
        GROUP_KEY => Ok(StateTopic::GroupOffsets),
        TRANSACTION_KEY => metadata.check_transactions().map(|()| StateTopic::Transactions),
        other => Err((
            ErrorCode::INVALID_REQUEST,
            format!("coordinators of key type {other} are not supported"),
        )),
    };

    let topic = topic.and_then(|topic| {
        topic_creation::need_state_topic(
            metadata,
            metadata_log,
            controller,
            forwards,
            context.step,
            topic,
            &mut additions,
        )
        .map(|()| topic)
    });

    // A client that is sent to a coordinator in doubt would come back here for ever.
    let is_in_doubt = |key: &String| {
        let log =
            coordinator_lookup::log_of(metadata, &parts.coordinators, *topic.as_ref().ok()?, key)?;
        Some(logs.is_in_doubt(logs.partitions.get(&log)?))
    };
    if logs.lost_contact.is_some()
        && request.coordinator_keys.iter().filter_map(is_in_doubt).any(|it| it)
    {
        return context.step.close(context.to, IN_DOUBT);
    }

    let coordinators = request
        .coordinator_keys
        .into_iter()
        .map(|key| coordinator(metadata, &parts.coordinators, key, context.client, &topic))
        .collect();

    let response = FindCoordinatorResponse { coordinators, ..Default::default() };
    forwarding::ask_for_topics(metadata, metadata_log, forwards, context.step);

    decide::decide_and_answer(
        context,
        metadata,
        controller,
        logs,
        additions.into_records(),
        response.into(),
    );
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
            let leader = coordinator_lookup::coordinator_of(metadata, coordinators, topic, &key);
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
