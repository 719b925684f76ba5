//! Followers with a full disk retry what found no room, at intervals.

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::wire::error::ErrorCode;
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use quipu_storage::ops::StoreOp;

use super::replicas::{create, ends, leader_of};
use super::trio::Trio;
use super::{Rig, batch};

fn is_active(trio: &Trio, at: usize) -> bool {
    trio.rigs[at].broker.router.membership.quorum().is_some_and(|quorum| quorum.is_leader())
}

#[test]
fn follower_without_room_for_metadata_retries_slowly() {
    let mut trio = Trio::new();
    create(&mut trio, 0, "t", 1);
    let active = (0..3).find(|at| is_active(&trio, *at)).expect("somebody leads the quorum");
    let full = (active + 1) % 3;
    trio.rigs[full].prompt = false;
    create(&mut trio, active, "u", 1);
    let mut tries = 0;
    for _ in 0..200 {
        trio.run(10);
        let rig = &mut trio.rigs[full];
        tries += rig
            .queued
            .iter()
            .filter(|(_, op)| matches!(op, StoreOp::Append { log: LogId::METADATA, .. }))
            .count();
        rig.complete(&[LogId::METADATA]);
    }
    assert!((2..=8).contains(&tries), "in two seconds it has tried {tries} times");
    assert!(is_active(&trio, active), "it has gone on hearing its leader");
    trio.rigs[full].prompt = true;
    trio.rigs[full].complete(&[]);
    trio.run(2_000);
    assert_eq!(ends(&trio, LogId::METADATA)[full], ends(&trio, LogId::METADATA)[active]);
}

#[test]
fn follower_without_room_for_two_logs_retries_each_slowly() {
    let mut trio = Trio::new();
    let logs = ["t", "u"].map(|topic| {
        trio.create_on(topic, &[1, 2, 3]);
        trio.rigs[0].log(topic, 0)
    });
    trio.rigs[1].prompt = false;

    let mut tries = 0;
    for round in 0..200 {
        // The two logs fail in turns, so each is due while the other one waits.
        trio.rigs[0].produce(["t", "u"][round % 2], 1, batch(&["a"]));
        trio.run(10);

        let follower = &mut trio.rigs[1];
        let is_try = |op: &StoreOp| matches!(op, StoreOp::Append { log, .. } if logs.contains(log));
        tries += usize::from(follower.queued.iter().any(|(_, op)| is_try(op)));
        follower.complete(&logs);
    }

    assert!((2..=16).contains(&tries), "in two seconds it has tried {tries} times");
}

#[test]
fn follower_fetches_again_after_a_full_disk() {
    let mut trio = Trio::new();
    create(&mut trio, 0, "t", 1);
    let log = trio.rigs[0].log("t", 0);
    let leader = leader_of(&trio, 0, log).expect("somebody leads it");
    let full = (leader + 1) % 3;
    trio.rigs[full].prompt = false;
    let to = trio.rigs[leader].produce("t", 1, batch(&["a", "b"]));
    trio.run(100);
    assert_eq!(trio.rigs[leader].produced(to).error_code, ErrorCode::NONE);
    trio.rigs[full].complete(&[log]);
    trio.rigs[full].prompt = true;
    trio.rigs[full].complete(&[]);
    assert_eq!(trio.rigs[full].broker.log(log).unwrap().end(), Offset(0), "it is cut back");
    // Nothing is produced any more that would make the leader send an answer.
    trio.run(3_000);
    assert_eq!(ends(&trio, log), [(Offset(2), Offset(2)); 3]);
}

/// Lets a follower miss seven records that its leader deletes, until it has asked its disk to restart the log.
fn fall_behind_the_log_start(trio: &mut Trio, follower: usize, leader: usize, log: LogId) {
    trio.cut_off.insert(follower);
    trio.run(15_000);
    trio.rigs[leader].produce("t", -1, batch(&["a"; 7]));
    trio.run(100);
    trio.act(leader, |router, step| router.replicas.trim(step, log, Offset(7)));

    trio.cut_off.clear();
    trio.rigs[follower].prompt = false;
    for _ in 0..2_000 {
        trio.rigs[follower].complete(&[]);
        trio.run(10);
        if trio.rigs[follower].queued.iter().any(|(_, op)| matches!(op, StoreOp::Restart { .. })) {
            return;
        }
    }
    panic!("the follower does not restart its log");
}

#[test]
fn truncation_without_room_is_retried_after_a_pause() {
    for begins_anew in [false, true] {
        let mut trio = Trio::new();
        create(&mut trio, 0, "t", 1);
        let log = trio.rigs[0].log("t", 0);
        let leader = leader_of(&trio, 0, log).expect("somebody leads it");
        let follower = (leader + 1) % 3;
        if begins_anew {
            fall_behind_the_log_start(&mut trio, follower, leader, log);
        } else {
            trio.rigs[follower].prompt = false;
            trio.rigs[leader].produce("t", 1, batch(&["a", "b"]));
            trio.run(100);
        }
        let rig = &mut trio.rigs[follower];
        let is_cut =
            |rig: &Rig| rig.queued.iter().any(|(_, op)| matches!(op, StoreOp::Truncate { .. }));
        if !begins_anew {
            rig.complete(&[log]);
            assert!(is_cut(rig), "the records that found no room go");
        }
        rig.complete(&[log]);
        assert!(!is_cut(rig), "the disk is as full as before");
        rig.pass_ms(999);
        assert!(!is_cut(rig));
        rig.pass_ms(1);
        assert!(is_cut(rig));
        rig.complete(&[]);
        assert_eq!(rig.broker.log(log).unwrap().flushed(), Offset(if begins_anew { 7 } else { 0 }));
    }
}

#[test]
fn full_followers_keep_room_for_the_deletion_that_frees_them() {
    let mut trio = Trio::new();
    trio.create_on("t", &[1, 2, 3]);
    let log = trio.rigs[0].log("t", 0);

    // Less than half of the reserve of 64 MiB. The next round measures it.
    trio.rigs[1..].iter_mut().for_each(|rig| rig.free_bytes = 20 << 20);
    create(&mut trio, 0, "u", 1);
    trio.rigs[0].produce("t", 1, batch(&["a"]));
    trio.run(3_000);
    assert_eq!(trio.rigs[0].disk[&log].len(), 1);
    assert!(trio.rigs[1..].iter().all(|rig| rig.disk.get(&log).is_none_or(Vec::is_empty)));

    let topics = vec![DeleteTopicState { name: Some("t".into()), ..Default::default() }];
    trio.rigs[0].send(DeleteTopicsRequest { topics, ..Default::default() });
    trio.run(3_000);
    assert!(trio.rigs.iter().all(|rig| rig.broker.log(log).is_none()));
}
