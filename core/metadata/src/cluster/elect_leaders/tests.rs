//! Elections on request, elections for leaderless partitions, and the return of leadership to
//! preferred leaders.

use super::*;
use crate::cluster::records::ConfigOwner;
use crate::cluster::tests::{Stage, code, parts};

#[test]
fn preferred_leader_is_elected_on_request() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[1, 2]], &[]);
    let ask = |stage: &Stage| elect(&stage.view(), "t", 0, Election::Preferred);
    assert_eq!(code(ask(&stage)), ErrorCode::ELECTION_NOT_NEEDED);
    stage.fence(1);
    stage.beat(1, 1);
    assert_eq!(
        code(ask(&stage)),
        ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE,
        "it has not caught up"
    );
    stage.fold(grown(&stage, &[1, 2]));
    let record = ask(&stage).unwrap();
    stage.fold([record]);
    assert_eq!(stage.state("t", 0).leader, Some(BrokerId(1)));
    assert_eq!(
        code(elect(&stage.view(), "t", 1, Election::Preferred)),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
}

/// Returns the record that changes the ISR of partition 0 of `t`, as its leader would request it.
fn grown(stage: &Stage, isr: &[i32]) -> Option<MetadataRecord> {
    let place = stage.view().find("t", 0)?;
    let target = Target { isr: isr.iter().copied().map(BrokerId).collect(), ..Target::of(place.2) };
    stage.view().change(place, target, None)
}

#[test]
fn requested_unclean_election_needs_leaderless_partition() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[1, 2]], &[]);
    let ask = |stage: &Stage| elect(&stage.view(), "t", 0, Election::Unclean);
    assert_eq!(code(ask(&stage)), ErrorCode::ELECTION_NOT_NEEDED);
    stage.fence(2);
    stage.fence(1);
    assert_eq!(code(ask(&stage)), ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE);
    stage.beat(2, 1);
    assert_eq!(parts(stage.state("t", 0)), (None, vec![], vec![1]));
    let record = ask(&stage).unwrap();
    stage.fold([record]);
    assert_eq!(parts(stage.state("t", 0)), (Some(2), vec![2], vec![]));
}

#[test]
fn unclean_elections_are_off_unless_the_topic_allows_them() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[1, 2]], &[]);
    stage.fence(2);
    stage.fence(1);
    stage.beat(2, 1);
    assert_eq!(elect_leaderless(&stage.view(), 10), []);
    let id = stage.image.topic("t").unwrap().id;
    stage.fold([MetadataRecord::ConfigSet {
        of: ConfigOwner::Topic(id),
        name: "unclean.leader.election.enable".into(),
        value: Some("true".into()),
    }]);
    assert_eq!(elect_leaderless(&stage.view(), 0), []);
    let records = elect_leaderless(&stage.view(), 10);
    stage.fold(records);
    assert_eq!(parts(stage.state("t", 0)), (Some(2), vec![2], vec![]));
}

#[test]
fn lower_min_isr_clears_elr() {
    let mut stage = Stage::new(&[1, 2]);
    stage.topic("t", &[&[1, 2]], &[("min.insync.replicas", "2")]);
    stage.fence(2);
    assert_eq!(parts(stage.state("t", 0)), (Some(1), vec![1], vec![2]));
    assert_eq!(settle_eligible(&stage.view()), []);
    let id = stage.image.topic("t").unwrap().id;
    stage.fold([MetadataRecord::ConfigSet {
        of: ConfigOwner::Topic(id),
        name: "min.insync.replicas".into(),
        value: Some("1".into()),
    }]);
    let records = settle_eligible(&stage.view());
    stage.fold(records);
    assert_eq!(parts(stage.state("t", 0)), (Some(1), vec![1], vec![]));
}

#[test]
fn rebalance_restores_preferred_leaders_in_limited_steps() {
    let mut stage = Stage::new(&[1, 2, 3]);
    let one: &[i32] = &[1, 2];
    stage.topic("t", &[one; 4], &[]);
    stage.topic("u", &[&[3, 2], &[3, 2], &[3, 2], &[3, 2], &[3, 2]], &[]);
    let led_by_two = |stage: &mut Stage, topic: &str, partition| {
        let place = stage.view().find(topic, partition).unwrap();
        let change = crate::cluster::partition::PartitionChange {
            leader: Some(Some(BrokerId(2))),
            ..Default::default()
        };
        let record = MetadataRecord::PartitionChanged { topic: place.0.id, partition, change };
        stage.fold([record]);
    };
    (0..3).for_each(|p| led_by_two(&mut stage, "t", p));
    led_by_two(&mut stage, "u", 0);
    assert_eq!(
        rebalance(&stage.view(), 20, 100, |_| true).len(),
        3,
        "1 misses 75 %, 3 misses 20 %"
    );
    assert_eq!(rebalance(&stage.view(), 19, 100, |_| true).len(), 4);
    assert_eq!(rebalance(&stage.view(), 0, 2, |_| true).len(), 2);
    let records = rebalance(&stage.view(), 0, 100, |_| true);
    stage.fold(records);
    assert!(stage.image.partitions().all(|(.., state)| state.has_preferred_leader()));
}
