//! Scenarios that random faults seldom produce, with brokers, a controller and messages in flight.

use quipu_protocol::ids::{BrokerId, LogId, Offset};

use super::node::{ReplicaRole, log_id};
use super::world::{CONTROLLER, Flight, Talk, World};
use crate::replica::messages::FetchResult;

const MS: i64 = 1;

fn log() -> LogId {
    log_id(0)
}

/// Starts three brokers that are all in sync and have one record. Returns the leader and the
/// followers.
fn settled(seed: u64) -> (World, i32, [i32; 2]) {
    let mut world = World::new(3, 1, seed);
    world.run(3_000);
    let leader = world.leader(log()).expect("a leader");
    assert!(world.produce(leader, log()));
    world.run(1_000);
    assert_eq!(committed(&world), 1);
    let others: Vec<i32> = (1..=3).filter(|id| *id != leader).collect();
    (world, leader, others.try_into().expect("two of them"))
}

fn committed(world: &World) -> usize {
    world.ghosts[&log()].committed.len()
}

fn isr(world: &World) -> Vec<i32> {
    let mut isr: Vec<i32> =
        world.controller.image.partitions[&log()].isr.iter().map(|id| id.0).collect();
    isr.sort_unstable();
    isr
}

/// Ends all faults and checks that all replicas become equal.
fn ends_well(mut world: World) -> World {
    world.heal();
    world.run(15_000);
    let leader = world.leader(log()).expect("a leader");
    assert!(world.produce(leader, log()));
    world.run(1_000);
    world.check_converged();
    world
}

/// Removes matching messages in flight from the network.
fn intercept(world: &mut World, which: impl Fn(&Flight) -> bool) -> Vec<Flight> {
    let keys: Vec<_> =
        world.flights.iter().filter(|(_, f)| which(f)).map(|(key, _)| *key).collect();
    keys.into_iter().map(|key| world.flights.remove(&key).expect("it is there")).collect()
}

#[test]
fn isolated_leader_truncates_by_epoch() {
    // KIP-101: no committed record is truncated, even if the old leader knows an older high
    // watermark.
    let (mut world, old, _) = settled(1);
    world.cut_off(old);
    (0..3).for_each(|_| assert!(world.produce(old, log())));
    world.run(4_000);
    let new = world.leader(log()).expect("another leader");
    assert_ne!(new, old);
    (0..2).for_each(|_| assert!(world.produce(new, log())));
    world.run(500);
    assert_eq!(committed(&world), 3);
    let world = ends_well(world);
    assert_eq!((world.seen.cuts, committed(&world)), (1, 4));
}

#[test]
fn follower_with_old_high_watermark_keeps_its_records() {
    // KIP-101: the follower restarts before it learns that its records are committed, and then the
    // leader dies.
    let (mut world, leader, [one, other]) = settled(2);
    world.crash(other, false);
    world.run(3_000);
    assert!(world.produce(leader, log()));
    while committed(&world) < 2 {
        world.run(MS);
    }
    assert!(world.replica(one, log()).log.high_watermark() < Offset(2), "it has not heard");
    world.crash(one, true);
    world.start(one);
    world.run(2_000);
    assert_eq!(isr(&world).len(), 2);
    world.crash(leader, true);
    world.run(4_000);
    assert_eq!((world.leader(log()), world.seen.cuts), (Some(one), 0));
    assert_eq!(committed(&ends_well(world)), 3);
}

#[test]
fn duplicate_diverging_answer_does_not_truncate() {
    let (mut world, old, _) = settled(3);
    world.cut_off(old);
    (0..3).for_each(|_| assert!(world.produce(old, log())));
    world.run(4_000);
    world.cuts.clear();
    let diverging = |f: &Flight| {
        let Talk::Answer(answer) = &f.talk else { return false };
        answer.partitions.iter().any(|(_, answer)| matches!(answer.news, FetchResult::Diverging(_)))
    };
    let stale = loop {
        if let Some(found) = intercept(&mut world, diverging).pop() {
            break found;
        }
        world.run(MS);
    };
    let copy = |f: &Flight| Flight { from: f.from, to: f.to, talk: f.talk.clone() };
    world.fly(world.now, copy(&stale));
    world.run(2_000);
    let leader = world.leader(log()).expect("a leader");
    (0..4).for_each(|_| assert!(world.produce(leader, log())));
    world.run(1_000);
    assert_eq!((world.seen.cuts, isr(&world).len()), (1, 3));
    let end = world.replica(old, log()).log.end();
    world.fly(world.now, copy(&stale));
    world.run(100);
    assert_eq!((world.seen.cuts, world.replica(old, log()).log.end()), (1, end));
    // The same holds for its next run, which uses the same fetch numbers.
    world.crash(old, true);
    world.start(old);
    for _ in 0..200 {
        world.fly(world.now, copy(&stale));
        world.run(MS);
    }
    assert_eq!((world.seen.cuts, world.replica(old, log()).log.end()), (1, end));
    ends_well(world);
}

