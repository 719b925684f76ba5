//! Clients that ask the wrong broker are told the leader (KIP-951), and consumers read from the
//! replica in their rack (KIP-392).

use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::time::Timestamp;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::error::ErrorCode;
use quipu_protocol::wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use quipu_protocol::wire::messages::fetch::{FetchRequest, FetchResponse};
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_step::interface::Input;
use quipu_storage::ops::Found;

use super::trio::Trio;
use super::{Rig, batch};

const SELECTOR: (&str, &str) =
    ("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector");

/// Creates a topic with one partition on three brokers. Returns its leader and its log.
fn topic(trio: &mut Trio) -> (usize, LogId) {
    let topic = CreatableTopic {
        name: "t".into(),
        num_partitions: 1,
        replication_factor: 3,
        ..Default::default()
    };
    trio.rigs[0].send(CreateTopicsRequest { topics: vec![topic], ..Default::default() });
    trio.run(1_000);
    let log = trio.rigs[0].log("t", 0);
    let leader = trio.rigs[0].broker.image().partition(log).unwrap().leader.unwrap();
    (leader.0 as usize - 1, log)
}

fn write(trio: &mut Trio, at: usize) {
    let to = trio.rigs[at].produce("t", -1, batch(&["a", "b"]));
    trio.run(100);
    assert_eq!(trio.rigs[at].produced(to).error_code, ErrorCode::NONE);
}

fn fetched(rig: &mut Rig, version: i16, request: FetchRequest) -> FetchResponse {
    let Response::Fetch(found) = rig.ask_in(version, request) else {
        panic!("not an answer to Fetch")
    };
    found
}

