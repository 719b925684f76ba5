//! The heartbeats of a simulated streams application. It has a subtopology for each source topic,
//! with that topic's name. The first has state.

use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::messages::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, TopicPartitions,
};
use quipu_protocol::wire::messages::streams_group_heartbeat::{
    Endpoint, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, Subtopology, TaskIds,
    TopicInfo, Topology,
};

/// The id that stands for the standby tasks of the first subtopology.
pub(crate) const STANDBY: TopicId = TopicId([u8::MAX; 16]);

/// Returns the id that stands for the active tasks of a subtopology.
pub(crate) fn active(at: usize) -> TopicId {
    TopicId([at as u8; 16])
}

/// Returns the heartbeat of a thread of a process that says the same as a consumer's.
pub(crate) fn request(
    r: ConsumerGroupHeartbeatRequest,
    process: String,
) -> StreamsGroupHeartbeatRequest {
    let (topics, mut tasks) =
        (r.subscribed_topic_names.unwrap_or_default(), [Vec::new(), Vec::new()]);
    for TopicPartitions { topic_id, partitions } in r.topic_partitions.into_iter().flatten() {
        let subtopology_id = topics.get(usize::from(topic_id.0[0])).unwrap_or(&topics[0]).clone();
        tasks[usize::from(topic_id == STANDBY)].push(TaskIds { subtopology_id, partitions });
    }
    let part = |name: String| Subtopology {
        subtopology_id: name.clone(),
        source_topics: vec![name],
        ..Default::default()
    };
    let (mut subtopologies, [active_tasks, standby_tasks]) =
        (topics.into_iter().map(part).collect::<Vec<_>>(), tasks.map(Some));
    subtopologies[0]
        .state_changelog_topics
        .push(TopicInfo { name: format!("{}-changelog", r.group_id), ..Default::default() });
    StreamsGroupHeartbeatRequest {
        group_id: r.group_id,
        member_id: r.member_id,
        member_epoch: r.member_epoch,
        instance_id: r.instance_id,
        rebalance_timeout_ms: r.rebalance_timeout_ms,
        topology: (r.member_epoch == 0).then_some(Topology { epoch: 0, subtopologies }),
        active_tasks,
        standby_tasks,
        warmup_tasks: Some(Vec::new()),
        user_endpoint: Some(Endpoint { host: process.clone(), port: 1 }),
        process_id: Some(process),
        ..Default::default()
    }
}

/// Returns the response for a consumer that says the same.
pub(super) fn response(
    r: StreamsGroupHeartbeatResponse,
    topics: &[(String, i32)],
) -> ConsumerGroupHeartbeatResponse {
    let id = |tasks: &TaskIds| {
        active(
            topics
                .iter()
                .position(|(name, _)| *name == tasks.subtopology_id)
                .expect("a subtopology"),
        )
    };
    let all = r
        .active_tasks
        .into_iter()
        .flatten()
        .map(|t| (id(&t), t))
        .chain(r.standby_tasks.into_iter().flatten().map(|t| (STANDBY, t)));
    let topic_partitions = all
        .map(|(topic_id, tasks)| TopicPartitions { topic_id, partitions: tasks.partitions })
        .collect();
    ConsumerGroupHeartbeatResponse {
        error_code: r.error_code,
        member_epoch: r.member_epoch,
        assignment: Some(Assignment { topic_partitions }),
        ..Default::default()
    }
}
