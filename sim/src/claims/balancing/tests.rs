//! For each claim about the balancer, a bad case and a near miss.

use std::collections::BTreeSet;

use quipu_base::balancer::reasons::{Exclusion, Reason};
use quipu_base::config::BrokerConfig;
use quipu_metadata::cluster::balancer::state::BalancerRecord;
use quipu_metadata::cluster::partition::PartitionChange;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::registered_broker::PeerAddress;
use quipu_protocol::ids::{BrokerId, LogId, Offset, TopicId};

use super::decisions::Decisions;
use super::outcome::Outcome;
use crate::plan::settings;
use crate::world::event_queue::Moment;

const TOPIC: TopicId = TopicId([7; 16]);
const SECOND: Moment = 1_000_000;
const NONE: [&str; 0] = [];

/// Returns brokers 1 to 6 in the racks 1, 2, 0, 1, 2, 0, and a topic with these replicas. Healing
/// begins after ten seconds, and a broker may copy one replica at once.
fn cluster(replicas: &[&[i32]], restarts_from: Option<Moment>) -> Decisions {
    let configs = [("", "on"), (".heal.after.ms", "10000"), (".moves.per.broker", "1")]
        .map(|(name, value)| (format!("quipu.balancer{name}"), value.to_owned()));
    let config = BrokerConfig::new(settings(&configs)).cluster.balancer;
    let mut decisions = Decisions::new(config, restarts_from);

    for broker in (1..=6).map(BrokerId) {
        let registered = MetadataRecord::BrokerRegistered {
            broker,
            incarnation: 1,
            at: Offset(0),
            directory: [1; 16],
            endpoints: Vec::new(),
            peer: PeerAddress { host: "h".into(), port: 1 },
            rack: Some((broker.0 % 3).to_string()),
        };
        broken(
            &mut decisions,
            0,
            &[registered, MetadataRecord::BrokerUnfenced { broker, incarnation: 1 }],
        );
    }

    let replicas = replicas.iter().map(|it| ids(it)).collect();
    let created = MetadataRecord::TopicCreated {
        id: TOPIC,
        name: "t".into(),
        replicas,
        configs: Default::default(),
    };
    broken(&mut decisions, 0, &[created]);
    decisions
}

fn ids(numbers: &[i32]) -> Vec<BrokerId> {
    numbers.iter().copied().map(BrokerId).collect()
}

/// Commits a batch, and returns the claims that it breaks.
fn broken(decisions: &mut Decisions, now: Moment, records: &[MetadataRecord]) -> Vec<&'static str> {
    let verdicts = decisions.committed(now, records.iter());
    verdicts.into_iter().filter(|(_, verdict)| verdict.is_err()).map(|(claim, _)| claim.0).collect()
}

fn changed(partition: i32, replicas: &[i32], adding: &[i32], removing: &[i32]) -> MetadataRecord {
    let change = PartitionChange {
        replicas: Some(ids(replicas)),
        adding: Some(ids(adding)),
        removing: Some(ids(removing)),
        ..PartitionChange::default()
    };
    MetadataRecord::PartitionChanged { topic: TOPIC, partition, change }
}

/// Starts to move a partition on brokers 1 and 2 from broker 2 to another one.
fn started(partition: i32, to: i32, reason: Reason) -> [MetadataRecord; 2] {
    let log = LogId { topic: TOPIC, partition };
    [changed(partition, &[1, to, 2], &[to], &[2]), BalancerRecord::MoveStarted(log, reason).into()]
}

fn excluded(broker: i32, exclusion: Exclusion) -> MetadataRecord {
    BalancerRecord::ExclusionSet(BrokerId(broker), Some(exclusion)).into()
}

#[test]
fn move_keeps_racks_and_the_factor() {
    let moved = |to, reason| broken(&mut cluster(&[&[1, 2]], None), 0, &started(0, to, reason));
    assert_eq!(moved(4, Reason::Replicas), ["R1"]);
    assert_eq!(moved(4, Reason::Drain), NONE);

    let ended = |replicas: &[i32]| {
        let mut decisions = cluster(&[&[1, 2]], None);
        broken(&mut decisions, 0, &started(0, 5, Reason::Replicas));
        broken(&mut decisions, 0, &[changed(0, replicas, &[], &[])])
    };
    assert_eq!(ended(&[1, 5, 2]), ["R1"]);
    assert_eq!(ended(&[1, 2]), NONE);
}

