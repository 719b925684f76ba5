//! SyncGroup, Heartbeat and LeaveGroup.

use super::*;

/// Creates a group of two members that have joined. Returns the leader and the follower.
fn pair(w: &mut World) -> (String, String) {
    let (a, _) = w.enter("g");
    let (b, _) = w.enter("g");
    w.pass(6_000);
    assert_eq!(w.state("g"), "CompletingRebalance");
    (a, b)
}

#[test]
fn syncs_wait_for_the_assignment_of_the_leader() {
    let mut w = World::new(GroupConfig::default());
    let (a, b) = pair(&mut w);
    let follower = w.ask(sync("g", &b, 1, &[]));
    assert!(w.waits(follower));
    assert_eq!(w.log.len(), 0, "nothing is stored before the leader sends the assignment");
    let leader = w.ask(sync("g", &a, 1, &[(&a, "left"), (&b, "right")]));
    assert_eq!(
        (w.synced(leader).assignment, w.synced(follower).assignment),
        ("left".into(), "right".into())
    );
    assert_eq!(w.synced(follower).protocol_name.as_deref(), Some("range"));
    assert_eq!((w.log.len(), w.state("g").as_str()), (1, "Stable"));
    let again = w.ask(sync("g", &b, 1, &[]));
    assert_eq!(w.synced(again).assignment, "right");
}

#[test]
fn answers_wait_for_the_records_of_their_shard() {
    let mut w =
        World::with_shards(GroupConfig { initial_rebalance_delay_ms: 0, ..Default::default() }, 50);
    let shard = w.groups.shard_of("g");
    let from = Client {
        client_id: "c".into(),
        host: "/h".into(),
        advertised: ("h".into(), 9092),
        ..Client::default()
    };
    let to = Caller { conn: ConnId(1), seq: 0 };
    let version_flags = VersionFlags::of(ApiKey::OffsetCommit, 8);
    let decision =
        w.groups.handle(w.now, to, &from, version_flags, commit("g", "", -1).into(), &w.topics);
    assert_eq!(decision.records[0].0, shard);
    assert_eq!(decision.replies[0].after, [shard]);
}

#[test]
fn a_member_without_an_assignment_gets_an_empty_one() {
    let mut w = World::new(GroupConfig::default());
    let (a, b) = pair(&mut w);
    let follower = w.ask(sync("g", &b, 1, &[]));
    w.ask(sync("g", &a, 1, &[(&a, "all"), ("stranger", "x")]));
    let got = w.synced(follower);
    assert_eq!((got.error_code, got.assignment.len()), (ErrorCode::NONE, 0));
}

