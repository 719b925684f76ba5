//! An admin request waits at the active controller while the controller loses its majority.

use std::time::Duration;

use quipu_end_to_end::line::Line;
use quipu_end_to_end::manual_cluster::PATIENCE;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::{Request, Response};

use super::{THREE, three};

const CREATE_TOPICS: i16 = 5;

/// How long the other two brokers are paused. This is longer than it takes the controller to lose
/// its role.
const PAUSE: Duration = Duration::from_secs(5);

#[test]
fn create_topic_is_answered_after_the_controller_lost_its_majority() {
    let (mut cluster, _) = three(&[]);
    let controller = cluster.in_sync(&THREE).controller;
    let address = cluster.address(controller);
    let others: Vec<i32> = THREE.into_iter().filter(|id| *id != controller).collect();
    let mut line = Line::open(address, PATIENCE).expect("the controller takes a connection");

    others.iter().for_each(|id| cluster.process(*id).pause());
    let asked = std::thread::spawn(move || line.ask(&request("orders"), CREATE_TOPICS));
    std::thread::sleep(PAUSE);
    others.iter().for_each(|id| cluster.process(*id).resume());
    match asked.join().expect("the client ends well") {
        Ok(Response::CreateTopics(told)) => assert_eq!(told.topics.len(), 1, "{told:?}"),
        other => panic!("the client got no answer: {other:?}"),
    }
    cluster.in_sync(&THREE);
}

fn request(name: &str) -> Request {
    let topic = CreatableTopic {
        name: name.to_string(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, validate_only: false }.into()
}
