//! The replicas of topics, and the number that must be in sync, if nothing is configured.

use quipu_protocol::ids::LogId;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use quipu_protocol::wire::{ErrorCode, Response};

use super::moving::{ask, moves, state};
use super::samples::batch;
use super::trio::Trio;

/// Creates the topic "asked" by a request, and "used" by its first use.
fn create_both(trio: &mut Trio) -> [LogId; 2] {
    let topic = CreatableTopic {
        name: "asked".into(),
        num_partitions: 1,
        replication_factor: -1,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let Response::CreateTopics(made) = ask(trio, 0, request) else { panic!("not an answer") };
    assert_eq!(made.topics[0].error_code, ErrorCode::NONE, "{:?}", made.topics[0].error_message);

    let used = MetadataRequestTopic { name: Some("used".into()), ..Default::default() };
    let topics = Some(vec![used]);
    ask(trio, 0, MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() });

    ["asked", "used"].map(|name| trio.rigs[0].log(name, 0))
}

fn factors(trio: &Trio, logs: [LogId; 2]) -> [usize; 2] {
    logs.map(|log| state(trio, 0, log).settled_replicas())
}

/// Returns a cluster whose first broker is its only voter.
fn cluster_of(brokers: usize) -> Trio {
    let mut trio = Trio::of(1);
    (0..brokers).for_each(|at| trio.add(at));
    trio.run(8_000);
    trio
}

#[test]
fn new_topics_get_a_replica_on_each_broker_up_to_three() {
    for (brokers, factor) in [(1, 1), (2, 2), (4, 3)] {
        let mut trio = cluster_of(brokers);
        let logs = create_both(&mut trio);

        assert_eq!(factors(&trio, logs), [factor; 2]);
    }
}

#[test]
fn broker_that_is_down_gets_its_replica() {
    let mut trio = Trio::new();
    trio.crash(2);
    trio.run(8_000);

    let logs = create_both(&mut trio);
    assert_eq!(factors(&trio, logs), [3, 3]);
}

#[test]
fn topics_of_a_forming_cluster_grow_unless_an_operator_shrinks_them() {
    let mut trio = cluster_of(2);
    let logs = create_both(&mut trio);
    ask(&mut trio, 0, moves("used", &[(0, Some(&[1]))]));

    trio.add(2);
    trio.run(15_000);

    assert_eq!(state(&trio, 0, logs[0]).isr.len(), 3);
    assert_eq!(state(&trio, 0, logs[1]).target_replicas().len(), 1);
}

#[test]
fn configured_factor_wins() {
    let mut trio = Trio::with(&[("default.replication.factor", "1")]);
    let logs = create_both(&mut trio);

    assert_eq!(factors(&trio, logs), [1, 1]);
}

#[test]
fn one_of_three_replicas_acknowledges_nothing() {
    let mut trio = cluster_of(3);
    trio.create_on("t", &[1, 2, 3]);
    let mut write_without = |at| {
        trio.crash(at);
        trio.run(8_000);

        let to = trio.rigs[0].produce("t", -1, batch(&["a"]));
        trio.run(1_000);
        trio.rigs[0].produced(to).error_code
    };

    assert_eq!(write_without(2), ErrorCode::NONE);
    assert_eq!(write_without(1), ErrorCode::NOT_ENOUGH_REPLICAS);
}