#[test]
fn high_watermark_waits_for_follower_joining_the_isr() {
    // KIP-497: a proposal adds a replica, the replica dies, and the controller still accepts the
    // proposal.
    let (mut world, leader, [_, away]) = settled(4);
    world.crash(away, false);
    world.run(4_000);
    assert_eq!(isr(&world).len(), 2);
    world.start(away);
    let expands = |f: &Flight| matches!(&f.talk, Talk::Propose(_, _, p) if p.isr.len() == 3);
    let proposal = loop {
        if let Some(found) = intercept(&mut world, expands).pop() {
            break found;
        }
        world.run(MS);
    };
    world.cuts.insert((leader, CONTROLLER));
    let before = committed(&world);
    world.node(away).paused = world.now.after_ms(1_500);
    assert!(world.produce(leader, log()));
    world.run(600);
    assert_eq!(committed(&world), before, "it may be in sync already");
    world.fly(world.now, proposal);
    world.run(MS * 5);
    assert_eq!(isr(&world).len(), 3);
    world.crash(leader, true);
    assert_eq!(
        committed(&ends_well(world)),
        before + 1 + 1,
        "what the leader had is not lost either"
    );
}

#[test]
fn high_watermark_waits_for_proposed_replicas() {
    // The replica is fenced and returns before the proposal arrives. The partition epoch stays the
    // same in that time.
    let (mut world, leader, [_, away]) = settled(12);
    world.crash(away, false);
    world.run(4_000);
    world.start(away);
    let expands = |f: &Flight| matches!(&f.talk, Talk::Propose(_, _, p) if p.isr.len() == 3);
    let proposal = loop {
        if let Some(found) = intercept(&mut world, expands).pop() {
            break found;
        }
        world.run(MS);
    };
    world.cuts.extend([(leader, CONTROLLER), (away, CONTROLLER)]);
    world.node(away).paused = world.now.after_ms(600);
    world.controller.fence(BrokerId(away));
    world.announce();
    world.run(20);
    let before = committed(&world);
    assert!(world.produce(leader, log()));
    world.run(400);
    assert_eq!(committed(&world), before);
    world.cuts.clear();
    world.cuts.insert((leader, away));
    world.run(600);
    assert!(world.controller.image.alive.contains_key(&BrokerId(away)));
    world.fly(world.now, proposal);
    world.run(MS * 5);
    assert_eq!(isr(&world).len(), 3);
    ends_well(world);
}

#[test]
fn isr_proposal_of_previous_leader_is_refused() {
    let (mut world, leader, [_, away]) = settled(5);
    world.crash(away, false);
    let shrinks = |f: &Flight| matches!(&f.talk, Talk::Propose(_, _, p) if p.isr.len() < 3);
    world.cuts.insert((away, CONTROLLER));
    assert!(world.produce(leader, log()));
    world.run(1_900);
    world.start(away);
    world.cuts.clear();
    world.node(away).slow_us = 9_000_000;
    for _ in 0..50 {
        world.produce(leader, log());
        world.run(100);
    }
    let mut late = intercept(&mut world, shrinks);
    world.controller.move_leader(log(), 1);
    world.announce();
    late.into_iter().for_each(|flight| world.fly(world.now, flight));
    world.run(500);
    let next = world.leader(log()).expect("a leader");
    late = intercept(&mut world, |f| matches!(f.talk, Talk::Propose(..)));
    world.controller.move_leader(log(), 1);
    world.announce();
    late.into_iter().for_each(|flight| world.fly(world.now, flight));
    world.run(500);
    assert!(world.produce(next, log()) || world.leader(log()) != Some(next));
    ends_well(world);
}

