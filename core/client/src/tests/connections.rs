//! Tests connections: negotiation of versions, timeouts, late responses, and calls that find their
//! broker.

use bytes::Bytes;

use crate::interface::{
    CallError, ClientInput, Command, ConnectionFailure, Event, Failure, Target,
};
use crate::testing::{Bench, address, versions};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::create_topics::{
    CreatableTopic, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use quipu_protocol::wire::messages::describe_cluster::{
    DescribeClusterRequest, DescribeClusterResponse,
};
use quipu_protocol::wire::messages::list_groups::{ListGroupsRequest, ListGroupsResponse};
use quipu_protocol::wire::{ApiKey, ErrorCode, Request, Response};

fn call(target: Target, request: impl Into<Request>) -> Command {
    Command::Call { tag: 5, target, request: request.into(), timeout_ms: 20_000 }
}

fn create() -> CreateTopicsRequest {
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], ..Default::default() }
}

fn created(error_code: ErrorCode) -> CreateTopicsResponse {
    let topic = CreatableTopicResult { name: "t".into(), error_code, ..Default::default() };
    CreateTopicsResponse { topics: vec![topic], ..Default::default() }
}

/// Returns the result of the only call, if it has ended.
fn result(bench: &mut Bench) -> Option<Result<Response, CallError>> {
    bench.news().into_iter().find_map(|e| match e {
        Event::Answered { tag: 5, result } => Some(result),
        _ => None,
    })
}

#[test]
fn older_broker_is_asked_again_with_its_own_apiversions() {
    let mut bench = Bench::new();
    bench.answers_ordinary = false;
    bench.command(call(Target::Any, ListGroupsRequest::default()));
    let conn = *bench.open.keys().next().unwrap();
    bench.step(ClientInput::Connected { conn });
    let first = bench.heard(ApiKey::ApiVersions);
    assert_eq!(first.header.version, 4);
    // Kafka answers in version 0 with error 35 and its own versions (KIP-511).
    let mut refusal = versions(&[(ApiKey::ApiVersions, 0, 2)]);
    if let Response::ApiVersions(r) = &mut refusal {
        r.error_code = ErrorCode::UNSUPPORTED_VERSION;
    }
    let mut as_version_0 = first;
    as_version_0.header.version = 0;
    bench.answer(&as_version_0, refusal);
    let second = bench.heard(ApiKey::ApiVersions);
    assert_eq!(second.header.version, 2);
    bench.answer(&second, versions(&[(ApiKey::ListGroups, 0, 1)]));
    let asked = bench.heard(ApiKey::ListGroups);
    assert_eq!(asked.header.version, 1, "the newest that both speak");
    bench.answer(&asked, ListGroupsResponse::default());
    assert!(matches!(result(&mut bench), Some(Ok(Response::ListGroups(_)))));
}

#[test]
fn refused_login_is_reported_although_the_last_attempt_times_out() {
    let mut bench = Bench::new();
    bench.answers_ordinary = false;
    bench.command(call(Target::Any, ListGroupsRequest::default()));

    let (conn, _) = bench.open.pop_first().unwrap();
    let why = Failure { connection: Some(ConnectionFailure::LoginRefused), ..Failure::local("no") };
    bench.step(ClientInput::Disconnected { conn, why });

    // The next attempt begins between two milliseconds.
    bench.now.mono.0 += 500_500;
    bench.pass(1_000);

    let Some(Err(CallError::Failed(failure))) = result(&mut bench) else { panic!("it goes on") };
    assert_eq!(failure.connection, Some(ConnectionFailure::LoginRefused));
}

#[test]
fn unsupported_request_is_refused_unsent() {
    let mut bench = Bench::new();
    bench.answers_ordinary = false;
    bench.command(call(Target::Any, DescribeClusterRequest::default()));
    let conn = *bench.open.keys().next().unwrap();
    bench.step(ClientInput::Connected { conn });
    let asked = bench.heard(ApiKey::ApiVersions);
    bench.answer(&asked, versions(&[(ApiKey::DescribeCluster, 90, 99)]));
    let Some(Err(CallError::Unsupported(text))) = result(&mut bench) else {
        panic!("it must be refused")
    };
    assert!(text.contains("DescribeCluster"), "{text}");
    bench.quiet();
}

