//! Requests that a broker forwards to the active controller are answered, and handled only once.

use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_step::peer::message::PeerMessage;

use super::snapshots::delete;
use super::trio::Trio;

#[test]
fn unreadable_forwarded_request_fails_at_once() {
    let mut trio = Trio::new();
    let other = trio.others()[0];
    trio.rigs[other].send(CreateTopicsRequest::default());
    let garbled = trio.rigs[other].sent.iter_mut().find_map(|(_, message)| match message {
        PeerMessage::ForwardFor { frame, .. } => Some(frame),
        _ => None,
    });
    garbled.expect("it is forwarded").truncate(5);
    trio.run(100);
    let closed = &trio.rigs[other].closed;
    assert!(
        closed[0].contains("CreateTopics") && closed[0].contains("cannot be read"),
        "{closed:?}"
    );
}

/// Asks a broker to create a topic, which it forwards. Delivers the forwarded request, and returns
/// it.
fn topic_asked_for(trio: &mut Trio, at: usize) -> (BrokerId, PeerMessage) {
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 3,
        ..Default::default()
    };
    trio.rigs[at].send(CreateTopicsRequest { topics: vec![topic], ..Default::default() });
    let forwards = |(_, message): &&(_, _)| matches!(message, PeerMessage::ForwardFor { .. });
    let sent = trio.rigs[at].sent.iter().find(forwards).expect("it is forwarded").clone();
    trio.run(1_000);
    assert!(has_topic(trio, at));
    sent
}

fn has_topic(trio: &Trio, at: usize) -> bool {
    trio.rigs[at].broker.image().topic("t").is_some()
}

#[test]
fn repeated_forwarded_request_is_done_once() {
    let mut trio = Trio::new();
    let other = trio.others()[0];
    let echo = topic_asked_for(&mut trio, other);
    delete(&mut trio, other, "t");
    trio.rigs[other].sent.push(echo);
    trio.run(1_000);
    assert!(!has_topic(&trio, other), "what was deleted is back");
}

#[test]
fn forwarded_request_is_valid_for_one_epoch_and_run() {
    let mut trio = Trio::new();
    let leader = trio.leader();
    let other = trio.others()[0];
    let (_, echo) = topic_asked_for(&mut trio, other);
    trio.crash(leader);
    trio.run(20_000);
    trio.restart(leader);
    trio.run(20_000);
    delete(&mut trio, other, "t");
    let next = trio.leader();
    assert!(next != leader && !has_topic(&trio, other));
    let to = BrokerId(next as i32 + 1);
    trio.rigs[other].sent.push((to, echo.clone()));
    trio.run(1_000);
    assert!(!has_topic(&trio, other), "it was sent to another one");
    let PeerMessage::ForwardFor { mut id, frame, origin } = echo else { panic!("not forwarded") };
    id.epoch = trio.rigs[next].broker.quorum().expect("it has a place").epoch;
    id.run.0 += 1;
    trio.rigs[other].sent.push((to, PeerMessage::ForwardFor { id, frame, origin }));
    trio.run(1_000);
    assert!(!has_topic(&trio, other), "that run is over");
}

#[test]
fn request_is_answered_if_its_broker_becomes_the_controller() {
    for place in 0..2 {
        let mut trio = Trio::new();
        let leader = trio.leader();
        let asked = trio.others()[place];
        trio.crash(leader);
        trio.unheard = Some((asked, asked));
        let to = trio.rigs[asked].send(CreateTopicsRequest::default());
        trio.run(10_000);
        trio.rigs[asked].answer(to);
    }
}
