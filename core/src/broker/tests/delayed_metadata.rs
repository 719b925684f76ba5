//! Clients that ask for the leader just after it has died.

use quipu_base::caller::{Caller, Client};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, Response};
use quipu_step::interface::{Input, Request};

use super::replicas::{create, leader_of};
use super::trio::Trio;

/// Three brokers that share a topic of three partitions. Returns a leader that is not the active
/// controller, and the third broker.
fn shared() -> (Trio, usize, usize) {
    let mut trio = Trio::new();
    create(&mut trio, 0, "t", 3);
    let [gone, other] = trio.others()[..] else { panic!("three brokers") };
    assert!((0..3).any(|index| leader_of(&trio, 0, trio.rigs[0].log("t", index)) == Some(gone)));
    (trio, gone, other)
}

fn peer_link_broken(trio: &mut Trio, at: usize, from: usize) {
    trio.rigs[at].now.mono = trio.now;
    trio.rigs[at].step(Input::Unlinked { broker: BrokerId(from as i32 + 1) });
}

/// Asks for the metadata of all topics.
fn ask(trio: &mut Trio, at: usize) -> Caller {
    trio.rigs[at].send(MetadataRequest { topics: None, ..Default::default() })
}

fn leaders(trio: &mut Trio, at: usize, to: Caller) -> Vec<i32> {
    let Response::Metadata(told) = trio.rigs[at].answer(to) else {
        panic!("not an answer to Metadata")
    };
    let topic = told.topics.iter().filter(|topic| topic.name.as_deref() == Some("t"));
    let partitions = topic.flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.leader_id).collect()
}

#[test]
fn early_metadata_request_waits_for_a_leader() {
    let (mut trio, gone, other) = shared();
    let controller = trio.leader();
    trio.crash(gone);
    peer_link_broken(&mut trio, other, gone);
    let metadata = ask(&mut trio, other);
    let keys = vec!["g".to_owned()];
    let coordinator = trio.rigs[other]
        .send(FindCoordinatorRequest { coordinator_keys: keys, ..Default::default() });
    trio.run(5);
    assert!([metadata, coordinator].iter().all(|to| !trio.rigs[other].replies.contains_key(to)));
    trio.rigs[controller].now.mono = trio.now;
    trio.rigs[controller].step(Input::Absent { broker: BrokerId(gone as i32 + 1) });
    trio.run(100);
    let told = leaders(&mut trio, other, metadata);
    assert!(told.iter().all(|leader| *leader >= 1 && *leader != gone as i32 + 1), "{told:?}");
    assert!(trio.rigs[other].replies.contains_key(&coordinator));
    let again = ask(&mut trio, other);
    assert_eq!(leaders(&mut trio, other, again), told, "nobody is in doubt any more");
}

#[test]
fn metadata_waits_once_for_a_broker_that_seems_dead() {
    let (mut trio, there, other) = shared();
    let before = ask(&mut trio, other);
    let before = leaders(&mut trio, other, before);
    peer_link_broken(&mut trio, other, there);
    let first = ask(&mut trio, other);
    trio.run(200);
    assert!(!trio.rigs[other].replies.contains_key(&first));
    let second = ask(&mut trio, other);
    trio.run(60);
    for to in [first, second] {
        assert_eq!(leaders(&mut trio, other, to), before);
    }
    let third = ask(&mut trio, other);
    assert_eq!(leaders(&mut trio, other, third), before);
    // A link that breaks repeatedly does not delay any client.
    peer_link_broken(&mut trio, other, there);
    let fourth = ask(&mut trio, other);
    assert_eq!(leaders(&mut trio, other, fourth), before);
    trio.run(10_000);
    peer_link_broken(&mut trio, other, there);
    let much_later = ask(&mut trio, other);
    assert!(!trio.rigs[other].replies.contains_key(&much_later));
}

#[test]
fn closed_connection_waits_for_no_metadata() {
    let (mut trio, there, other) = shared();
    peer_link_broken(&mut trio, other, there);
    let first = ask(&mut trio, other);
    for _ in 1..1_000 {
        ask(&mut trio, other);
    }
    let one_more = ask(&mut trio, other);
    assert!(!leaders(&mut trio, other, one_more).is_empty());
    trio.rigs[other].step(Input::Gone { conn: first.conn });
    trio.run(1_000);
    assert!(!trio.rigs[other].replies.contains_key(&first));
}

/// Asks for the metadata of all topics, as a client with this software.
fn ask_as(trio: &mut Trio, at: usize, software: &str) -> Caller {
    let from = Client { software: software.into(), ..Client::default() };
    let request = Request::Api(MetadataRequest { topics: None, ..Default::default() }.into());

    trio.rigs[at].send_from(from, request, VersionFlags::of(ApiKey::Metadata, 12))
}

#[test]
fn dead_broker_is_listed_only_for_librdkafka() {
    let (mut trio, gone, other) = shared();
    trio.crash(gone);
    trio.run(3_000);

    for (software, brokers) in [
        ("apache-kafka-java 4.4.0", 2),
        ("kgo 1.21.7", 2),
        ("sarama v1.46.0", 2),
        ("", 2),
        ("librdkafka 2.12.1", 3),
        ("confluent-kafka-dotnet 2.12.0", 3),
        ("node-rdkafka 3.6.0", 3),
        ("a-binding 1.0-librdkafka-2.12.1", 3),
    ] {
        let to = ask_as(&mut trio, other, software);
        let Response::Metadata(told) = trio.rigs[other].answer(to) else { panic!("not an answer") };
        assert_eq!(told.brokers.len(), brokers, "{software}");
    }
}

#[test]
fn librdkafka_sees_a_dead_broker_as_long_as_in_kafka() {
    let (mut trio, gone, other) = shared();
    trio.crash(gone);
    trio.run(3_000);
    let listed = |trio: &mut Trio| {
        let to = ask_as(trio, other, "librdkafka 2.12.1");
        let Response::Metadata(told) = trio.rigs[other].answer(to) else { panic!("not an answer") };
        let leaders = told.topics.iter().flat_map(|t| &t.partitions).map(|p| p.leader_id);
        assert!(leaders.into_iter().all(|leader| leader != gone as i32 + 1), "others lead");
        told.brokers.len()
    };
    assert_eq!(listed(&mut trio), 3);
    trio.run(9_000);
    assert_eq!(listed(&mut trio), 2);
    trio.restart(gone);
    trio.run(8_000);
    assert_eq!(listed(&mut trio), 3);
    // A broker that stops in order hands over, and is no longer listed after that.
    trio.rigs[gone].step(Input::Stop);
    trio.run(3_000);
    assert_eq!(listed(&mut trio), 2);
}
