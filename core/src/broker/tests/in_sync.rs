//! Brokers may have different values of `min.insync.replicas`: no acknowledged record depends on
//! that.

use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::wire::error::ErrorCode;

use super::batch;
use super::replicas::{create, ends, leader_of};
use super::trio::Trio;

/// Makes a broker the active controller.
fn make_active(trio: &mut Trio, at: usize) {
    for _ in 0..50 {
        let leader = trio.leader();
        if leader == at {
            return;
        }
        trio.act(leader, |router, step| {
            router.membership.resign(&mut router.metadata, &mut router.replicas, step)
        });
        trio.run(2_000);
    }
    panic!("broker {} is never elected", at + 1);
}

#[test]
fn commit_waits_for_every_replica_that_may_be_elected() {
    // As during a rolling restart that changes the config: the first broker requires one replica,
    // the last one all three.
    let mut trio = Trio::with(&[("min.insync.replicas", "{id}")]);
    make_active(&mut trio, 2);
    create(&mut trio, 0, "t", 3);
    let logs = (0..3).map(|partition| trio.rigs[0].log("t", partition));
    let log =
        logs.into_iter().find(|log| leader_of(&trio, 0, *log) == Some(0)).expect("it leads one");
    trio.crash(1);
    trio.run(12_000);
    let state = trio.rigs[0].broker.image().partition(log).unwrap().clone();
    assert_eq!(
        (state.isr.len(), &state.elr[..]),
        (2, &[BrokerId(2)][..]),
        "the controller may elect it yet"
    );
    let to = trio.rigs[0].produce_in("t", log.partition, -1, Ok(batch(&["a"])));
    trio.run(1_000);
    let told = trio.rigs[0].produced(to);
    assert_eq!(told.error_code, ErrorCode::NOT_ENOUGH_REPLICAS, "{told:?}");
    let to = trio.rigs[0].produce_in("t", log.partition, 1, Ok(batch(&["a"])));
    trio.run(1_000);
    assert_eq!(trio.rigs[0].produced(to).error_code, ErrorCode::NONE);
    assert_eq!(ends(&trio, log)[0], (Offset(0), Offset(1)), "it is on disk, and not committed");
    trio.restart(1);
    trio.run(12_000);
    assert_eq!(ends(&trio, log)[0], (Offset(1), Offset(1)));
}
