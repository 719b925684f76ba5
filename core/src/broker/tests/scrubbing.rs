//! The scrubber reads the replicas that stay before a replication factor is lowered.

use super::batch;
use super::moving::{ask, create, moves, state};
use super::trio::Trio;

#[test]
fn unreadable_replica_holds_back_only_its_own_partition() {
    let mut trio = Trio::new();
    let mut logs = ["a", "b"].map(|topic| (create(&mut trio, topic, &[1, 2, 3], &[]), topic));
    for (_, topic) in logs {
        trio.rigs[0].produce(topic, -1, batch(&["record"]));
    }
    trio.run(1_000);

    // The scrubber takes logs in the order of their ids.
    logs.sort();
    let [(unreadable, _), (readable, _)] = logs;
    trio.rigs[0].unreadable = Some((unreadable, 0));
    for (_, topic) in logs {
        ask(&mut trio, 0, moves(topic, &[(0, Some(&[1]))]));
    }

    let factors = |trio: &Trio| [unreadable, readable].map(|it| state(trio, 0, it).replicas.len());
    trio.run(20_000);
    assert_eq!(factors(&trio), [3, 1]);

    trio.rigs[0].unreadable = None;
    trio.run(40_000);
    assert_eq!(factors(&trio), [1, 1]);
}
