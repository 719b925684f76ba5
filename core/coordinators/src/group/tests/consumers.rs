//! The consumer protocol, step by step.

use quipu_base::caller::{Caller, Client};
use quipu_base::config::Settings;
use quipu_base::config::group_protocols::ConsumerConfig;
use quipu_protocol::ids::ConnId;
use quipu_protocol::wire::messages::consumer_group_describe::ConsumerGroupDescribeRequest;
use quipu_protocol::wire::messages::consumer_group_heartbeat::{
    ConsumerGroupHeartbeatRequest as Beat, ConsumerGroupHeartbeatResponse as Answer,
    TopicPartitions,
};
use quipu_protocol::wire::messages::delete_groups::DeleteGroupsRequest;
use quipu_protocol::wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic,
};
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};

use super::{World, topic_id};
use crate::group::GroupConfig;
use crate::group::consumer::records::{Partitions, by_topic};

/// Returns a heartbeat with all fields, of a member that reads `t`.
pub(super) fn full(id: &str, member_epoch: i32, owned: &Partitions) -> Beat {
    let owned = by_topic(owned)
        .into_iter()
        .map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions });
    Beat {
        group_id: "g".into(),
        member_id: id.into(),
        member_epoch,
        rebalance_timeout_ms: 20_000,
        subscribed_topic_names: Some(vec!["t".into()]),
        topic_partitions: Some(owned.collect()),
        ..Default::default()
    }
}

fn beat(id: &str, epoch: i32, owned: &[i32]) -> Beat {
    full(id, epoch, &owned.iter().map(|index| (topic_id("t"), *index)).collect())
}

impl World {
    pub(super) fn consume(&mut self, beat: Beat) -> Answer {
        let number = self.ask(beat);
        let Response::ConsumerGroupHeartbeat(answer) = self.answer(number) else { panic!() };
        answer.clone()
    }

    /// Returns the epoch and the partitions in the answer, or its error.
    fn told(&mut self, beat: Beat) -> String {
        let answer = self.consume(beat);
        let indexes: Vec<i32> = answer
            .assignment
            .into_iter()
            .flat_map(|a| a.topic_partitions)
            .flat_map(|t| t.partitions)
            .collect();
        if answer.error_code.is_err() {
            answer.error_code.name().into()
        } else {
            format!("{} {indexes:?}", answer.member_epoch)
        }
    }
}

/// Returns a group in which `a` was told to give two partitions to `b`.
fn revoking() -> World {
    let mut w = World::quick();
    assert_eq!(
        [beat("a", 0, &[]), beat("b", 0, &[]), beat("a", 2, &[0, 1, 2, 3])].map(|b| w.told(b)),
        ["2 [0, 1, 2, 3]", "3 []", "2 [2, 3]"]
    );
    w
}

#[test]
fn partition_moves_once_it_is_released_also_across_a_failover() {
    let mut w = revoking();
    w.fail_over();
    assert_eq!(
        [beat("a", 2, &[0, 2, 3]), beat("b", 3, &[])].map(|b| w.told(b)),
        ["2 [2, 3]", "4 []"]
    );
    assert_eq!(w.commit("g", "a", 2), ErrorCode::NONE);
    assert_eq!(
        [beat("a", 2, &[2, 3]), beat("b", 4, &[])].map(|b| w.told(b)),
        ["4 [2, 3]", "4 [0, 1]"]
    );
    assert_eq!(
        [("a", 2), ("b", 3), ("c", 4), ("", -1)].map(|(id, epoch)| w.commit("g", id, epoch).0),
        [113, 113, 25, 25]
    );
    assert_eq!(
        [beat("a", 2, &[2]), beat("a", 2, &[0]), beat("a", 5, &[])].map(|b| w.told(b)),
        ["4 [2, 3]", "FENCED_MEMBER_EPOCH", "FENCED_MEMBER_EPOCH"]
    );
    let records = w.log.len();
    w.fail_over();
    assert_eq!(
        (&*w.told(beat("b", 4, &[0, 1])), &*w.state("g"), w.log.len()),
        ("4 [0, 1]", "Stable", records)
    );
}

#[test]
fn member_that_does_not_release_is_removed_with_a_reason() {
    let mut w = revoking();
    w.pass(20_001);
    assert_eq!(
        [beat("a", 2, &[0]), beat("b", 3, &[])].map(|b| w.told(b)),
        ["UNKNOWN_MEMBER_ID", "4 [0, 1, 2, 3]"]
    );
    let (_, last) = w.groups.history("g").unwrap().pop().unwrap();
    assert_eq!(
        last,
        "rebalanced to 1 member in 20001 ms: member b of client 'c' at /h joined; member a left: \
         it kept partitions beyond its rebalance timeout"
    );
}

#[test]
fn static_member_comes_back_without_a_rebalance() {
    let mut w = World::quick();
    let own = |id, epoch| Beat { instance_id: Some("i".into()), ..beat(id, epoch, &[]) };
    let told =
        [own("a", 0), own("b", 0), own("a", -2), own("b", 0), own("a", 2)].map(|b| w.told(b));
    assert_eq!(
        told,
        [
            "2 [0, 1, 2, 3]",
            "UNRELEASED_INSTANCE_ID",
            "-2 []",
            "2 [0, 1, 2, 3]",
            "FENCED_INSTANCE_ID"
        ]
    );
}

