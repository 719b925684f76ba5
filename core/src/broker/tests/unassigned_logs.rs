//! A log that has moved away stays until the new replicas have read theirs, and returns if it is
//! assigned again.

use quipu_base::health::problem::Problem;
use quipu_protocol::ids::LogId;

use super::batch;
use super::moving::{ask, create, moves, state};
use super::trio::Trio;

/// Returns a cluster whose only record has moved from the first broker to the second, which cannot
/// read it.
fn moved_to_unreadable_disk() -> (Trio, LogId) {
    let mut trio = Trio::new();
    let log = create(&mut trio, "t", &[1], &[]);
    trio.rigs[0].produce("t", -1, batch(&["record"]));
    trio.rigs[1].unreadable = Some((log, 0));

    ask(&mut trio, 0, moves("t", &[(0, Some(&[2]))]));
    trio.run(5_000);
    assert!(trio.rigs[1].broker.leads(log) && !state(&trio, 0, log).is_reassigning());
    (trio, log)
}

#[test]
fn log_stays_until_the_new_replica_has_read_its_own() {
    let (mut trio, log) = moved_to_unreadable_disk();
    let note = Problem::LogsUnassigned { partitions: vec![("t".into(), 0)] };

    trio.crash(0);
    trio.restart(0);
    trio.run(90_000);
    assert!(trio.rigs[0].disk.contains_key(&log) && trio.problems(0).contains(&note));

    trio.rigs[1].unreadable = None;
    trio.run(40_000);
    assert!(!trio.rigs[0].disk.contains_key(&log) && !trio.rigs[0].set_aside.contains(&log));
    assert!(!trio.problems(0).contains(&note));
}

#[test]
fn log_returns_with_its_records() {
    let (mut trio, log) = moved_to_unreadable_disk();

    // Without its memory, the leader could not send the record.
    trio.crash(1);
    trio.restart(1);
    trio.run(20_000);
    ask(&mut trio, 0, moves("t", &[(0, Some(&[1]))]));
    trio.run(5_000);

    assert!(trio.rigs[0].broker.leads(log));
    assert_eq!(trio.rigs[0].disk[&log].len(), 1);
}

#[test]
fn cancelled_copy_stays_while_a_replica_is_out_of_sync() {
    let mut trio = Trio::new();
    let log = create(&mut trio, "t", &[1, 3], &[]);
    trio.rigs[0].produce("t", -1, batch(&["record"]));
    trio.run(1_000);
    trio.crash(2);
    trio.run(20_000);

    ask(&mut trio, 0, moves("t", &[(0, Some(&[1, 2, 3]))]));
    ask(&mut trio, 0, moves("t", &[(0, None)]));
    trio.run(20_000);
    assert_eq!(state(&trio, 0, log).replicas.len(), 2);
    assert_eq!(trio.rigs[1].disk[&log].len(), 1);

    trio.restart(2);
    trio.run(20_000);
    assert!(!trio.rigs[1].disk.contains_key(&log));
}