#[test]
fn lost_response_is_retried_only_for_reads() {
    let mut bench = Bench::new();
    bench.command(call(Target::Any, create()));
    let asked = bench.heard(ApiKey::CreateTopics);
    bench.cut(asked.conn);
    assert!(matches!(result(&mut bench), Some(Err(CallError::Unknown(_)))));

    bench.command(call(Target::Any, ListGroupsRequest::default()));
    let asked = bench.heard(ApiKey::ListGroups);
    bench.cut(asked.conn);
    bench.pass(2000);
    let again = bench.heard(ApiKey::ListGroups);
    bench.answer(&again, ListGroupsResponse::default());
    assert!(matches!(result(&mut bench), Some(Ok(_))));
}

#[test]
fn late_response_is_dropped() {
    let mut bench = Bench::new();
    bench.command(call(Target::Any, create()));
    let asked = bench.heard(ApiKey::CreateTopics);
    bench.pass(20_001);
    assert!(matches!(result(&mut bench), Some(Err(CallError::Unknown(_)))));
    bench.answer(&asked, created(ErrorCode::NONE));
    assert!(result(&mut bench).is_none(), "one answer only");

    bench.command(call(Target::Any, create()));
    let asked = bench.heard(ApiKey::CreateTopics);
    bench.pass(30_001);
    assert!(bench.closed.contains(&asked.conn), "a connection that does not answer is given up");
    bench.answer(&asked, created(ErrorCode::NONE));
    assert!(matches!(result(&mut bench), Some(Err(CallError::Unknown(_)))));
}

#[test]
fn controller_request_goes_to_the_new_controller() {
    let mut bench = Bench::new();
    bench.command(call(Target::Controller, create()));
    let asked = bench.heard(ApiKey::CreateTopics);
    assert_eq!(bench.open[&asked.conn], address(1));
    bench.answer(&asked, created(ErrorCode::NOT_CONTROLLER));
    assert!(result(&mut bench).is_none());
    bench.pass(1000);
    let again = bench.heard(ApiKey::CreateTopics);
    bench.answer(&again, created(ErrorCode::NONE));
    assert!(matches!(result(&mut bench), Some(Ok(_))));
}

#[test]
fn unreachable_broker_is_reported_and_retried() {
    let mut bench = Bench::new();
    bench.answers_ordinary = false;
    bench.command(call(Target::Any, ListGroupsRequest::default()));
    let conn = *bench.open.keys().next().unwrap();
    bench
        .step(ClientInput::Disconnected { conn, why: crate::Failure::local("connection refused") });
    assert!(matches!(&bench.news()[..], [Event::Unreachable { addr, .. }] if *addr == address(1)));
    bench.open.clear();
    bench.pass(500);
    assert_eq!(bench.open.len(), 1, "a new connection is tried");
    bench.pass(30_000);
    let Some(Err(CallError::Failed(failure))) = result(&mut bench) else {
        panic!("the call ends with its time")
    };
    assert!(failure.text.contains("b1:9001"), "{failure}");
}

#[test]
fn response_out_of_order_closes_the_connection() {
    let mut bench = Bench::new();
    bench.command(call(Target::Any, ListGroupsRequest::default()));
    let asked = bench.heard(ApiKey::ListGroups);
    bench.news();
    let another = Bytes::from_static(&[0, 0, 0x7f, 0xff, 0, 0, 0, 0]);
    bench.step(ClientInput::Received { conn: asked.conn, frame: another });
    assert!(
        matches!(&bench.news()[..], [Event::Astray { addr, why }] if *addr == address(1) && why.contains("out of order"))
    );
    assert!(bench.closed.contains(&asked.conn));
}

#[test]
fn broker_is_reachable_by_id_once_metadata_names_it() {
    let mut bench = Bench::new();
    bench.command(call(Target::Broker(BrokerId(2)), DescribeClusterRequest::default()));
    let asked = bench.heard(ApiKey::DescribeCluster);
    assert_eq!(bench.open[&asked.conn], address(2));
    bench.answer(&asked, DescribeClusterResponse::default());
    assert!(matches!(result(&mut bench), Some(Ok(_))));
    bench.command(call(Target::Broker(BrokerId(9)), DescribeClusterRequest::default()));
    assert!(matches!(result(&mut bench), Some(Err(CallError::Failed(_)))));
}