#[test]
fn follower_names_the_leader_to_a_producer() {
    let mut trio = Trio::new();
    let (leader, log) = topic(&mut trio);
    let follower = (leader + 1) % 3;
    let epoch = trio.rigs[0].broker.image().partition(log).unwrap().leader_epoch.0;
    let to = trio.rigs[follower].produce("t", -1, batch(&["a"]));
    let Response::Produce(told) = trio.rigs[follower].answer(to) else { panic!("not an answer") };
    let hint = &told.responses[0].partition_responses[0];
    assert_eq!(hint.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(
        (hint.current_leader.leader_id, hint.current_leader.leader_epoch),
        (leader as i32 + 1, epoch)
    );
    let nodes: Vec<_> =
        told.node_endpoints.iter().map(|n| (n.node_id, n.host.as_str(), n.port)).collect();
    assert_eq!(nodes, [(leader as i32 + 1, ["host-1", "host-2", "host-3"][leader], 9092)]);
}

#[test]
fn request_at_a_deposed_leader_gets_the_next_leader() {
    let mut trio = Trio::new();
    let (leader, log) = topic(&mut trio);
    trio.cut_off.insert(leader);
    trio.run(8_000);
    trio.cut_off.clear();
    let mut waits = None;
    while trio.rigs[leader].broker.leads(log) {
        waits = Some(trio.rigs[leader].produce("t", -1, batch(&["a"])));
        trio.run(100);
    }
    let waits = waits.expect("it does not know yet that it leads no more");
    let Response::Produce(told) = trio.rigs[leader].answer(waits) else { panic!("not an answer") };
    let hint = &told.responses[0].partition_responses[0];
    assert_eq!(hint.error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER, "{hint:?}");
    assert_ne!(hint.current_leader.leader_id, leader as i32 + 1);
    let state = trio.rigs[leader].broker.image().partition(log).unwrap().clone();
    let leads = state.leader.unwrap().0 as usize - 1;
    let mut asked = trio.rigs[leads].fetch_from("t", 0);
    asked.topics[0].partitions[0].current_leader_epoch = 0;
    let told = fetched(&mut trio.rigs[leads], 16, asked);
    let hint = &told.responses[0].partitions[0];
    assert_eq!(hint.error_code, ErrorCode::FENCED_LEADER_EPOCH);
    assert_eq!(hint.current_leader.leader_epoch, state.leader_epoch.0);
    assert_eq!(told.node_endpoints.len(), 1);
}

#[test]
fn deposed_leader_returns_no_offset_for_a_timestamp() {
    let mut trio = Trio::new();
    let (leader, log) = topic(&mut trio);
    trio.cut_off.insert(leader);
    let asked =
        ListOffsetsPartition { partition_index: 0, current_leader_epoch: -1, timestamp: -3 };
    let topics = vec![ListOffsetsTopic { name: "t".into(), partitions: vec![asked] }];
    let to = trio.rigs[leader].send(ListOffsetsRequest { topics, ..Default::default() });
    let (lookup, _) = trio.rigs[leader].looks.pop().expect("the index is asked");
    trio.run(8_000);
    trio.cut_off.clear();
    trio.run(3_000);
    assert!(!trio.rigs[leader].broker.leads(log));
    let old = Found { offset: Offset(0), timestamp: Timestamp(1), epoch: LeaderEpoch(0) };
    trio.rigs[leader].step(Input::Looked { lookup, result: Ok(Some(old)) });
    let Response::ListOffsets(told) = trio.rigs[leader].answer(to) else { panic!("not an answer") };
    let told = &told.topics[0].partitions[0];
    assert_eq!((told.error_code, told.offset), (ErrorCode::NOT_LEADER_OR_FOLLOWER, -1));
}

#[test]
fn follower_serves_committed_records_to_consumers() {
    let mut trio = Trio::new();
    let (leader, log) = topic(&mut trio);
    let follower = (leader + 1) % 3;
    write(&mut trio, leader);
    trio.run(600);
    let asked = trio.rigs[follower].fetch_from("t", 0);
    let old =
        fetched(&mut trio.rigs[follower], 10, FetchRequest { max_wait_ms: 0, ..asked.clone() });
    assert_eq!(old.responses[0].partitions[0].error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    let found = fetched(&mut trio.rigs[follower], 12, asked.clone());
    let found = &found.responses[0].partitions[0];
    assert_eq!((found.error_code, found.high_watermark), (ErrorCode::NONE, 2));
    assert!(found.records.as_ref().is_some_and(|records| records.held_bytes() > 0));
    // Later records wake the parked fetch once the follower knows that they are committed.
    let waits = trio.rigs[follower].fetch_from("t", 2);
    let to = trio.rigs[follower].send_in(12, waits);
    write(&mut trio, leader);
    trio.run(300);
    let Response::Fetch(found) = trio.rigs[follower].answer(to) else { panic!("not an answer") };
    assert_eq!(found.responses[0].partitions[0].high_watermark, 4);
    // Records that the follower has, but does not know to be committed, are not returned.
    trio.cut_off.insert((leader + 2) % 3);
    trio.rigs[leader].produce("t", 1, batch(&["e"]));
    trio.run(300);
    assert_eq!(trio.rigs[follower].broker.log(log).unwrap().end().0, 5, "one of three is away");
    let ahead = FetchRequest { max_wait_ms: 0, ..trio.rigs[follower].fetch_from("t", 4) };
    let found = fetched(&mut trio.rigs[follower], 12, ahead);
    let found = &found.responses[0].partitions[0];
    assert_eq!((found.error_code, found.high_watermark), (ErrorCode::NONE, 4));
    assert_eq!(found.records.as_ref().map_or(0, |records| records.held_bytes()), 0);
    let beyond = FetchRequest { max_wait_ms: 0, ..trio.rigs[follower].fetch_from("t", 6) };
    let found = fetched(&mut trio.rigs[follower], 12, beyond);
    assert_eq!(found.responses[0].partitions[0].error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
}

#[test]
fn consumer_is_sent_to_an_in_sync_replica_in_its_rack() {
    let mut trio = Trio::with(&[("broker.rack", "r{id}"), SELECTOR]);
    let (leader, _) = topic(&mut trio);
    write(&mut trio, leader);
    let near = (leader + 1) % 3;
    let asked = |trio: &Trio, rack: usize| FetchRequest {
        rack_id: format!("r{}", rack + 1),
        max_wait_ms: 0,
        ..trio.rigs[leader].fetch_from("t", 0)
    };
    let preferred = |trio: &mut Trio, version: i16, rack: usize| {
        let request = asked(trio, rack);
        let found = fetched(&mut trio.rigs[leader], version, request)
            .responses
            .remove(0)
            .partitions
            .remove(0);
        let bytes = found.records.map_or(0, |records| records.held_bytes());
        (found.preferred_read_replica, bytes > 0)
    };
    assert_eq!(preferred(&mut trio, 12, near), (near as i32 + 1, false));
    assert_eq!(preferred(&mut trio, 12, leader), (-1, true), "the leader is in that rack");
    assert_eq!(preferred(&mut trio, 12, 7), (-1, true), "nobody is in that rack");
    assert_eq!(preferred(&mut trio, 10, near), (-1, true), "it would not understand");
    // The near replica has been the leader once, and has deleted records that the leader still has.
    let log = trio.rigs[near].log("t", 0);
    trio.act(near, |router, step| router.replicas.trim(step, log, Offset(1)));
    trio.run(1_000);
    assert_eq!(
        preferred(&mut trio, 12, near),
        (-1, true),
        "it would be told that this is out of range, again and again"
    );
    trio.crash(near);
    trio.run(8_000);
    assert!(trio.rigs[leader].broker.leads(trio.rigs[leader].log("t", 0)), "another one died");
    assert_eq!(preferred(&mut trio, 12, near), (-1, true), "it is not in sync any more");
}
