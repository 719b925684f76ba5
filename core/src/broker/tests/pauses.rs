//! Brokers that are paused do not blame each other for the silence.

use super::trio::Trio;

fn fenced(trio: &Trio) -> usize {
    trio.rigs[trio.leader()]
        .broker
        .image()
        .brokers()
        .values()
        .filter(|broker| broker.fenced)
        .count()
}

/// Lets time pass in which no broker runs. Then each handles its timers before any message.
fn pause(trio: &mut Trio, ms: i64) {
    trio.now = trio.now.after_ms(ms);

    for at in trio.up() {
        trio.rigs[at].now.mono = trio.now;
        trio.rigs[at].wake();
    }
}

#[test]
fn pause_of_all_brokers_changes_no_metadata() {
    let mut trio = Trio::new();
    trio.run(1_000);
    let position = |trio: &Trio| trio.rigs[trio.leader()].broker.metadata_position();
    let before = position(&trio);

    pause(&mut trio, 1_600);
    trio.run(3_000);
    assert_eq!(position(&trio), before);
}

#[test]
fn controller_that_is_paused_again_and_again_fences_a_dead_broker() {
    let mut trio = Trio::new();
    trio.run(1_000);
    let dead = trio.others()[0];
    trio.crash(dead);

    for _ in 0..6 {
        pause(&mut trio, 600);
        trio.run(1);
    }
    assert_eq!(fenced(&trio), 1);
}
