//! Leadership of a shard: the answers before, during and after loading, and the state that
//! survives.

use super::*;

#[test]
fn after_a_failover_groups_are_restored_and_sessions_start_anew() {
    let mut w = World::quick();
    let (id, generation) = w.stable("g");
    w.commit("g", &id, generation);
    w.pass(9_000);
    w.fail_over();
    assert_eq!((w.state("g").as_str(), w.fetched("g")), ("Stable", 7));
    w.pass(9_000);
    assert_eq!(
        w.beat("g", &id, generation),
        ErrorCode::NONE,
        "18 s without a heartbeat, but 9 s since loading"
    );
    let synced = w.ask(sync("g", &id, generation, &[]));
    assert_eq!(w.synced(synced).assignment, "all");
    w.pass(10_000);
    assert_eq!(w.state("g"), "Empty");
}

#[test]
fn a_generation_that_was_not_stored_is_lost_in_a_failover() {
    let mut w = World::quick();
    let (id, generation) = w.stable("g");
    let again = w.ask(join("g", &id));
    assert_eq!(w.joined(again).generation_id, generation + 1);
    w.fail_over();
    let late = w.ask(sync("g", &id, generation + 1, &[(&id, "stale")]));
    assert_eq!(w.synced(late).error_code, ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(w.commit("g", &id, generation + 1), ErrorCode::ILLEGAL_GENERATION);
}

#[test]
fn waiting_members_are_sent_to_the_new_coordinator() {
    let mut w = World::new(GroupConfig::default());
    let (_, joins) = w.enter("g");
    let (_, other) = w.enter("h");
    w.pass(3_000);
    let id = w.joined(other).member_id;
    let follower = w.ask(static_join("h", "", "i"));
    w.ask(join("h", &id));
    let follower = w.joined(follower).member_id;
    let syncs = w.ask(sync("h", &follower, 2, &[]));
    let (_, joins_again) = w.enter("k");
    for answer in w.groups.resign(0) {
        assert!(answer.after.is_empty(), "there is nothing to wait for any more");
        w.absorb(Decision { replies: vec![answer], ..Decision::default() });
    }
    assert_eq!(w.joined(joins).error_code, ErrorCode::NONE, "answered before the resignation");
    assert_eq!(w.joined(joins_again).error_code, ErrorCode::NOT_COORDINATOR);
    assert_eq!(w.synced(syncs).error_code, ErrorCode::NOT_COORDINATOR);
    assert_eq!((w.unanswered(), w.groups.next_deadline()), (vec![], None));
    assert_eq!(w.beat("h", &id, 2), ErrorCode::NOT_COORDINATOR);
}

#[test]
fn a_loading_shard_refuses_requests_except_heartbeats() {
    let mut w = World::quick();
    let (id, generation) = w.stable("g");
    w.groups.resign(0);
    w.groups.shards.lead(0);
    assert_eq!(w.beat("g", &id, generation), ErrorCode::NONE);
    assert_eq!(w.commit("g", &id, generation), ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    let synced = w.ask(sync("g", &id, generation, &[]));
    assert_eq!(w.synced(synced).error_code, ErrorCode::REBALANCE_IN_PROGRESS, "it must join again");
    let number = w.ask(join("g", ""));
    assert_eq!(w.joined(number).error_code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    for version in [1, 7, 9] {
        let asked =
            vec![of::OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![0] }];
        let request = if version < 8 {
            of::OffsetFetchRequest {
                group_id: "g".into(),
                topics: Some(asked),
                ..Default::default()
            }
        } else {
            let group = of::OffsetFetchRequestGroup {
                group_id: "g".into(),
                topics: None,
                ..Default::default()
            };
            of::OffsetFetchRequest { groups: vec![group], ..Default::default() }
        };
        let number = w.ask_in(version, request);
        let Response::OffsetFetch(told) = w.answer(number) else { panic!() };
        let error = match version {
            1 => told.topics[0].partitions[0].error_code,
            7 => told.error_code,
            _ => told.groups[0].error_code,
        };
        assert_eq!(error, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, "version {version}");
    }
    let listed = w.ask(quipu_protocol::wire::messages::list_groups::ListGroupsRequest::default());
    let Response::ListGroups(told) = w.answer(listed) else { panic!() };
    assert_eq!(told.error_code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
}

#[test]
fn early_tombstones_and_unknown_records_do_not_stop_loading() {
    let mut w = World::quick();
    w.commit("g", "", -1);
    let written = w.log[0].1.clone();
    w.groups.resign(0);
    w.groups.shards.lead(0);
    let mut replay = |key: Bytes, value: Option<Bytes>| {
        w.groups.shards.replay(0, &CoordinatorRecord { key, value }, None)
    };
    replay(written.key.clone(), None);
    replay(Bytes::from_static(b"\0\x02\0\x01g"), None);
    replay(Bytes::from_static(b"\0\x63\0\x01g"), Some(Bytes::from_static(b"\0\0\0\0\0\x07")));
    replay(Bytes::from_static(b"junk"), Some(Bytes::new()));
    replay(written.key, written.value);
    let decision = w.groups.loaded(w.now, 0, &w.topics);
    w.absorb(decision);
    assert_eq!((w.groups.shards.skipped(0), w.fetched("g")), (2, 7));
}

#[test]
fn a_loaded_group_above_the_size_limit_rebalances() {
    let mut w = World::quick();
    let (a, _) = w.stable("g");
    let (b, _) = w.enter("g");
    w.ask(join("g", &a));
    w.ask(sync("g", &a, 2, &[(&a, "a"), (&b, "b")]));
    w.groups.config.max_size = 1;
    w.fail_over();
    assert_eq!(w.beat("g", &a, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(w.commit("g", &b, 2), ErrorCode::NONE);
    let first = w.ask(join("g", &a));
    let second = w.ask(join("g", &b));
    assert_eq!(w.joined(second).error_code, ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!((w.joined(first).generation_id, w.joined(first).members.len()), (3, 1));
}

#[test]
fn an_answer_whose_records_are_not_appended_becomes_an_error() {
    let mut w = World::quick();
    let (id, generation) = w.stable("g");
    let requests: Vec<Request> = vec![
        join("g", "").into(),
        sync("g", &id, generation, &[]).into(),
        commit("g", &id, generation).into(),
        quipu_protocol::wire::messages::describe_groups::DescribeGroupsRequest {
            groups: vec!["g".into()],
            ..Default::default()
        }
        .into(),
        quipu_protocol::wire::messages::delete_groups::DeleteGroupsRequest {
            groups_names: vec!["g".into()],
        }
        .into(),
        quipu_protocol::wire::messages::list_groups::ListGroupsRequest::default().into(),
    ];
    for request in requests {
        let number = w.ask(request);
        let taken_back =
            super::super::taken_back(w.answer(number).clone(), ErrorCode::NOT_COORDINATOR).unwrap();
        assert!(format!("{taken_back:?}").contains("NOT_COORDINATOR"), "{taken_back:?}");
    }
}
