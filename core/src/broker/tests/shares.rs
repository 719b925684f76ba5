//! Share groups whose partition and share coordinator are on different brokers.

use quipu_protocol::wire::messages::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest,
};
use quipu_protocol::wire::{ErrorCode, Response};

use super::transaction_failover::greet;
use super::trio::Trio;
use super::{Caller, ConnId, Input, Request, Rig, VersionFlags, batch, wire};

/// Returns a cluster in which broker 1 leads two records, and has a session that has fetched none
/// yet.
fn trio(tail_bytes: &'static str) -> Trio {
    let mut trio = Trio::with(&[
        ("quipu.hot.tail.bytes", tail_bytes),
        ("group.share.record.lock.duration.ms", "600000"),
    ]);
    greet(&mut trio, 0..3);
    trio.create_on("__share_group_state", &[3]);
    trio.create_on("t", &[1, 2]);
    assert_eq!(fetch(&mut trio, 0, 0, None), "NONE []");
    trio.rigs[0].produce("t", -1, batch(&["a", "b"]));
    trio.run(100);
    trio
}

/// Accepts a record and fetches one. Returns the result of the first, and the offset and delivery
/// count of the second.
fn fetch(trio: &mut Trio, at: usize, share_session_epoch: i32, accepts: Option<i64>) -> String {
    let accepted = accepts.map(|offset| AcknowledgementBatch {
        first_offset: offset,
        last_offset: offset,
        acknowledge_types: vec![1],
    });
    let partitions = vec![FetchPartition {
        partition_index: 0,
        acknowledgement_batches: accepted.into_iter().collect(),
    }];
    let topics = vec![FetchTopic { topic_id: trio.rigs[at].log("t", 0).topic, partitions }];
    let group_id = Some("g".into());
    let member_id = Some("m".into());
    let one = ShareFetchRequest {
        max_wait_ms: 500,
        max_records: 1,
        share_acquire_mode: 1,
        ..Default::default()
    };
    let to = trio.rigs[at].send(ShareFetchRequest {
        group_id,
        member_id,
        share_session_epoch,
        topics,
        ..one
    });
    trio.run(6_000);
    let Response::ShareFetch(r) = trio.rigs[at].answer(to) else { panic!("another answer") };
    let part = &r.responses[0].partitions[0];
    let acquired: Vec<_> =
        part.acquired_records.iter().map(|a| (a.first_offset, a.delivery_count)).collect();
    format!("{} {acquired:?}", part.acknowledge_error_code.name())
}

#[test]
fn deposed_leader_neither_delivers_nor_confirms() {
    let mut trio = trio("1000000");
    assert_eq!(fetch(&mut trio, 0, 1, None), "NONE [(0, 1)]");
    trio.cut_off.insert(0);
    trio.run(20_000);
    assert_eq!(
        [(0, None), (1, Some(0)), (2, Some(1))]
            .map(|(epoch, done)| fetch(&mut trio, 1, epoch, done)),
        ["NONE [(0, 2)]", "NONE [(1, 1)]", "NONE []"]
    );
    assert_eq!(fetch(&mut trio, 0, 2, Some(0)), "NOT_LEADER_OR_FOLLOWER []");
}

#[test]
fn fetches_without_a_share_coordinator_use_up_no_deliveries() {
    let mut trio = trio("1000000");
    trio.crash(2);
    (1..8).for_each(|epoch| assert_eq!(fetch(&mut trio, 0, epoch, None), "NONE []"));
    trio.restart(2);
    greet(&mut trio, 0..3);
    trio.run(10_000);
    assert_eq!(fetch(&mut trio, 0, 8, None), "NONE [(0, 1)]");
}

#[test]
fn failed_reads_are_repeated_with_pauses() {
    let mut trio = trio("0");
    trio.rigs[0].unreadable = Some((trio.rigs[0].log("t", 0), 0));
    assert_eq!(fetch(&mut trio, 0, 1, None), "NONE []");
    assert!(matches!(trio.rigs[0].unreadable.take(), Some((_, 2..10))));
    assert_eq!(fetch(&mut trio, 0, 2, None), "NONE [(0, 1)]");
}

fn open_session(member: &str) -> ShareFetchRequest {
    ShareFetchRequest {
        group_id: Some("g".into()),
        member_id: Some(member.into()),
        max_wait_ms: 500,
        ..Default::default()
    }
}

#[test]
fn end_of_a_session_ends_the_longest_wait_for_one() {
    let mut rig = Rig::new(&[("group.share.max.share.sessions", "1")]);
    rig.ask(open_session("first"));
    let waiting = ["second", "third"].map(|member| rig.send(open_session(member)));

    rig.ask(ShareFetchRequest { share_session_epoch: -1, ..open_session("first") });
    rig.pass_ms(0);
    assert_eq!(waiting.map(|to| rig.replies.contains_key(&to)), [true, false]);

    let Response::ShareFetch(again) = rig.ask(open_session("second")) else {
        panic!("another answer")
    };
    assert_eq!(again.error_code, ErrorCode::NONE);
}

#[test]
fn closed_connection_ends_one_wait_for_each_of_its_sessions() {
    let mut rig = Rig::new(&[("group.share.max.share.sessions", "2")]);
    let conn = ConnId(7);
    for (seq, member) in [(0, "first"), (1, "second")] {
        let request = wire::Request::from(open_session(member));
        rig.step(Input::Request {
            to: Caller { conn, seq },
            from: Default::default(),
            version_flags: VersionFlags::of(request.key(), 1),
            request: Request::Api(request),
        });
    }
    let waiting = ["third", "fourth", "fifth"].map(|member| rig.send(open_session(member)));

    rig.step(Input::Gone { conn });
    rig.pass_ms(0);
    assert_eq!(waiting.map(|to| rig.replies.contains_key(&to)), [true, true, false]);
}

#[test]
fn fetch_beyond_the_session_limit_is_refused_after_its_wait() {
    let mut rig = Rig::new(&[("group.share.max.share.sessions", "1")]);
    rig.ask(open_session("first"));

    let to = rig.send(ShareFetchRequest { max_records: 1, ..open_session("second") });
    rig.pass_ms(499);
    assert!(!rig.replies.contains_key(&to));

    rig.pass_ms(1);
    let Response::ShareFetch(refused) = rig.answer(to) else { panic!("another answer") };
    assert_eq!(refused.error_code, ErrorCode::SHARE_SESSION_LIMIT_REACHED);
}
