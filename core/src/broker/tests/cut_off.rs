//! A broker that no controller answers sends its clients away, unless it still has its followers.

use quipu_base::health::problem::Problem;
use quipu_protocol::ids::ProducerId;
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::messages::create_topics::CreateTopicsRequest;
use quipu_protocol::wire::messages::find_coordinator::FindCoordinatorRequest;
use quipu_protocol::wire::messages::init_producer_id::InitProducerIdRequest;
use quipu_protocol::wire::messages::metadata::MetadataRequest;
use quipu_protocol::wire::version_flags::VersionFlags;
use quipu_protocol::wire::{ApiKey, ErrorCode, Response};
use quipu_step::interface::{Produce, ProduceTopic, Request};

use super::batch;
use super::trio::Trio;

/// Longer than a broker waits for a controller.
const LOST_MS: i64 = 8_500;

/// Returns three brokers, and one that is not the controller. It is the first replica of `t` if
/// `leads`, and the last otherwise. The topic has one record.
fn cluster(leads: bool) -> (Trio, usize) {
    let mut trio = Trio::new();
    let at = trio.others()[0];
    let mut replicas = [at, (at + 1) % 3, (at + 2) % 3];
    replicas.rotate_left(usize::from(!leads));

    trio.create_on("t", &replicas.map(|index| index as i32 + 1));
    trio.run(1_000);
    trio.rigs[replicas[0]].produce("t", -1, batch(&["a"]));
    trio.run(1_000);
    (trio, at)
}

fn fetch_error(trio: &mut Trio, at: usize, offset: i64) -> ErrorCode {
    let fetch = trio.rigs[at].fetch_from("t", offset);
    let to = trio.rigs[at].send(fetch);
    trio.run(1_000);

    let Response::Fetch(response) = trio.rigs[at].answer(to) else { panic!("another answer") };
    response.responses[0].partitions[0].error_code
}

