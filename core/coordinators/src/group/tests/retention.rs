//! Offset retention (KIP-211), and the offsets of deleted topics.

use super::*;

const DAY: u64 = 24 * 3_600_000;
const CHECK: u64 = 600_000;

fn keep_alive(w: &mut World, id: &str, generation: i32, days: u64) {
    for _ in 0..days * DAY / 1_500_000 {
        w.pass(1_500_000);
        assert_eq!(w.beat("g", id, generation), ErrorCode::NONE);
    }
}

/// Creates a stable group with a session timeout of half an hour, and commits an offset for t-0.
fn patient(w: &mut World, topics: &[&str]) -> (String, i32) {
    let patient = |id: &str| JoinGroupRequest {
        session_timeout_ms: 1_800_000,
        protocols: vec![protocol("range", subscription(topics))],
        ..join("g", id)
    };
    let number = w.ask_in(3, patient(""));
    let joined = w.joined(number);
    let id = joined.member_id;
    let generation = joined.generation_id;
    w.ask(sync("g", &id, generation, &[]));
    assert_eq!(w.commit("g", &id, generation), ErrorCode::NONE);
    (id, generation)
}

#[test]
fn offsets_of_subscribed_topics_do_not_expire() {
    for (topics, expected) in [(["t"], 7), (["u"], -1)] {
        let mut w = World::quick();
        let (id, generation) = patient(&mut w, &topics);
        keep_alive(&mut w, &id, generation, 8);
        assert_eq!(w.fetched("g"), expected, "{topics:?}");
    }
}

#[test]
fn offsets_expire_seven_days_after_the_group_became_empty() {
    let mut w = World::quick();
    let (id, generation) = patient(&mut w, &["t"]);
    keep_alive(&mut w, &id, generation, 8);
    w.leave("g", &id, None);
    w.pass(7 * DAY - CHECK);
    assert_eq!(w.fetched("g"), 7);
    w.fail_over();
    w.pass(CHECK / 2);
    assert_eq!(w.fetched("g"), 7, "loading does not shorten the retention");
    w.pass(2 * CHECK);
    assert_eq!((w.fetched("g"), w.state("g").as_str()), (-1, "Dead"));
}

#[test]
fn a_group_that_just_became_empty_keeps_its_offsets() {
    let daily = GroupConfig {
        initial_rebalance_delay_ms: 0,
        offsets_retention_check_interval_ms: DAY as i64,
        ..GroupConfig::default()
    };
    let mut w = World::new(daily);
    let (id, generation) = patient(&mut w, &["t"]);
    keep_alive(&mut w, &id, generation, 9);
    w.pass(1_000_000);
    assert_eq!(w.beat("g", &id, generation), ErrorCode::NONE);
    // The broker does nothing for a day. Then the member's session timeout and the check for
    // expired offsets are handled in the same wake.
    w.stand_still(DAY);
    w.pass(1);
    assert_eq!((w.fetched("g"), w.state("g").as_str()), (7, "Empty"));
    w.pass(6 * DAY);
    assert_eq!(w.fetched("g"), 7);
    w.pass(2 * DAY);
    assert_eq!((w.fetched("g"), w.state("g").as_str()), (-1, "Dead"));
}

#[test]
fn offsets_without_a_group_expire_seven_days_after_their_commit() {
    let mut w = World::quick();
    w.commit("g", "", -1);
    w.pass(4 * DAY);
    w.commit("g", "", -1);
    w.pass(6 * DAY);
    assert_eq!(w.fetched("g"), 7);
    w.pass(DAY + CHECK);
    assert_eq!((w.fetched("g"), w.state("g").as_str()), (-1, "Dead"));
}

#[test]
fn the_retention_time_of_old_clients_survives_a_failover() {
    let mut w = World::quick();
    let request = oc::OffsetCommitRequest { retention_time_ms: 3_600_000, ..commit("g", "", -1) };
    w.ask_in(4, request);
    w.fail_over();
    w.pass(3_600_000 - CHECK);
    assert_eq!(w.fetched("g"), 7);
    w.pass(2 * CHECK);
    assert_eq!(w.fetched("g"), -1);
}

#[test]
fn the_check_for_expired_offsets_is_done_in_slices() {
    let mut w = World::quick();
    for number in 0..350 {
        w.commit(&format!("g{number}"), "", -1);
    }
    w.now.mono = w.now.mono.after_ms(CHECK as i64);
    w.now.wall.0 += 8 * DAY as i64;
    let decision = w.groups.on_wake(w.now);
    let first = decision.records.len();
    w.absorb(decision);
    assert_eq!(first, 100);
    w.pass(1);
    assert!(w.groups.shards.state(0).groups.is_empty());
}

#[test]
fn offsets_are_deleted_with_their_topic() {
    let mut w = World::with_shards(GroupConfig::default(), 5);
    for group in ["g", "h", "k"] {
        w.commit(group, "", -1);
    }
    w.topics.0.remove("t");
    let decision = w.groups.topic_deleted(w.now, "t");
    assert_eq!(decision.records.len(), 3);
    w.absorb(decision);
    w.topics.0.insert("t".into(), 4);
    assert_eq!(
        ["g", "h", "k"].map(|g| w.fetched(g)),
        [-1, -1, -1],
        "a new topic with the same name has no offsets"
    );
}

#[test]
fn loading_deletes_the_offsets_of_topics_that_no_longer_exist() {
    let mut w = World::quick();
    w.commit("g", "", -1);
    w.topics.0.remove("t");
    w.fail_over();
    w.topics.0.insert("t".into(), 4);
    assert_eq!(w.fetched("g"), -1);
    w.fail_over();
    assert_eq!(w.fetched("g"), -1);
}
