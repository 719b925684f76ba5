//! Replication while the leader's disk cannot be read for a follower.

use quipu_protocol::ids::Offset;
use quipu_step::interface::Note;

use super::batch;
use super::replicas::{create, ends, leader_of};
use super::trio::Trio;

#[test]
fn failed_reads_for_a_follower_are_retried_and_reported_rarely() {
    let mut trio = Trio::with(&[("quipu.hot.tail.bytes", "1")]);
    create(&mut trio, 0, "t", 1);
    let log = trio.rigs[0].log("t", 0);
    let leader = leader_of(&trio, 0, log).expect("somebody leads it");
    let behind = (leader + 1) % 3;
    trio.crash(behind);
    trio.run(3_000);
    for _ in 0..5 {
        trio.rigs[leader].produce("t", -1, batch(&["a"]));
        trio.run(300);
    }
    trio.rigs[leader].unreadable = Some((log, 0));
    trio.restart(behind);
    trio.run(5_000);
    let (_, tried) = trio.rigs[leader].unreadable.take().expect("set above");
    assert!(
        (2..=60).contains(&tried),
        "tried {tried} times in five seconds, with a backoff of 100 ms"
    );
    let said =
        |note: &&Note| matches!(note, Note::Warn(w) if w.contains("cannot be read for a follower"));
    assert_eq!(trio.rigs[leader].notes.iter().filter(said).count(), 5, "and no more");
    assert!(ends(&trio, log)[behind].1 < Offset(5));
    trio.run(1_000);
    assert_eq!(ends(&trio, log), [(Offset(5), Offset(5)); 3], "the disk reads again");
}