#[test]
fn last_in_sync_replica_keeps_committed_records_after_power_loss() {
    // The replica has flushed all records that it has acknowledged alone. Records that it has not
    // flushed were never committed.
    let (mut world, leader, others) = settled(6);
    others.into_iter().for_each(|id| world.crash(id, true));
    world.run(3_000);
    assert_eq!(isr(&world), [leader]);
    assert!(world.produce(leader, log()));
    world.run(100);
    assert_eq!(committed(&world), 2);
    world.node(leader).slow_us = 60_000_000;
    (0..5).for_each(|_| assert!(world.produce(leader, log())));
    world.run(100);
    assert_eq!(committed(&world), 2);
    world.crash(leader, true);
    others.into_iter().for_each(|id| world.start(id));
    world.run(5_000);
    assert_eq!(world.leader(log()), None, "the others lack what is committed");
    let world = ends_well(world);
    assert!(committed(&world) >= 3);
}

#[test]
fn follower_below_leaders_log_start_restarts_its_log() {
    let (mut world, leader, [_, away]) = settled(7);
    world.crash(away, false);
    world.run(3_000);
    (0..5).for_each(|_| assert!(world.produce(leader, log())));
    world.run(1_000);
    world.trim(leader, log());
    world.start(away);
    world.run(3_000);
    assert_eq!((world.seen.restarts, world.replica(away, log()).log.start()), (1, Offset(6)));
    assert_eq!(isr(&world).len(), 3);
    ends_well(world);
}

#[test]
fn restarted_log_joins_isr_only_when_durable() {
    let (mut world, leader, [_, away]) = settled(8);
    world.crash(away, false);
    world.run(3_000);
    (0..5).for_each(|_| assert!(world.produce(leader, log())));
    world.run(1_000);
    world.trim(leader, log());
    world.node(away).slow_us = 1_000_000_000;
    world.start(away);
    world.run(1_000);
    // This holds in the next epoch, too.
    world.controller.move_leader(log(), 0);
    world.announce();
    world.run(2_000);
    assert_eq!((world.seen.restarts, isr(&world).len()), (1, 2));
    world.crash(away, true);
    ends_well(world);
}

#[test]
fn replica_with_stalled_disk_leaves_isr_and_returns() {
    let (mut world, leader, [_, slow]) = settled(9);
    world.node(slow).slow_us = 60_000_000;
    for _ in 0..10 {
        assert!(world.produce(leader, log()));
        world.run(500);
    }
    assert_eq!(isr(&world).len(), 2);
    assert!(world.replica(slow, log()).log.end() > world.replica(slow, log()).log.flushed());
    assert!(committed(&world) >= 10, "the others go on");
    world.crash(slow, true);
    ends_well(world);
}

#[test]
fn restarted_leader_gets_a_new_epoch() {
    // The records that were not flushed are lost. In the same epoch, their offsets could hold other
    // records.
    let (mut world, leader, _) = settled(10);
    world.node(leader).slow_us = 60_000_000;
    (0..3).for_each(|_| assert!(world.produce(leader, log())));
    world.run(20);
    let epoch = world.controller.image.partitions[&log()].epoch;
    world.crash(leader, true);
    world.start(leader);
    world.node(leader).slow_us = 3_000;
    world.run(2_000);
    assert!(world.controller.image.partitions[&log()].epoch > epoch);
    let leads = |id: i32| matches!(world.replica(id, log()).role, ReplicaRole::Leads(_));
    assert_eq!((1..=3).filter(|id| leads(*id)).count(), 1);
    assert!(
        world.controller.image.partitions[&log()].leader.is_some_and(|id| id != BrokerId(leader))
    );
    ends_well(world);
}

#[test]
fn single_replica_commits_nothing_below_min_isr() {
    let (mut world, leader, others) = settled(11);
    world.min_isr = 2;
    assert!(world.produce(leader, log()));
    others.into_iter().for_each(|id| world.crash(id, true));
    let before = committed(&world);
    world.run(5_000);
    assert_eq!((isr(&world), committed(&world)), (vec![leader], before));
    assert!(!world.produce(leader, log()), "nor does it take anything");
    ends_well(world);
}
