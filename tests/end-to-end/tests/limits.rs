//! The limits on requests in docs/reference/limits.md, each at its value and beyond it. The brokers have little
//! memory, and the one that is asked is not the controller.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::Bytes;
use quipu_end_to_end::manual_cluster::ManualCluster;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::describe_client_quotas::EntityData;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use quipu_protocol::wire::messages::describe_groups::DescribeGroupsRequest;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::list_transactions::ListTransactionsRequest;
use quipu_protocol::wire::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use quipu_protocol::wire::messages::produce::{
    PartitionProduceData, ProduceRequest, TopicProduceData,
};
use quipu_protocol::wire::messages::{
    alter_client_quotas as quotas, incremental_alter_configs as alter,
};
use quipu_protocol::wire::resource_type::{CLIENT_METRICS, GROUP};
use quipu_protocol::wire::{self, ErrorCode, Out, Request, RequestHeader, Response};

const THREE: [i32; 3] = [1, 2, 3];
const MEMORY_BYTES: u64 = 512 << 20;

/// What a client gets beyond a limit.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    Served,
    Refused(ErrorCode),
    Closed,
}

struct Limit {
    name: &'static str,
    /// Makes a request of some size.
    request: fn(usize) -> Request,
    served: usize,
    beyond: usize,
    outcome: Outcome,
}

const POLICY: Outcome = Outcome::Refused(ErrorCode::POLICY_VIOLATION);

const fn limit(
    name: &'static str,
    request: fn(usize) -> Request,
    most: usize,
    outcome: Outcome,
) -> Limit {
    Limit { name, request, served: most, beyond: most + 1, outcome }
}

const LIMITS: [Limit; 11] = [
    limit("entries of Metadata", metadata, 250_000, Outcome::Closed),
    limit("entries of FindCoordinator", coordinators, 250_000, Outcome::Closed),
    Limit { beyond: 530, ..limit("size of a request", long_names, 510, Outcome::Closed) },
    limit("created partitions", topics, 10_000, POLICY),
    limit("name of a topic", long_topic, 249, Outcome::Refused(ErrorCode::INVALID_TOPIC_EXCEPTION)),
    Limit { beyond: 200_000, ..limit("described configs", described_groups, 2_000, POLICY) },
    limit("altered resources", altered_groups, 10_000, POLICY),
    limit("subscriptions", subscriptions, 100, Outcome::Refused(ErrorCode::INVALID_REQUEST)),
    Limit { beyond: 15_000, ..limit("subscriptions in a request", subscriptions, 100, POLICY) },
    limit("quotas in a request", user_quotas, 10_000, POLICY),
    Limit {
        beyond: 17_000,
        ..limit("pattern", pattern, 1_000, Outcome::Refused(ErrorCode::INVALID_REGULAR_EXPRESSION))
    },
];

#[test]
fn each_limit_serves_its_value_and_refuses_more() {
    // An unoptimized broker takes seconds for the largest requests.
    let configs = ["broker.session.timeout.ms=30000", "controller.quorum.fetch.timeout.ms=30000"];
    let mut cluster = ManualCluster::new(3, &configs);
    cluster.memory_bytes = Some(MEMORY_BYTES);

    cluster.start_voters(&THREE);

    let Some(Response::Metadata(first)) = call(cluster.address(1), &metadata(0)) else {
        panic!("no metadata")
    };
    let asked = cluster.address(first.controller_id % 3 + 1);

    for Limit { name, request, served, beyond, outcome } in LIMITS {
        assert_eq!(outcome_of(call(asked, &request(served))), Outcome::Served, "{name}");
        assert_eq!(outcome_of(call(asked, &request(beyond))), outcome, "{name}");

        for id in THREE {
            assert!(cluster.process(id).ended().is_none(), "{name}: {}", cluster.log(id));
        }
    }
}

#[test]
fn large_requests_wait_for_each_other() {
    let mut cluster = ManualCluster::new(1, &[]);
    cluster.memory_bytes = Some(MEMORY_BYTES);
    cluster.start(1, &[]);
    assert_eq!(cluster.refusal(1), None);

    let address = cluster.address(1);
    let requests = [described_groups(100_000), records(40 << 20)];
    std::thread::scope(|scope| {
        for request in requests.iter().cycle().take(24) {
            scope.spawn(move || call(address, request).expect("an answer"));
        }
    });
    assert!(cluster.process(1).ended().is_none(), "{}", cluster.log(1));
}

/// Sends a request in its newest version on a new connection. `None` if that is closed.
fn call(address: SocketAddr, request: &Request) -> Option<Response> {
    let mut socket = TcpStream::connect(address).expect("the broker runs");
    socket.set_read_timeout(Some(Duration::from_secs(120))).expect("a timeout");

    // The first request of a connection must be small.
    exchange(&mut socket, &metadata(0)).expect("the broker serves");
    exchange(&mut socket, request)
}

