//! Broken links between live brokers: the messages on them are lost, and no request waits for them
//! to time out.

use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::error::ErrorCode;
use quipu_step::interface::Input;

use super::batch;
use super::replicas::{create, leader_of};
use super::trio::Trio;

/// Three brokers that share a topic, its leader, and a follower.
fn shared() -> (Trio, usize, usize) {
    let mut trio = Trio::new();
    create(&mut trio, 0, "t", 1);
    let leader = leader_of(&trio, 0, trio.rigs[0].log("t", 0)).expect("somebody leads it");
    trio.run(1_000);
    (trio, leader, (leader + 1) % 3)
}

#[test]
fn broken_peer_link_does_not_delay_writes() {
    for is_answer in [true, false] {
        let (mut trio, leader, follower) = shared();
        let (from, to) = if is_answer { (leader, follower) } else { (follower, leader) };
        trio.unheard = Some((from, to));
        let written = trio.rigs[leader].produce("t", -1, batch(&["a"]));
        trio.run(5);
        assert!(
            !trio.rigs[leader].replies.contains_key(&written),
            "one disk lacks it, or is not known to have it"
        );
        trio.unheard = None;
        trio.rigs[from].now.mono = trio.now;
        trio.rigs[from].step(Input::Unlinked { broker: BrokerId(to as i32 + 1) });
        trio.run(5);
        assert_eq!(trio.rigs[leader].produced(written).error_code, ErrorCode::NONE, "{is_answer}");
    }
}

#[test]
fn last_broker_stops_before_docker_would_kill_it() {
    let mut trio = Trio::new();
    [1, 2].into_iter().for_each(|at| trio.crash(at));
    trio.rigs[0].step(Input::Stop);
    trio.run(1_000);
    assert!(trio.rigs[0].broker.is_ready(), "the others may only be slow");
    trio.run(7_000);
    assert!(!trio.rigs[0].broker.is_ready());
}
