//! The audit log names the client of each change, once the change is done.

use quipu_protocol::ids::ConnId;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use quipu_protocol::wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};

use super::trio::Trio;
use super::{Note, Rig};

const BY: &str = " by client 'test' at 127.0.0.1";

/// Returns the lines that the audit log has written since the last call, without the client, which
/// is always the same.
fn told(rig: &mut Rig) -> Vec<String> {
    let notes = std::mem::take(&mut rig.notes);
    let lines = notes.into_iter().filter_map(|note| match note {
        Note::Audit(line) => line.strip_suffix(BY).map(str::to_owned),
        _ => None,
    });
    lines.collect()
}

fn create(name: &str, validate_only: bool) -> CreateTopicsRequest {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: 2,
        replication_factor: 1,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], validate_only, ..Default::default() }
}

fn delete(name: &str) -> DeleteTopicsRequest {
    let topic = DeleteTopicState { name: Some(name.into()), ..Default::default() };
    DeleteTopicsRequest { topics: vec![topic], ..Default::default() }
}

#[test]
fn topic_changes_are_logged_once_done() {
    let mut rig = Rig::new(&[]);
    rig.ask(create("t", true));
    rig.ask(create("a b", false));
    assert_eq!(told(&mut rig), [""; 0], "nothing was made");
    rig.prompt = false;
    rig.send(create("t", false));
    assert_eq!(told(&mut rig), [""; 0], "it is not on disk yet");
    rig.prompt = true;
    rig.complete(&[]);
    assert_eq!(told(&mut rig), ["topic 't' created with 2 partitions"]);
    rig.ask(delete("t"));
    rig.ask(delete("t"));
    assert_eq!(told(&mut rig), ["topic 't' deleted"], "the second time there was none");
}

#[test]
fn automatic_creation_names_the_client() {
    let mut rig = Rig::new(&[]);
    let topic = MetadataRequestTopic { name: Some("t".into()), ..Default::default() };
    for _ in 0..2 {
        let topics = Some(vec![topic.clone()]);
        rig.ask(MetadataRequest { topics, allow_auto_topic_creation: true, ..Default::default() });
    }
    assert_eq!(told(&mut rig), ["topic 't' created on first use"]);
}

#[test]
fn config_changes_are_logged_without_secrets() {
    let mut rig = Rig::new(&[]);
    rig.ask(create("t", false));
    told(&mut rig);
    let mut alter = |resource_type, resource_name: &str, configs: &[(&str, i8, Option<&str>)]| {
        let config = |(name, config_operation, value): &(&str, i8, Option<&str>)| AlterableConfig {
            name: name.to_string(),
            config_operation: *config_operation,
            value: value.map(Into::into),
        };
        let configs = configs.iter().map(config).collect();
        let resource =
            AlterConfigsResource { resource_type, resource_name: resource_name.into(), configs };
        rig.ask(IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false });
        told(&mut rig)
    };
    assert_eq!(
        alter(2, "t", &[("retention.ms", 0, Some("77")), ("segment.ms", 1, None)]),
        ["configs of topic 't' changed (retention.ms=77, segment.ms deleted)"]
    );
    assert_eq!(alter(2, "t", &[("retention.ms", 0, Some("x"))]), [""; 0]);
    assert_eq!(
        alter(4, "", &[("my.password", 0, Some("secret")), ("log.retention.ms", 0, Some("9"))]),
        ["configs of all brokers changed (my.password=[hidden], log.retention.ms=9)"]
    );
}

#[test]
fn new_groups_and_foreign_offset_commits_are_logged() {
    let mut rig = Rig::new(&[("offsets.topic.num.partitions", "1")]);
    rig.ask(create("t", false));
    rig.create("__consumer_offsets", 1, &[]);
    told(&mut rig);
    let join = JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    };
    rig.send(join.clone());
    rig.send(join);
    assert_eq!(told(&mut rig), ["group 'g' created"]);
    let mut commit = |group: &str, topic: &str| {
        let partitions = vec![OffsetCommitRequestPartition::default()];
        let topics =
            vec![OffsetCommitRequestTopic { name: topic.into(), partitions, ..Default::default() }];
        rig.ask(OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() });
        told(&mut rig)
    };
    assert_eq!(commit("other", "nowhere"), [""; 0], "it was refused");
    assert_eq!(commit("other", "t"), ["offsets of group 'other' set"]);
    assert_eq!(
        commit("other", "t"),
        [""; 0],
        "who commits all the time is told of once a connection"
    );
}

#[test]
fn broker_that_received_the_request_logs_it() {
    let mut trio = Trio::new();
    let leader = trio.leader();
    let other = trio.others()[0];
    trio.rigs[other].send(create("t", false));
    trio.run(1_000);
    assert_eq!(told(&mut trio.rigs[other]), ["topic 't' created with 2 partitions"]);
    assert_eq!(told(&mut trio.rigs[leader]), [""; 0]);
}

#[test]
fn change_of_a_closed_connection_is_logged_once() {
    let mut rig = Rig::new(&[]);
    rig.prompt = false;
    rig.send(create("t", false));
    rig.step(super::Input::Gone { conn: ConnId(1) });
    rig.prompt = true;
    rig.complete(&[]);
    assert_eq!(told(&mut rig), ["CreateTopics 't' requested, with unknown result,"]);
}

#[test]
fn audit_log_is_limited() {
    let mut rig = Rig::new(&[]);
    let topic = |i| CreatableTopic {
        name: format!("t{i}"),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request =
        CreateTopicsRequest { topics: (0..1_500).map(topic).collect(), ..Default::default() };
    rig.ask(request);
    assert_eq!(told(&mut rig).len(), 1_000);
    rig.pass_ms(10_000);
    rig.ask(delete("t1"));
    assert_eq!(told(&mut rig), ["topic 't1' deleted"]);
}
