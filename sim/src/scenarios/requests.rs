//! The requests that clients of scenarios send.

use quipu_base::security::acl::{Operation, PatternType, Permission, ResourceType};
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire;
use quipu_protocol::wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use quipu_protocol::wire::messages::create_acls::{AclCreation, CreateAclsRequest};
use quipu_protocol::wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use quipu_protocol::wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use quipu_protocol::wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_step::interface::{Produce, ProduceTopic, Request};

use crate::scenarios::arguments::Arguments;
use crate::workload::transaction_requests;

/// Returns a request for a new topic: `create t partitions=3`. With `factor=-1`, the replication
/// factor comes from the configs. With `replicas=1,2`, each partition is on those brokers.
pub(super) fn create(arguments: &Arguments<'_>) -> CreateTopicsRequest {
    let partitions = arguments.number("partitions", 1);
    let on = arguments.list("replicas").map(|broker_ids| {
        let each = |partition_index| CreatableReplicaAssignment {
            partition_index,
            broker_ids: broker_ids.clone(),
        };
        (0..partitions).map(each).collect()
    });
    let configs = arguments.named.iter().filter(|(name, _)| name.contains('.'));
    let topic = CreatableTopic {
        name: arguments.words[1].into(),
        num_partitions: if on.is_some() { -1 } else { partitions },
        replication_factor: if on.is_some() { -1 } else { arguments.number("factor", 1) },
        assignments: on.unwrap_or_default(),
        configs: configs
            .map(|(name, value)| CreatableTopicConfig {
                name: name.to_string(),
                value: Some(value.to_string()),
            })
            .collect(),
    };
    CreateTopicsRequest { topics: vec![topic], ..Default::default() }
}

/// Returns a produce request: `produce t a b acks=1`. With `time=-1`, the records have no
/// timestamp. With `transaction=p`, they belong to a transaction of that transactional id. With
/// `key=k`, all of them have that key.
pub(super) fn produce(arguments: &Arguments<'_>, ms: i64) -> Request {
    let mut batch = BatchBuilder::new();
    if let Some(id) = arguments.named.get("producer") {
        let id = ProducerId(id.parse().expect("a producer id"));
        batch = batch.producer(id, arguments.number("epoch", 0), arguments.number("sequence", 0));
    }
    let transactional_id = arguments.named.get("transaction").map(ToString::to_string);
    if transactional_id.is_some() {
        batch = batch.transactional();
    }
    let at = Timestamp(arguments.number("time", 1_800_000_000_000 + ms));
    let key = arguments.named.get("key").map(|key| key.as_bytes());
    for value in &arguments.words[2..] {
        batch.push(at, key, Some(value.as_bytes()).filter(|_| *value != "tombstone"));
    }
    let partitions = vec![(arguments.number("partition", 0), Ok(batch.build()))];
    Request::Produce(Produce {
        transactional_id,
        acks: arguments.number("acks", -1),
        timeout_ms: 30_000,
        frame_bytes: 0,
        topics: vec![ProduceTopic { name: arguments.words[1].into(), id: None, partitions }],
    })
}

/// Returns a fetch request: `fetch t from=0`. With `epoch=2`, the client names the leader epoch
/// that it knows. With `isolation=1`, it reads only committed records.
pub(super) fn fetch(arguments: &Arguments<'_>) -> Request {
    let partition = FetchPartition {
        partition: arguments.number("partition", 0),
        fetch_offset: arguments.number("from", 0),
        current_leader_epoch: arguments.number("epoch", -1),
        partition_max_bytes: arguments.number("max", 1 << 20),
        ..Default::default()
    };
    let topic = FetchTopic {
        topic: arguments.words[1].into(),
        partitions: vec![partition],
        ..Default::default()
    };
    let request = FetchRequest {
        max_wait_ms: arguments.number("wait", 0),
        min_bytes: 1,
        max_bytes: 1 << 20,
        session_epoch: -1,
        isolation_level: arguments.number("isolation", 0),
        topics: vec![topic],
        ..Default::default()
    };
    Request::Api(request.into())
}

