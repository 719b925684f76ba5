//! Scenarios with whole quorums that random faults seldom produce.

use super::world::{TIMES, World};

/// Starts a quorum with a leader and a record that all voters have.
fn settled(voters: i32, seed: u64) -> (World, i32) {
    let mut world = World::new(voters, 0, seed);
    world.run(8_000);
    let leader = world.leader().expect("a leader");
    world.propose(leader);
    world.run(1_000);
    (world, leader)
}

fn others(of: i32, voters: i32) -> Vec<i32> {
    (1..=voters).filter(|id| *id != of).collect()
}

#[test]
fn a_quorum_forms_only_with_all_of_its_voters() {
    let mut world = World::new(3, 0, 1);
    world.crash(3);
    world.run(20_000);
    assert_eq!(world.leader(), None, "the third could have been wiped");
    world.start(3);
    world.run(8_000);
    assert!(world.leader().is_some());
}

#[test]
fn wiped_voter_has_no_vote() {
    let (mut world, leader) = settled(3, 2);
    let [behind, wiped] = others(leader, 3)[..] else { unreachable!("three of them") };
    // The next record is committed on the leader and on the node that will be wiped.
    world.cut_off(behind);
    world.propose(leader);
    world.run(1_000);
    assert_eq!(world.committed.len(), 3);
    world.crash(leader);
    world.crash(wiped);
    world.wipe(wiped);
    world.start(wiped);
    world.cuts.clear();
    world.run(30_000);
    assert_eq!(
        world.leader(),
        None,
        "a majority of nodes, but not of those that formed the quorum"
    );
    world.start(leader);
    world.run(10_000);
    assert_eq!(world.leader(), Some(leader), "who has it all");
}

#[test]
fn leader_without_majority_steps_down_and_truncates() {
    let (mut world, leader) = settled(3, 3);
    world.cut_off(leader);
    world.propose(leader);
    world.run(2_500);
    assert!(world.process(leader).quorum.is_leader(), "it has not missed them for long enough");
    world.run(800);
    assert!(!world.process(leader).quorum.is_leader(), "one and a half fetch time-outs");
    world.run(8_000);
    let next = world.leader().expect("the others have elected one");
    assert_ne!(next, leader);
    world.propose(next);
    world.cuts.clear();
    world.run(10_000);
    let end = world.process(next).log.end();
    assert_eq!(
        (world.process(leader).log.end(), world.process(leader).log.high_watermark()),
        (end, end)
    );
    assert_eq!(world.truncations, 1);
}

#[test]
fn returning_node_does_not_disturb_the_leader() {
    let (mut world, leader) = settled(3, 4);
    let away = others(leader, 3)[0];
    let epoch = world.process(leader).quorum.epoch();
    world.cut_off(away);
    world.run(30_000);
    world.cuts.clear();
    world.run(5_000);
    assert_eq!((world.leader(), world.process(leader).quorum.epoch()), (Some(leader), epoch));
    assert_eq!(world.process(away).quorum.leader().map(|id| id.0), Some(leader));
}

#[test]
fn resigning_leader_is_replaced_at_once() {
    let (mut world, leader) = settled(5, 5);
    world.resign(leader);
    world.run(100);
    let next = world.leader().expect("no time-out was waited for");
    assert_ne!(next, leader);
    assert!(world.process(leader).quorum.next_deadline().is_some());
}

#[test]
fn refused_connections_start_an_election_early() {
    for (voters, seed) in [(3, 7), (5, 8)] {
        let (mut world, leader) = settled(voters, seed);
        world.crash(leader);
        others(leader, voters).into_iter().for_each(|id| world.lost(id, leader));
        world.run(300);
        let next = world.leader().expect("no time-out was waited for");
        world.propose(next);
        world.run(300);
        let log = &world.process(next).log;
        assert_eq!((log.high_watermark(), next == leader), (log.end(), false));
    }
}

#[test]
fn voters_stand_for_election_one_after_another() {
    for seed in 10..40 {
        let (mut world, leader) = settled(3, seed);
        let epoch = world.process(leader).quorum.epoch();
        world.late = 0;
        // The answers to the parked fetches are sent at the same time.
        world.propose(leader);
        world.run(100);
        world.crash(leader);
        world.run(TIMES.fetch.as_millis() as i64 + 300);
        let next =
            world.leader().unwrap_or_else(|| panic!("nobody was elected at once, seed {seed}"));
        assert_eq!(world.process(next).quorum.epoch().0, epoch.0 + 1, "seed {seed}");
    }
}

#[test]
fn leader_with_majority_stays_despite_failed_connections() {
    let (mut world, leader) = settled(3, 9);
    let epoch = world.process(leader).quorum.epoch();
    let wrong = others(leader, 3)[0];
    world.lost(wrong, leader);
    world.run(5_000);
    assert_eq!((world.leader(), world.process(leader).quorum.epoch()), (Some(leader), epoch));
    assert_eq!(
        world.process(wrong).quorum.leader().map(|id| id.0),
        Some(leader),
        "it follows it again"
    );
}

#[test]
fn observer_finds_its_leader_again_without_new_records() {
    let mut world = World::new(3, 1, 11);
    world.run(8_000);
    let leader = world.leader().expect("a leader");
    world.propose(leader);
    world.run(1_000);
    assert!(world.process(4).quorum.has_leader());
    world.lost(4, leader);
    assert!(!world.process(4).quorum.has_leader());
    world.run(2_000);
    assert!(world.process(4).quorum.has_leader(), "it asks more often than a fetch is parked");
}

#[test]
fn record_commits_after_a_majority_has_flushed() {
    let (mut world, leader) = settled(3, 6);
    let [one, other] = others(leader, 3)[..] else { unreachable!("three of them") };
    world.node(one).slow_us = 1_000_000;
    world.cut_off(other);
    // The first write to the slow disk takes a while, and the second waits for it.
    world.propose(leader);
    world.propose(leader);
    world.run(20);
    let log = &world.process(leader).log;
    let theirs = &world.process(one).log;
    assert_eq!(
        (log.flushed(), theirs.end()),
        (log.end(), log.end()),
        "both have it, one of them not on disk"
    );
    assert!(log.high_watermark() < log.end());
    world.run(2_200);
    assert_eq!(world.process(leader).log.high_watermark(), world.process(leader).log.end());
}