#[test]
fn regex_finds_new_topics_among_many_and_keeps_them_after_a_failover() {
    let mut w = World::quick();
    let by = |pattern: &str, epoch| Beat {
        subscribed_topic_regex: Some(pattern.into()),
        subscribed_topic_names: None,
        ..beat("a", epoch, &[])
    };
    assert_eq!(
        [by("u)|(t", 0), by("u.?", 0)].map(|b| w.told(b)),
        ["INVALID_REGULAR_EXPRESSION", "2 [0, 1]"]
    );
    w.topics.0.extend((0..1_000).map(|n| (format!("a-menu-{n:04}"), 1)).chain([("u2".into(), 1)]));
    w.fail_over();
    assert_eq!([by("u.?", 2), by("u.?", 2)].map(|b| w.told(b)), ["2 [0, 1]", "3 [0, 1, 0]"]);
}

#[test]
fn offsets_stay_while_there_are_members_and_the_empty_group_goes() {
    let mut w = World::quick();
    w.told(Beat { topic_partitions: None, ..beat("a", 0, &[]) });
    w.topics.0.insert("t".into(), 5);
    assert_eq!(
        (&*w.told(beat("a", 2, &[0])), w.commit("g", "a", 2)),
        ("3 [0, 1, 2, 3, 4]", ErrorCode::NONE)
    );
    w.now.wall.0 += 30 * 86_400_000;
    for _ in 0..20 {
        w.pass(40_000);
        w.told(beat("a", 3, &[0]));
        w.ask(DeleteGroupsRequest { groups_names: vec!["g".into()] });
    }
    w.pass(86_400_000);
    assert_eq!((w.fetched("g"), &*w.state("g")), (7, "Empty"));
    w.pass(7 * 86_400_000);
    w.fail_over();
    assert!(w.groups.view().is_empty());
}

#[test]
fn old_member_epoch_in_a_transaction_is_stale_from_version_6_on() {
    let mut w = revoking();
    let topic = TxnOffsetCommitRequestTopic {
        name: "t".into(),
        topic_id: topic_id("t"),
        partitions: vec![Default::default()],
    };
    let request = TxnOffsetCommitRequest {
        group_id: "g".into(),
        member_id: "b".into(),
        generation_id: 1,
        topics: vec![topic],
        ..Default::default()
    };

    for (version, expected) in
        [(5, ErrorCode::ILLEGAL_GENERATION), (6, ErrorCode::STALE_MEMBER_EPOCH)]
    {
        let version_flags = VersionFlags::of(ApiKey::TxnOffsetCommit, version);
        let to = Caller { conn: ConnId(99), seq: 0 };
        let asked = request.clone().into();
        let decision =
            w.groups.handle(w.now, to, &Client::default(), version_flags, asked, &w.topics);

        let Response::TxnOffsetCommit(answer) = &decision.replies[0].response else { panic!() };
        assert_eq!(answer.topics[0].partitions[0].error_code, expected);
    }
}

#[test]
fn member_is_described_with_the_partitions_that_it_has_not_released() {
    let mut w = revoking();
    let request =
        ConsumerGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() };
    let number = w.ask(request);

    let Response::ConsumerGroupDescribe(answer) = w.answer(number) else { panic!() };
    let member = &answer.groups[0].members[0];
    assert_eq!(member.assignment.topic_partitions[0].partitions, [0, 1, 2, 3]);
    assert_eq!(member.target_assignment.topic_partitions[0].partitions, [2, 3]);
}

#[test]
fn heartbeat_needs_its_ids() {
    let mut w = World::quick();
    assert_eq!(w.told(Beat { group_id: String::new(), ..beat("a", 0, &[]) }), "INVALID_REQUEST");

    for (version, expected) in [(1, ErrorCode::INVALID_REQUEST), (0, ErrorCode::NONE)] {
        let number = w.ask_in(version, beat("", 0, &[]));
        let Response::ConsumerGroupHeartbeat(answer) = w.answer(number) else { panic!() };
        assert_eq!(answer.error_code, expected);
    }
}

#[test]
fn protocol_that_is_off_is_refused() {
    let mut settings = Settings::new();
    settings.set("group.coordinator.rebalance.protocols", "classic,streams").unwrap();
    let mut w =
        World::new(GroupConfig { consumer: ConsumerConfig::new(&settings), ..Default::default() });

    assert_eq!(w.told(beat("a", 0, &[])), "UNSUPPORTED_VERSION");
}

#[test]
fn member_commits_only_with_its_epoch() {
    let mut w = revoking();

    for (version, expected) in [(8, ErrorCode::UNSUPPORTED_VERSION), (9, ErrorCode::NONE)] {
        let number = w.ask_in(version, super::commit("g", "a", 2));
        let Response::OffsetCommit(answer) = w.answer(number) else { panic!() };
        assert_eq!(answer.topics[0].partitions[0].error_code, expected);
    }
}
