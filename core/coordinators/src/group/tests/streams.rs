//! Topologies of streams groups, and groups that change their kind.

use std::sync::Arc;

use quipu_protocol::wire::messages::delete_groups::DeleteGroupsRequest;
use quipu_protocol::wire::messages::share_group_heartbeat::ShareGroupHeartbeatRequest;
use quipu_protocol::wire::messages::streams_group_describe::{
    DescribedGroup, StreamsGroupDescribeRequest,
};
use quipu_protocol::wire::messages::streams_group_heartbeat::{
    CopartitionGroup, StreamsGroupHeartbeatRequest as Beat,
    StreamsGroupHeartbeatResponse as Answer, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
};
use quipu_protocol::wire::messages::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest, TopologyDescription, TopologyDescriptionNode,
    TopologyDescriptionSubtopology,
};
use quipu_protocol::wire::{ErrorCode, Request, Response};

use super::World;
use super::consumers::full;
use crate::group::GroupConfig;

const DELAYED: &str = "Assignment delayed due to the configured initial rebalance delay.";

/// Returns a join. Subtopology 1 repartitions `t`, and subtopology 0 joins that with `u`.
fn join(change: impl FnOnce(&mut [Subtopology])) -> Beat {
    let part = |id: &str, source: &str| Subtopology {
        subtopology_id: id.into(),
        source_topics: vec![source.into()],
        ..Default::default()
    };
    let mut parts = vec![part("0", "u"), part("1", "t")];
    let internal = |name: &str| vec![TopicInfo { name: name.into(), ..Default::default() }];
    (
        parts[0].repartition_source_topics,
        parts[0].state_changelog_topics,
        parts[1].repartition_sink_topics,
    ) = (internal("moved"), internal("store"), vec!["moved".into()]);
    parts[0].copartition_groups = vec![CopartitionGroup {
        source_topics: vec![0],
        repartition_source_topics: vec![0],
        ..Default::default()
    }];
    change(&mut parts);
    let [active_tasks, standby_tasks, warmup_tasks] = [(); 3].map(|()| Some(Vec::new()));
    let topology = Some(Topology { epoch: 0, subtopologies: parts });
    let process_id = Some("p".into());
    Beat {
        topology,
        process_id,
        active_tasks,
        standby_tasks,
        warmup_tasks,
        rebalance_timeout_ms: 1_000,
        ..beat(0)
    }
}

fn beat(member_epoch: i32) -> Beat {
    Beat { group_id: "g".into(), member_id: "a".into(), member_epoch, ..Default::default() }
}