#[test]
fn operators_come_first() {
    let after = |record: MetadataRecord, reason| {
        let mut decisions = cluster(&[&[1, 2]], None);
        broken(&mut decisions, 0, &[record]);
        broken(&mut decisions, 0, &started(0, 5, reason))
    };
    let pinned = || BalancerRecord::Pinned(vec![LogId { topic: TOPIC, partition: 0 }]).into();

    assert_eq!(after(pinned(), Reason::Replicas), ["R2"]);
    assert_eq!(after(pinned(), Reason::Drain), NONE);
    assert_eq!(after(excluded(5, Exclusion::Maintenance), Reason::Drain), ["R2"]);
    assert_eq!(after(excluded(6, Exclusion::Maintenance), Reason::Drain), NONE);
}

#[test]
fn healing_waits() {
    let healed_at = |now| {
        let mut decisions = cluster(&[&[1, 2]], None);
        let fenced = MetadataRecord::BrokerFenced { broker: BrokerId(2), incarnation: 1 };
        broken(&mut decisions, SECOND, &[fenced]);
        broken(&mut decisions, now, &started(0, 5, Reason::Heal))
    };

    assert_eq!(healed_at(10 * SECOND), ["R3"]);
    assert_eq!(healed_at(11 * SECOND), NONE);
}

#[test]
fn nothing_moves_once_restarts_begin() {
    let moved_at =
        |now| broken(&mut cluster(&[&[1, 2]], Some(SECOND)), now, &started(0, 5, Reason::Replicas));

    assert_eq!(moved_at(SECOND), ["R4"]);
    assert_eq!(moved_at(SECOND - 1), NONE);
}

#[test]
fn topic_created_after_restarts_may_be_moved() {
    let moved_after_creation_at = |now| {
        let mut decisions = cluster(&[&[1, 2]], Some(SECOND));
        let created = MetadataRecord::TopicCreated {
            id: TopicId([8; 16]),
            name: "new".into(),
            replicas: vec![ids(&[1, 2])],
            configs: Default::default(),
        };

        broken(&mut decisions, now, &[created]);
        broken(&mut decisions, 2 * SECOND, &started(0, 5, Reason::Replicas))
    };

    assert_eq!(moved_after_creation_at(SECOND), NONE);
    assert_eq!(moved_after_creation_at(SECOND - 1), ["R4"]);
}

#[test]
fn copies_are_counted_for_each_broker() {
    let second_to = |to| {
        let mut decisions = cluster(&[&[1, 2], &[1, 2]], None);
        broken(&mut decisions, 0, &started(0, 5, Reason::Replicas));
        broken(&mut decisions, 0, &started(1, to, Reason::Replicas))
    };

    assert_eq!(second_to(5), ["R5"]);
    assert_eq!(second_to(6), NONE);
}

#[test]
fn outcome_is_even_within_racks() {
    let findings = |replicas: &[&[i32]]| {
        let decisions = cluster(replicas, None);
        let outcome = Outcome::new(&decisions.image, &BTreeSet::new());
        (outcome.uneven_topic().is_some(), outcome.shared_rack().is_some())
    };

    assert_eq!(findings(&[&[1, 2], &[1, 3]]), (true, false));
    assert_eq!(findings(&[&[1, 4]]), (false, true));
    assert_eq!(findings(&[&[1, 2], &[4, 3]]), (false, false));
}

#[test]
fn only_a_possible_drain_must_end() {
    let is_unfinished = |replicas: &[i32]| {
        let mut decisions = cluster(&[replicas], None);
        broken(&mut decisions, 0, &[excluded(1, Exclusion::Draining)]);
        Outcome::new(&decisions.image, &BTreeSet::new()).unfinished_drain().is_some()
    };

    assert!(is_unfinished(&[1, 2, 3, 4, 5]));
    assert!(!is_unfinished(&[1, 2, 3, 4, 5, 6]));
}