#[test]
fn a_sync_of_the_wrong_generation_member_or_protocol_is_refused() {
    let mut w = World::new(GroupConfig::default());
    let (a, _) = pair(&mut w);
    let mut refused = |request: SyncGroupRequest| {
        let number = w.ask(request);
        w.synced(number).error_code
    };
    assert_eq!(refused(sync("g", &a, 0, &[])), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(refused(sync("g", &a, 2, &[])), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(refused(sync("g", "x", 1, &[])), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(refused(sync("none", "x", 1, &[])), ErrorCode::UNKNOWN_MEMBER_ID);
    let other = SyncGroupRequest { protocol_name: Some("sticky".into()), ..sync("g", &a, 1, &[]) };
    assert_eq!(refused(other), ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    let other = SyncGroupRequest { protocol_type: Some("connect".into()), ..sync("g", &a, 1, &[]) };
    assert_eq!(refused(other), ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(
        refused(SyncGroupRequest { group_id: String::new(), ..Default::default() }),
        ErrorCode::INVALID_GROUP_ID
    );
}

#[test]
fn a_new_member_ends_waiting_syncs_with_a_rebalance() {
    let mut w = World::new(GroupConfig::default());
    let (a, b) = pair(&mut w);
    let follower = w.ask(sync("g", &b, 1, &[]));
    let (_, third) = w.enter("g");
    assert_eq!(w.synced(follower).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    let late = w.ask(sync("g", &a, 1, &[(&a, "all")]));
    assert_eq!(w.synced(late).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
    let join_a = w.ask(join("g", &a));
    let join_b = w.ask(join("g", &b));
    for number in [third, join_a, join_b] {
        assert_eq!(
            (w.joined(number).error_code, w.joined(number).generation_id),
            (ErrorCode::NONE, 2)
        );
    }
}

#[test]
fn an_assignment_too_large_to_be_stored_starts_a_rebalance() {
    let mut w = World::new(GroupConfig { max_message_bytes: 700, ..Default::default() });
    let (a, b) = pair(&mut w);
    let follower = w.ask(sync("g", &b, 1, &[]));
    let huge: &'static str = "x".repeat(600).leak();
    let leader = w.ask(sync("g", &a, 1, &[(&a, huge)]));
    for number in [leader, follower] {
        assert_eq!(w.synced(number).error_code, ErrorCode::UNKNOWN_SERVER_ERROR);
    }
    assert_eq!((w.log.len(), w.state("g").as_str()), (0, "PreparingRebalance"));
    assert!(
        w.warnings.concat().contains("max.message.bytes of __consumer_offsets allows 700"),
        "{:?}",
        w.warnings
    );
}

#[test]
fn heartbeats_report_the_state_of_the_group() {
    let mut w = World::new(GroupConfig::default());
    let (a, b) = pair(&mut w);
    assert_eq!(w.beat("g", &a, 1), ErrorCode::NONE, "CompletingRebalance");
    assert_eq!(w.beat("g", &a, 0), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(w.beat("g", "x", 1), ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(w.beat("none", &a, 1), ErrorCode::UNKNOWN_MEMBER_ID);
    w.ask(sync("g", &a, 1, &[]));
    assert_eq!(w.beat("g", &a, 1), ErrorCode::NONE, "Stable");
    assert_eq!(w.leave("g", &b, None), ErrorCode::NONE);
    assert_eq!(w.beat("g", &a, 1), ErrorCode::REBALANCE_IN_PROGRESS, "PreparingRebalance");
    assert_eq!(w.beat("g", &b, 1), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn a_group_is_stored_as_empty_when_its_last_member_leaves() {
    let mut w = World::quick();
    let (id, generation) = w.stable("g");
    assert_eq!(w.leave("g", &id, None), ErrorCode::NONE);
    assert_eq!(w.state("g"), "Empty");
    let stored =
        super::super::records::read_group(w.log.last().unwrap().1.value.as_ref().unwrap()).unwrap();
    assert_eq!((stored.generation, stored.members.len(), stored.leader), (generation + 1, 0, None));
    assert_eq!(stored.protocol_type.as_deref(), Some("consumer"));
    assert_eq!(w.leave("g", &id, None), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn each_member_in_a_leave_request_has_its_own_error() {
    let mut w = World::new(GroupConfig::default());
    let (a, b) = pair(&mut w);
    let who = |id: &str| MemberIdentity { member_id: id.into(), ..Default::default() };
    let members = vec![who(&a), who("stranger"), who(&b)];
    let number = w.ask(LeaveGroupRequest { group_id: "g".into(), members, ..Default::default() });
    let Response::LeaveGroup(left) = w.answer(number) else { panic!() };
    let errors: Vec<_> = left.members.iter().map(|m| m.error_code).collect();
    assert_eq!(errors, [ErrorCode::NONE, ErrorCode::UNKNOWN_MEMBER_ID, ErrorCode::NONE]);
    assert_eq!((left.error_code, w.state("g").as_str()), (ErrorCode::NONE, "Empty"));
}

#[test]
fn a_leave_before_v3_has_one_member_and_one_error() {
    let mut w = World::quick();
    let (id, _) = w.stable("g");
    for (member_id, expected) in [("x", ErrorCode::UNKNOWN_MEMBER_ID), (&id, ErrorCode::NONE)] {
        let request = LeaveGroupRequest {
            group_id: "g".into(),
            member_id: member_id.into(),
            ..Default::default()
        };
        let number = w.ask_in(1, request);
        let Response::LeaveGroup(left) = w.answer(number) else { panic!() };
        assert_eq!((left.error_code, left.members.len()), (expected, 0));
    }
}

#[test]
fn an_unused_member_id_can_leave() {
    let mut w = World::quick();
    let (a, _) = w.stable("g");
    let pending = w.ask(join("g", ""));
    let pending = w.joined(pending).member_id;
    let leader = w.ask(join("g", &a));
    assert!(w.waits(leader), "the new member is expected");
    assert_eq!(w.leave("g", &pending, None), ErrorCode::NONE);
    assert_eq!(w.joined(leader).generation_id, 2);
}

#[test]
fn a_member_that_leaves_while_it_waits_is_answered() {
    let mut w = World::new(GroupConfig::default());
    let (a, waiting) = w.enter("g");
    assert_eq!(w.leave("g", &a, None), ErrorCode::NONE);
    assert_eq!(w.joined(waiting).error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    w.pass(3_000);
    let (_, b) = pair(&mut w);
    let waiting = w.ask(sync("g", &b, w_generation(&w), &[]));
    assert!(w.waits(waiting));
    assert_eq!(w.leave("g", &b, None), ErrorCode::NONE);
    assert_eq!(w.synced(waiting).error_code, ErrorCode::UNKNOWN_MEMBER_ID);
}

fn w_generation(w: &World) -> i32 {
    w.groups.shards.state(0).groups["g"].classic.generation
}