/// Returns the error message, the statuses, or else the active tasks.
fn told(w: &mut World, request: impl Into<Request>) -> String {
    let number = w.ask(request);
    match w.answer(number).clone() {
        Response::StreamsGroupHeartbeat(r) => {
            let tasks: Vec<_> =
                r.active_tasks.into_iter().flatten().map(|t| t.partitions).collect();
            r.error_message
                .or(r.status.and_then(|mut all| all.pop()).map(|s| s.status_detail))
                .unwrap_or(format!("{tasks:?}"))
        }
        Response::ShareGroupHeartbeat(r) => r.error_message.unwrap_or_default(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn topology_that_cannot_run_says_why() {
    type Change = fn(&mut [Subtopology]);
    let cases: [(Change, &str); 8] = [
        (|_| {}, "store has 3 partitions, but needs 2"),
        (|p| p[0].copartition_groups.clear(), "store has 3 partitions, but needs 4"),
        (|p| p[0].repartition_source_topics[0].partitions = 5, "but moved has 5, u has 2"),
        (|p| p[1].source_topics.push("v".into()), "Source topics v are missing"),
        (|p| p[0].state_changelog_topics.clear(), "Internal topics are missing: moved"),
        (|p| p[0].copartition_groups[0].source_topics.push(-1), "refers to no source topic"),
        (|p| p[1].source_topics.push("u".into()), "of its own"),
        (|p| p[1].source_topic_regex.push(".*".into()), "group.protocol=classic"),
    ];
    for (change, expected) in cases {
        let mut w = World::quick();
        w.topics.0.insert("store".into(), 3);
        let why = told(&mut w, join(change));
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn topology_and_protocol_change_only_while_the_group_is_empty() {
    let mut w = World::quick();
    let other = || join(|p| p[0].state_changelog_topics.clear());
    w.topics.0.extend([("store".into(), 2), ("moved".into(), 2)]);
    assert_eq!(told(&mut w, join(|_| {})), DELAYED);
    w.fail_over();
    assert_eq!(
        (&*told(&mut w, beat(1)), w.commit("g", "a", 2)),
        ("[[0, 1], [0, 1, 2, 3]]", ErrorCode::NONE)
    );
    assert!(told(&mut w, other()).contains("another topology"));
    assert_eq!(
        w.consume(full("c", 0, &Default::default())).error_code,
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    assert!(told(&mut w, Beat { shutdown_application: true, ..beat(2) }).contains("shut down"));
    assert_eq!([beat(-1), other(), beat(-1)].map(|b| told(&mut w, b)), ["[]", DELAYED, "[]"]);
    assert_eq!(
        (w.consume(full("c", 0, &Default::default())).error_code, w.fetched("g")),
        (ErrorCode::NONE, 7)
    );
}

/// Joins with a topology of two tasks with state. Returns the numbers of the member's active and
/// standby tasks.
fn join_thread(w: &mut World, member: &str, instance: &str, process: &str) -> [usize; 2] {
    let subtopology = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["u".into()],
        state_changelog_topics: vec![TopicInfo { name: "store".into(), ..Default::default() }],
        ..Default::default()
    };
    let number = w.ask(Beat {
        member_id: member.into(),
        instance_id: Some(instance.into()),
        process_id: Some(process.into()),
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        ..join(|_| {})
    });

    let Response::StreamsGroupHeartbeat(answer) = w.answer(number).clone() else {
        panic!("a heartbeat")
    };
    assert_eq!(answer.error_code, ErrorCode::NONE);
    let count = |tasks: Vec<TaskIds>| tasks.iter().map(|ids| ids.partitions.len()).sum();
    [answer.active_tasks, answer.standby_tasks].map(|tasks| tasks.map_or(0, count))
}

/// Returns a group whose members `a` in process `p` and `b` in process `q` each have the standby of
/// the other's task.
fn two_processes() -> World {
    let configs =
        [("streams.num.standby.replicas", "1"), ("streams.initial.rebalance.delay.ms", "0")];
    let configs = configs.map(|(name, value)| (name.to_string(), value.to_string()));
    let mut config = GroupConfig::default();
    config.consumer.overrides = Arc::new([("g".to_string(), configs.into())].into());
    let mut w = World::new(config);
    w.topics.0.insert("store".into(), 2);

    // A join reports no tasks, so joining again releases those that move.
    for _ in 0..2 {
        join_thread(&mut w, "a", "first", "p");
        join_thread(&mut w, "b", "second", "q");
    }
    assert_eq!(join_thread(&mut w, "a", "first", "p"), [1, 1]);
    assert_eq!(join_thread(&mut w, "b", "second", "q"), [1, 1]);
    w
}

#[test]
fn static_member_keeps_its_tasks_unless_its_new_process_has_them() {
    for (process, tasks) in [("p", [1, 1]), ("new", [1, 1]), ("q", [0, 0])] {
        let mut w = two_processes();
        told(&mut w, Beat { instance_id: Some("first".into()), ..beat(-2) });

        assert_eq!(join_thread(&mut w, "c", "first", process), tasks, "in process {process}");
    }
}

#[test]
fn member_that_joins_again_in_another_process_waits_for_its_threads() {
    let mut w = two_processes();
    assert_eq!(join_thread(&mut w, "a", "first", "q"), [0, 0]);

    // The only process needs no standby, so `b` releases the task of `a`.
    assert_eq!(join_thread(&mut w, "b", "second", "q"), [1, 0]);
    assert_eq!(join_thread(&mut w, "a", "first", "q"), [1, 0]);
}

#[test]
fn share_group_stays_one_until_it_is_deleted() {
    let share = |member_epoch| ShareGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: "s".into(),
        member_epoch,
        rack_id: None,
        subscribed_topic_names: Some(vec!["t".into()]),
    };
    let mut w = World::quick();
    assert_eq!([0, -1].map(|epoch| told(&mut w, share(epoch))), ["", ""]);
    w.pass(8 * 86_400_000);
    w.fail_over();
    assert_eq!(
        told(&mut w, join(|_| {})),
        "This is a share group, not a streams group; take another group.id."
    );
    assert_eq!(w.commit("g", "", -1), ErrorCode::GROUP_ID_NOT_FOUND);
    w.ask(DeleteGroupsRequest { groups_names: vec!["g".into()] });
    w.fail_over();
    assert_eq!(w.commit("g", "", -1), ErrorCode::NONE);
    assert_eq!(
        told(&mut w, share(0)),
        "This is a classic group, not a share group; take another group.id."
    );
}

/// Returns a world whose group `g` has the member `a`, which runs the four tasks of `t`, and the
/// response to its join.
fn running(change: impl FnOnce(&mut GroupConfig), version: i16) -> (World, Answer) {
    let mut config = GroupConfig::default();
    configure(&mut config, "streams.initial.rebalance.delay.ms", "0");
    change(&mut config);

    let mut w = World::new(config);
    let mut request = join(|_| {});
    let reader = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec!["t".into()],
        ..Default::default()
    };
    request.topology = Some(Topology { epoch: 0, subtopologies: vec![reader] });

    let answer = heartbeat(&mut w, version, request);
    (w, answer)
}

fn configure(config: &mut GroupConfig, name: &str, value: &str) {
    let own = Arc::make_mut(&mut config.consumer.overrides).entry("g".into()).or_default();
    own.insert(name.into(), value.into());
}

fn heartbeat(w: &mut World, version: i16, request: Beat) -> Answer {
    let number = w.ask_in(version, request);
    let Response::StreamsGroupHeartbeat(answer) = w.answer(number).clone() else { panic!() };
    assert_eq!(answer.error_code, ErrorCode::NONE);
    answer
}

fn described(w: &mut World, include_topology_description: bool) -> DescribedGroup {
    let group_ids = vec!["g".into()];
    let number = w.ask(StreamsGroupDescribeRequest {
        group_ids,
        include_topology_description,
        ..Default::default()
    });
    let Response::StreamsGroupDescribe(answer) = w.answer(number) else { panic!() };
    answer.groups[0].clone()
}

#[test]
fn members_get_the_configs_of_their_group() {
    let configured = |config: &mut GroupConfig| {
        configure(config, "streams.acceptable.recovery.lag", "5000000000");
        configure(config, "streams.rack.aware.assignment.tags", "zone, row");
    };

    let (_, answer) = running(configured, 1);
    assert_eq!((answer.max_recovery_lag, answer.task_offset_interval_ms), (5_000_000_000, 60_000));
    let status = answer.status.unwrap().remove(0);
    assert!(status.status_code == 6 && status.status_detail.contains("zone, row"), "{status:?}");

    let (_, answer) = running(configured, 0);
    assert_eq!(answer.status, Some(Vec::new()), "version 0 does not know the status");
}

#[test]
fn offsets_of_existing_tasks_are_described() {
    let (mut w, joined) = running(|_| {}, 1);
    let task = |id: &str, partition| TaskOffset { subtopology_id: id.into(), partition, offset: 7 };
    let task_offsets = Some(vec![task("0", 1), task("0", 1), task("0", 99), task("missing", 0)]);

    heartbeat(&mut w, 1, Beat { task_offsets, ..beat(joined.member_epoch) });
    heartbeat(&mut w, 1, beat(joined.member_epoch));
    assert_eq!(described(&mut w, false).members[0].task_offsets, [task("0", 1)]);
}

#[test]
fn description_of_the_topology_is_asked_for_until_a_member_sends_it() {
    let (mut w, joined) = running(|_| {}, 1);
    assert!(!joined.topology_description_required, "as in Kafka without a plug-in");
    assert_eq!(described(&mut w, true).topology_description_status, 1);

    let keeping = |config: &mut GroupConfig| config.consumer.keeps_topology_descriptions = true;
    assert!(!running(keeping, 0).1.topology_description_required);
    let (mut w, joined) = running(keeping, 1);
    let is_asked =
        |w: &mut World| heartbeat(w, 1, beat(joined.member_epoch)).topology_description_required;
    assert!(joined.topology_description_required && !is_asked(&mut w));
    w.pass(30_000);
    assert!(is_asked(&mut w));

    let description = |nodes: usize| {
        let source = TopologyDescriptionNode { node_type: 1, ..Default::default() };
        let nodes = vec![source; nodes];
        let part = TopologyDescriptionSubtopology { subtopology_id: "0".into(), nodes };
        TopologyDescription { subtopologies: vec![part], global_stores: Vec::new() }
    };
    for (group, member, topology_epoch, nodes, expected) in [
        ("other", "a", 0, 1, ErrorCode::GROUP_ID_NOT_FOUND),
        ("g", "b", 0, 1, ErrorCode::UNKNOWN_MEMBER_ID),
        ("g", "a", 1, 1, ErrorCode::INVALID_REQUEST),
        ("g", "a", 0, 2, ErrorCode::NONE),
        ("g", "a", 0, 7_000, ErrorCode::STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED),
    ] {
        let number = w.ask(StreamsGroupTopologyDescriptionUpdateRequest {
            group_id: group.into(),
            member_id: member.into(),
            topology_epoch,
            topology_description: description(nodes),
        });
        let Response::StreamsGroupTopologyDescriptionUpdate(answer) = w.answer(number) else {
            panic!()
        };
        assert_eq!(answer.error_code, expected);
    }

    w.pass(30_000);
    assert!(!is_asked(&mut w));
    assert_eq!(described(&mut w, true).topology_description, Some(description(2)));
    assert_eq!(described(&mut w, false).topology_description, None);
}

#[test]
fn join_needs_no_process_id() {
    let request = Beat { process_id: None, ..join(|_| {}) };

    assert_eq!(told(&mut World::quick(), request), told(&mut World::quick(), join(|_| {})));
}