fn exchange(socket: &mut TcpStream, request: &Request) -> Option<Response> {
    let api_key = request.key();
    let version = *api_key.accepted().end();
    let header = RequestHeader { api_key, version, correlation_id: 1, client_id: None };

    let mut out = Out::new();
    wire::encode_request(&mut out, &header, request).expect("a valid request");
    socket.write_all(&out.take_joined()).ok()?;

    let mut length = [0; 4];
    socket.read_exact(&mut length).ok()?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    socket.read_exact(&mut frame).ok()?;

    Some(wire::decode_response(api_key, version, &Bytes::from(frame)).expect("a response").1)
}

fn outcome_of(response: Option<Response>) -> Outcome {
    let codes: Vec<ErrorCode> = match response {
        None => return Outcome::Closed,
        Some(Response::CreateTopics(it)) => it.topics.iter().map(|it| it.error_code).collect(),
        Some(Response::DescribeConfigs(it)) => it.results.iter().map(|it| it.error_code).collect(),
        Some(Response::IncrementalAlterConfigs(it)) => {
            it.responses.iter().map(|it| it.error_code).collect()
        }
        Some(Response::AlterClientQuotas(it)) => {
            it.entries.iter().map(|it| it.error_code).collect()
        }
        Some(Response::ListTransactions(it)) => vec![it.error_code],
        // These ask for topics and groups that do not exist.
        Some(_) => Vec::new(),
    };

    codes.into_iter().find(|code| code.is_err()).map_or(Outcome::Served, Outcome::Refused)
}

fn names(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|number| format!("name-{number}"))
}

fn metadata(count: usize) -> Request {
    let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
    let topics = Some(names(count).map(topic).collect());

    MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() }.into()
}

/// The broker reads all bytes before it finds that they are no batch.
fn records(bytes: usize) -> Request {
    let records = Some(vec![0; bytes].into());
    let partition_data = vec![PartitionProduceData { index: 0, records }];
    let topic_data = vec![TopicProduceData { partition_data, ..Default::default() }];

    ProduceRequest { acks: 1, topic_data, ..Default::default() }.into()
}

fn coordinators(count: usize) -> Request {
    FindCoordinatorRequest { coordinator_keys: names(count).collect(), ..Default::default() }.into()
}

fn long_names(count: usize) -> Request {
    let groups = names(count).map(|name| format!("{name:x<32000}")).collect();

    DescribeGroupsRequest { groups, ..Default::default() }.into()
}

fn created(names: impl Iterator<Item = String>) -> Request {
    let topic = |name| CreatableTopic {
        name,
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };

    CreateTopicsRequest {
        topics: names.map(topic).collect(),
        timeout_ms: 60_000,
        validate_only: true,
    }
    .into()
}

fn topics(count: usize) -> Request {
    created(names(count))
}

fn long_topic(length: usize) -> Request {
    created(["t".repeat(length)].into_iter())
}

fn described_groups(count: usize) -> Request {
    let resource = |resource_name| DescribeConfigsResource {
        resource_type: GROUP,
        resource_name,
        configuration_keys: None,
    };

    DescribeConfigsRequest { resources: names(count).map(resource).collect(), ..Default::default() }
        .into()
}

fn altered(resource_type: i8, count: usize, name: &str, value: &str) -> Request {
    let config = alter::AlterableConfig {
        name: name.into(),
        value: Some(value.into()),
        ..Default::default()
    };
    let resource = |resource_name| alter::AlterConfigsResource {
        resource_type,
        resource_name,
        configs: vec![config.clone()],
    };

    let resources = names(count).map(resource).collect();
    alter::IncrementalAlterConfigsRequest { resources, validate_only: true }.into()
}

fn altered_groups(count: usize) -> Request {
    altered(GROUP, count, "share.auto.offset.reset", "earliest")
}

fn subscriptions(count: usize) -> Request {
    altered(CLIENT_METRICS, count, "match", "client_id=[a-z]{450}")
}

fn user_quotas(count: usize) -> Request {
    let op = quotas::QuotaOp { key: "producer_byte_rate".into(), value: 1e6, remove: false };
    let entry = |name| quotas::QuotaChange {
        entity: vec![EntityData { entity_type: "user".into(), entity_name: Some(name) }],
        ops: vec![op.clone()],
    };

    let entries = names(count).map(entry).collect();
    quotas::AlterClientQuotasRequest { entries, validate_only: true }.into()
}

fn pattern(length: usize) -> Request {
    let transactional_id_pattern = Some("a".repeat(length));

    ListTransactionsRequest { transactional_id_pattern, ..Default::default() }.into()
}
