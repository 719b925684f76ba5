//! Topics with invalid names, configs, or numbers of partitions and replicas.

use quipu_protocol::wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreatableTopicResult,
    CreateTopicsRequest,
};
use quipu_protocol::wire::{ErrorCode, Response};

use super::TestBroker;
use crate::client::Client;

pub(crate) fn topic(name: &str, partitions: i32, replicas: i16) -> CreatableTopic {
    CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: replicas,
        ..Default::default()
    }
}

/// Requests a topic and returns the result.
pub(crate) fn created(client: &mut Client, topic: CreatableTopic) -> CreatableTopicResult {
    let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
    let Response::CreateTopics(mut told) = client.call(request, 5) else {
        panic!("another answer")
    };
    told.topics.remove(0)
}

#[test]
fn attack_19_names_that_are_paths() {
    let mut broker = TestBroker::new();
    let mut attacker = broker.attacker();
    let long = "x".repeat(250);
    for name in ["", ".", "..", "../../etc/passwd", "a/b", "a\\b", "a\0b", "é", " ", long.as_str()]
    {
        let told = created(&mut attacker, topic(name, 1, 1));
        assert_eq!(told.error_code, ErrorCode::INVALID_TOPIC_EXCEPTION, "{name:?}");
    }
    assert_eq!(created(&mut attacker, topic(&"x".repeat(249), 1, 1)).error_code, ErrorCode::NONE);
    assert_eq!(created(&mut attacker, topic("a.b", 1, 1)).error_code, ErrorCode::NONE);
    let collides = created(&mut attacker, topic("a_b", 1, 1));
    assert_eq!(
        collides.error_code,
        ErrorCode::INVALID_TOPIC_EXCEPTION,
        "metrics could not tell them apart"
    );
    drop(attacker);
    broker.serves_on("odd names");
}

#[test]
fn attack_35_topics_of_a_million_partitions() {
    let mut broker = TestBroker::new();
    let mut attacker = broker.attacker();
    for partitions in [1_000_000, i32::MAX] {
        let told = created(&mut attacker, topic("many", partitions, 1));
        assert_ne!(told.error_code, ErrorCode::NONE, "{partitions}");
    }
    for partitions in [0, -2, i32::MIN] {
        assert_eq!(
            created(&mut attacker, topic("few", partitions, 1)).error_code,
            ErrorCode::INVALID_PARTITIONS
        );
    }
    for replicas in [2, i16::MAX, 0, -2] {
        let told = created(&mut attacker, topic("kept", 1, replicas));
        assert_eq!(told.error_code, ErrorCode::INVALID_REPLICATION_FACTOR, "{replicas}");
    }
    for at in [
        vec![(0, 1), (0, 1)],
        vec![(1, 1)],
        vec![(0, 1), (2, 1)],
        vec![(0, 9)],
        vec![(i32::MIN, 1)],
    ] {
        let assignments = at.iter().map(|(partition_index, id)| CreatableReplicaAssignment {
            partition_index: *partition_index,
            broker_ids: vec![*id],
        });
        let wanted =
            CreatableTopic { assignments: assignments.collect(), ..topic("placed", -1, -1) };
        assert_ne!(created(&mut attacker, wanted).error_code, ErrorCode::NONE, "{at:?}");
    }
    let long = "9".repeat(30_000);
    for (name, value) in
        [("retention.ms", long.as_str()), (long.as_str(), "1"), ("cleanup.policy", long.as_str())]
    {
        let config = CreatableTopicConfig { name: name.into(), value: Some(value.into()) };
        let told =
            created(&mut attacker, CreatableTopic { configs: vec![config], ..topic("set", 1, 1) });
        assert_eq!(told.error_code, ErrorCode::INVALID_CONFIG);
        let why = told.error_message.unwrap_or_default();
        assert!(why.len() < 1_000, "{} bytes: {}", why.len(), &why[..200]);
    }
    drop(attacker);
    broker.serves_on("topics beyond reason");
}