/// Returns a request for the offset at a time: `offset-at t time=-1` asks for the latest one. With
/// `isolation=1`, it asks as a consumer that reads only committed records.
pub(super) fn offset_at(arguments: &Arguments<'_>) -> ListOffsetsRequest {
    let partition = ListOffsetsPartition {
        partition_index: arguments.number("partition", 0),
        timestamp: arguments.number("time", -1),
        ..Default::default()
    };
    let topic = ListOffsetsTopic { name: arguments.words[1].into(), partitions: vec![partition] };
    let isolation_level = arguments.number("isolation", 0);
    ListOffsetsRequest { isolation_level, topics: vec![topic], ..Default::default() }
}

/// Returns a request for other replicas: `reassign t replicas=1,3`. Without `replicas`, it cancels
/// the reassignment under way.
pub(super) fn reassign(arguments: &Arguments<'_>) -> AlterPartitionReassignmentsRequest {
    let partition = ReassignablePartition {
        partition_index: arguments.number("partition", 0),
        replicas: arguments.list("replicas"),
    };
    let topic = ReassignableTopic { name: arguments.words[1].into(), partitions: vec![partition] };
    AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() }
}

/// Returns a request that changes configs of a topic or a broker: `alter topic t NAME=VALUE`. A
/// config without a value goes back to its default.
pub(crate) fn alter(arguments: &Arguments<'_>) -> IncrementalAlterConfigsRequest {
    let configs = arguments.named.iter().filter(|(name, _)| name.contains('.'));
    let one = |(name, value): (&&str, &&str)| AlterableConfig {
        name: name.to_string(),
        config_operation: i8::from(value.is_empty()),
        value: Some(value.to_string()).filter(|value| !value.is_empty()),
    };
    let resource = AlterConfigsResource {
        resource_type: if arguments.words[1] == "broker" { 4 } else { 2 },
        resource_name: arguments.words[2].into(),
        configs: configs.map(one).collect(),
    };
    IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() }
}

/// Returns a request for an election in a partition: `elect t` elects the preferred leader,
/// `elect t unclean` is an unclean election.
pub(super) fn elect(arguments: &Arguments<'_>) -> ElectLeadersRequest {
    let partitions = vec![arguments.number("partition", 0)];
    ElectLeadersRequest {
        election_type: i8::from(arguments.words.contains(&"unclean")),
        topic_partitions: Some(vec![TopicPartitions {
            topic: arguments.words[1].into(),
            partitions,
        }]),
        ..Default::default()
    }
}

/// Returns a request of a transactional producer. `txn p find` finds the coordinator of the
/// transactional id `p`, and `txn p begin` gets a producer id for it. The others name it with
/// `producer=0 epoch=0`: `txn p add t`, `txn p add-group`, `txn p offset t offset=5`,
/// `txn p commit` and `txn p abort`. The group has the name of the transactional id.
pub(super) fn transaction(arguments: &Arguments<'_>) -> wire::Request {
    let id = arguments.words[1];
    let topic = || arguments.words[3];
    let by = (ProducerId(arguments.number("producer", 0)), arguments.number("epoch", 0));
    match arguments.words[2] {
        "find" => transaction_requests::find_coordinator(id),
        "begin" => transaction_requests::identify(id, arguments.number("timeout", 60_000)),
        "add" => transaction_requests::add_partitions(id, by, topic(), vec![0]),
        "add-group" => transaction_requests::add_group(id, by),
        "offset" => {
            transaction_requests::commit_offset(id, by, topic(), arguments.number("offset", 0))
        }
        "commit" => transaction_requests::end(id, by, true),
        "abort" => transaction_requests::end(id, by, false),
        other => panic!("no step of a transaction is called `{other}`"),
    }
}

/// `acl Allow guest Read Prefixed t`.
pub(super) fn acl(Arguments { words, .. }: &Arguments<'_>) -> CreateAclsRequest {
    fn named<T: Copy + std::fmt::Debug>(all: &[T], word: &str) -> T {
        *all.iter()
            .find(|one| format!("{one:?}") == word)
            .unwrap_or_else(|| panic!("{word} is none of {all:?}"))
    }
    let acl = AclCreation {
        permission_type: named(Permission::VALUES, words[1]) as i8,
        principal: format!("User:{}", words[2]),
        host: "*".into(),
        operation: named(Operation::VALUES, words[3]) as i8,
        resource_type: ResourceType::Topic as i8,
        resource_pattern_type: named(PatternType::VALUES, words[4]) as i8,
        resource_name: words[5].into(),
    };
    CreateAclsRequest { creations: vec![acl] }
}
