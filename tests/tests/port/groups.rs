//! Groups, offsets and fetches: clients that pretend to be brokers, and numbers at the limits of
//! their types.

use std::time::Duration;

use bytes::Bytes;
use quipu_base::config::{BrokerConfig, Settings};
use quipu_protocol::wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchTopic};
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use quipu_protocol::wire::{ErrorCode, Response};

use super::{TestBroker, framed, header};
use crate::client::{self, Client};
use crate::server::Server;

#[test]
fn attack_16_fetches_of_everything() {
    let mut broker = TestBroker::new();
    broker.honest.produce("t", b"one");
    let mut attacker = broker.attacker();
    for bytes in [i32::MAX, 0, -1, i32::MIN] {
        let mut greedy = client::fetch("t", 0, 0);
        (greedy.max_bytes, greedy.topics[0].partitions[0].partition_max_bytes) = (bytes, bytes);
        client::fetched(&attacker.call(greedy, 11));
    }
    let partition = |partition| FetchPartition {
        partition,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let many = FetchTopic {
        topic: "t".into(),
        partitions: (0..100_000).map(partition).collect(),
        ..Default::default()
    };
    let Response::Fetch(told) = attacker.call(fetch_of(many), 11) else { panic!("another answer") };
    let unknown = |p: &_| -> bool {
        let p: &quipu_protocol::wire::messages::fetch::PartitionData = p;
        p.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    };
    assert!(told.responses[0].partitions[1..].iter().all(unknown));
    let mut session = client::fetch("t", 0, 0);
    (session.session_id, session.session_epoch) = (1, 1);
    let Response::Fetch(told) = attacker.call(session, 11) else { panic!("another answer") };
    assert_eq!(
        told.error_code,
        ErrorCode::FETCH_SESSION_ID_NOT_FOUND,
        "there is nobody else's session to guess"
    );
    drop(attacker);
    broker.serves_on("greed");
}

fn fetch_of(topic: FetchTopic) -> quipu_protocol::wire::messages::fetch::FetchRequest {
    let mut fetch = client::fetch("t", 0, 0);
    fetch.topics = vec![topic];
    fetch
}

#[test]
fn attack_17_a_client_that_says_it_is_a_follower() {
    let mut broker = TestBroker::new();
    let mut attacker = broker.attacker();
    for replica in [0, 1, 2, i32::MAX] {
        let mut spoofed = client::fetch("t", 0, 0);
        spoofed.replica_id = replica;
        let Response::Fetch(told) = attacker.call(spoofed, 11) else { panic!("another answer") };
        assert_eq!(told.error_code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    }
    drop(attacker);
    broker.serves_on("a follower that is none");
}

#[test]
fn attack_18_what_only_brokers_say_to_one_another() {
    let mut broker = TestBroker::new();
    // The API keys of LeaderAndIsr, StopReplica, UpdateMetadata, ControlledShutdown,
    // WriteTxnMarkers, Vote, BeginQuorumEpoch, EndQuorumEpoch, AlterPartition, Envelope,
    // FetchSnapshot, BrokerRegistration, BrokerHeartbeat, AddRaftVoter.
    for key in [4, 5, 6, 7, 27, 52, 53, 54, 56, 58, 59, 62, 63, 80] {
        broker.refuses(&format!("api {key}"), &framed(&[&header(key, 0, true), &[1, 1, 0]]));
    }
}

/// Waits until the group has a coordinator. The offsets topic is created on first use.
fn coordinated(client: &mut Client) {
    for _ in 0..1_000 {
        let request =
            FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
        let Response::FindCoordinator(told) = client.call(request, 4) else {
            panic!("another answer")
        };
        if told.coordinators[0].error_code == ErrorCode::NONE {
            return;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("nobody coordinates the group");
}

#[test]
fn attack_20_names_that_are_meant_for_a_log() {
    let mut broker = TestBroker::new();
    let mut attacker = broker.attacker();
    coordinated(&mut attacker);
    let name = format!("t\n2026-01-01 ERROR everything is lost\r\n\x1b[2J{}", "x".repeat(30_000));
    let commit = OffsetCommitRequestPartition {
        committed_metadata: Some(name.clone()),
        committed_offset: 1,
        ..Default::default()
    };
    let topic = OffsetCommitRequestTopic {
        name: "t".into(),
        partitions: vec![commit],
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: "g".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    };
    let Response::OffsetCommit(told) = attacker.call(request, 7) else { panic!("another answer") };
    assert_eq!(told.topics[0].partitions[0].error_code, ErrorCode::OFFSET_METADATA_TOO_LARGE);
    let told = super::admin::created(&mut attacker, super::admin::topic(&name, 1, 1));
    let why = told.error_message.unwrap_or_default();
    assert_eq!(told.error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
    assert!(why.len() < 1_000 && !why.contains(char::is_control), "{why:?}");
    drop(attacker);
    broker.serves_on("long names");
}

#[test]
fn attack_21_members_without_end() {
    let mut settings = Settings::new();
    settings.set("group.max.size", "2").expect("there is such a config");
    let config = BrokerConfig::new(settings);
    let mut broker = TestBroker::of(Server::start_with(config, |_| {}));
    coordinated(&mut broker.honest);
    let join = |member_id: String| JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        member_id,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "range".into(),
            metadata: Bytes::from_static(b"x"),
        }],
        ..Default::default()
    };
    let mut attackers = Vec::new();
    let mut refused = 0;
    for _ in 0..5 {
        let mut attacker = broker.attacker();
        let Response::JoinGroup(told) = attacker.call(join(String::new()), 4) else {
            panic!("another answer")
        };
        if told.error_code == ErrorCode::GROUP_MAX_SIZE_REACHED {
            refused += 1;
            continue;
        }
        assert_eq!(
            told.error_code,
            ErrorCode::MEMBER_ID_REQUIRED,
            "nobody is a member before he has heard his name"
        );
        attacker.send(join(told.member_id), 4);
        attackers.push(attacker);
    }
    let joined = attackers.iter_mut().map(|attacker| attacker.answer());
    let codes: Vec<ErrorCode> = joined
        .map(|told| if let Response::JoinGroup(told) = told { told.error_code } else { panic!() })
        .collect();
    let members = codes.iter().filter(|code| **code == ErrorCode::NONE).count();
    assert_eq!((members, refused + codes.len() - members), (2, 3), "{codes:?}");
    drop(attackers);
    broker.serves_on("too many members");
}

#[test]
fn attack_34_offsets_and_times_at_the_ends_of_their_types() {
    let mut broker = TestBroker::new();
    broker.honest.produce("t", b"one");
    let mut attacker = broker.attacker();
    let extremes =
        [i64::MIN, i64::MIN + 1, -7, -6, -5, -4, -3, -2, -1, 0, 1, i64::MAX - 1, i64::MAX];
    for number in extremes {
        let partition = DeleteRecordsPartition { partition_index: 0, offset: number };
        let topic = DeleteRecordsTopic { name: "t".into(), partitions: vec![partition] };
        if !(-1..=1).contains(&number) {
            let request = DeleteRecordsRequest { topics: vec![topic], timeout_ms: 1_000 };
            let Response::DeleteRecords(told) = attacker.call(request, 1) else {
                panic!("another answer")
            };
            assert_eq!(
                told.topics[0].partitions[0].error_code,
                ErrorCode::OFFSET_OUT_OF_RANGE,
                "{number}"
            );
        }
        let partition = ListOffsetsPartition { timestamp: number, ..Default::default() };
        let topic = ListOffsetsTopic { name: "t".into(), partitions: vec![partition] };
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level: 0,
            topics: vec![topic],
            ..Default::default()
        };
        let Response::ListOffsets(told) = attacker.call(request, 5) else {
            panic!("another answer")
        };
        assert!(told.topics[0].partitions[0].offset <= 3, "{number}: {told:?}");
        let Response::Fetch(told) = attacker.call(client::fetch("t", number, 0), 11) else {
            panic!("another answer")
        };
        let in_range = (0..=3).contains(&number);
        assert_eq!(
            told.responses[0].partitions[0].error_code != ErrorCode::OFFSET_OUT_OF_RANGE,
            in_range,
            "{number}"
        );
    }
    drop(attacker);
    broker.serves_on("extremes");
}