#[test]
fn cut_off_leader_refuses_writes_and_serves_only_its_backlog() {
    let (mut trio, at) = cluster(true);
    trio.cut_off.insert(at);
    trio.run(LOST_MS);

    let to = trio.rigs[at].produce("t", 1, batch(&["b"]));
    assert_eq!(trio.rigs[at].produced(to).error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);

    assert_eq!(fetch_error(&mut trio, at, 0), ErrorCode::NONE);
    assert_eq!(fetch_error(&mut trio, at, 1), ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

#[test]
fn cut_off_leader_sends_a_transactional_producer_away() {
    let (mut trio, at) = cluster(true);
    trio.cut_off.insert(at);
    trio.run(LOST_MS);

    let mut first = BatchBuilder::new().producer(ProducerId(7), 0, 0).transactional();
    first.push(Timestamp(1_700_000_000_000), None, Some(b"b"));
    let partitions = vec![(0, Ok(first.build()))];
    let topics = vec![ProduceTopic { name: "t".into(), id: None, partitions }];

    let transactional_id = Some("p".into());
    let produce = Produce { transactional_id, acks: -1, timeout_ms: 1_000, frame_bytes: 0, topics };
    let flags = VersionFlags::of(ApiKey::Produce, 11);

    let to = trio.rigs[at].send_as("test", Request::Produce(produce), flags);
    assert_eq!(trio.rigs[at].produced(to).error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

#[test]
fn cut_off_follower_sends_consumers_back() {
    let (mut trio, at) = cluster(false);
    assert_eq!(fetch_error(&mut trio, at, 1), ErrorCode::NONE);

    trio.cut_off.insert(at);
    trio.run(LOST_MS);
    assert_eq!(fetch_error(&mut trio, at, 1), ErrorCode::NOT_LEADER_OR_FOLLOWER);
}

#[test]
fn client_that_keeps_asking_a_cut_off_broker_is_disconnected() {
    let (mut trio, at) = cluster(true);
    trio.cut_off.insert(at);
    trio.run(LOST_MS);

    let first = trio.rigs[at].send(MetadataRequest::default());
    trio.run(2_000);
    let second = trio.rigs[at].send(MetadataRequest::default());
    trio.run(1_000);
    assert_eq!([first, second].map(|to| trio.rigs[at].replies.contains_key(&to)), [true, false]);

    trio.cut_off.clear();
    trio.run(5_000);
    assert!(matches!(trio.rigs[at].ask(MetadataRequest::default()), Response::Metadata(_)));
}

#[test]
fn cut_off_coordinator_does_not_name_itself() {
    let (mut trio, at) = cluster(true);
    trio.create_on("__consumer_offsets", &[0, 1, 2].map(|step| (at as i32 + step) % 3 + 1));
    let find = FindCoordinatorRequest { coordinator_keys: vec!["g".into()], ..Default::default() };
    assert!(matches!(trio.rigs[at].ask(find.clone()), Response::FindCoordinator(_)));

    trio.cut_off.insert(at);
    trio.run(LOST_MS);
    trio.rigs[at].send(find);
    assert_eq!(trio.rigs[at].closed.len(), 1);
}

#[test]
fn request_for_a_producer_id_is_answered_without_a_controller() {
    let (mut trio, at) = cluster(true);
    trio.cut_off.insert(at);

    let request = InitProducerIdRequest { transactional_id: None, ..Default::default() };
    let to = trio.rigs[at].send(request);
    trio.run(LOST_MS);

    let Response::InitProducerId(response) = trio.rigs[at].answer(to) else { panic!("another") };
    assert_eq!(response.error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);
}

#[test]
fn request_for_the_controller_does_not_wait_at_a_cut_off_broker() {
    let (mut trio, at) = cluster(true);
    trio.cut_off.insert(at);

    trio.rigs[at].send(CreateTopicsRequest::default());
    trio.run(LOST_MS);
    assert_eq!(trio.rigs[at].closed.len(), 1);
}

#[test]
fn broker_that_starts_while_cut_off_holds_no_client() {
    let (mut trio, at) = cluster(true);
    trio.cut_off.insert(at);
    trio.restart(at);

    trio.rigs[at].send(MetadataRequest::default());
    trio.run(LOST_MS);
    assert_eq!(trio.rigs[at].closed, [""; 0]);

    trio.run(LOST_MS);
    assert!(matches!(&trio.rigs[at].closed[..], [why] if why.contains("still starting")));
}

#[test]
fn broken_link_between_running_brokers_is_reported_while_it_lasts() {
    let (mut trio, leader) = cluster(true);
    let follower = trio.others()[1];
    let brokers = [leader, follower].map(|at| at as i32 + 1);
    let reports = |trio: &Trio| {
        let status = trio.rigs[follower]
            .broker
            .observations(trio.rigs[follower].now)
            .reports
            .into_values()
            .next()
            .unwrap();
        status.problems.contains(&Problem::LinkDown { brokers })
    };

    trio.unheard = Some((leader, follower));
    trio.run(LOST_MS);
    assert!(reports(&trio));

    trio.unheard = None;
    trio.run(4_000);
    assert!(!reports(&trio));
}

#[test]
fn leader_with_its_followers_serves_without_a_quorum() {
    let mut trio = Trio::new();
    trio.add(3);
    trio.add(4);
    trio.run(2_000);
    trio.create_on("t", &[4, 5]);
    trio.run(1_000);

    trio.down.extend([0, 1, 2]);
    trio.run(3 * LOST_MS);

    for _ in 0..2 {
        let written = trio.rigs[3].produce("t", -1, batch(&["a"]));
        let asked = trio.rigs[3].send(MetadataRequest::default());
        trio.run(3_000);

        assert_eq!(trio.rigs[3].produced(written).error_code, ErrorCode::NONE);
        assert!(trio.rigs[3].replies.contains_key(&asked));
    }
}
