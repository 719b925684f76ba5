//! The findings that come from the statuses of brokers.

use quipu_base::health::hidden_topics::HiddenTopics;
use quipu_base::health::problem::Problem;
use quipu_base::health::status::BrokerStatus;
use quipu_base::health::verdict::{Health, describe_effects};
use quipu_protocol::wire::messages::metadata::{
    MetadataResponse, MetadataResponsePartition, MetadataResponseTopic,
};

use super::tests::{reporting, status, well};
use crate::broker_reports::BrokerReport;

/// Returns the findings for a cluster whose voters 1, 2 and 3 have these statuses.
fn found(each: [BrokerStatus; 3]) -> Vec<(&'static str, Vec<i32>)> {
    let mut view = well();
    view.reports = (1..).zip(each.map(reporting)).collect();
    let health = Health::of(&view.observations(), &Default::default(), &Default::default());

    health.findings.into_iter().map(|finding| (finding.code.name(), finding.nodes)).collect()
}

#[test]
fn different_voter_lists_and_missing_votes_are_problems() {
    let with = |lists: [&[i32]; 3]| found(lists.map(|voters| status(voters, vec![])));

    assert_eq!(with([&[1, 2, 3]; 3]), []);
    assert_eq!(with([&[1, 2, 3], &[1, 2, 3], &[1, 2]]), [("voter_lists_differ", vec![3, 1, 2])]);
    assert_eq!(with([&[1, 2, 3, 4]; 3]), [("voter_without_vote", vec![4])]);
    assert_eq!(with([&[1, 2]; 3]), [("voter_not_listed", vec![3])]);
}

#[test]
fn problem_of_a_broker_is_a_finding_about_it() {
    for (problem, kind) in [
        (Problem::DiskStalled, "disk_stalled"),
        (Problem::LogFailing { partitions: vec![("t".into(), 0)] }, "log_failing"),
        (Problem::ClockWrong { ahead_ms: Some(864_000_000) }, "clock_wrong"),
    ] {
        let each = [vec![], vec![], vec![problem]].map(|problems| status(&[1, 2, 3], problems));
        assert_eq!(found(each), [(kind, vec![3])]);
    }
}

#[test]
fn broker_that_answers_without_a_status_is_a_problem() {
    let mut view = well();
    view.reports =
        [(1, reporting(status(&[1, 2, 3], vec![]))), (2, BrokerReport::default())].into();

    assert!(!Health::of(&view.observations(), &Default::default(), &Default::default()).is_well());
}

#[test]
fn hidden_partitions_are_judged_by_the_active_controller() {
    let with = |controller_sees_it: bool| {
        found([controller_sees_it, !controller_sees_it, false].map(|sees_it| {
            let mut hidden = HiddenTopics { partitions: 1, ..HiddenTopics::default() };
            if sees_it {
                hidden.leaderless.add([3]);
            }
            BrokerStatus { hidden: Some(hidden), ..status(&[1, 2, 3], vec![]) }
        }))
    };

    assert_eq!(with(true), [("no_leader", vec![3])]);
    assert_eq!(with(false), []);
}

#[test]
fn damage_in_many_topics_is_one_short_problem() {
    let partitions = Vec::from_iter((1_000..3_000).map(|number| (format!("t{number}"), 0)));
    let offline = MetadataResponsePartition {
        leader_id: -1,
        replica_nodes: vec![1],
        isr_nodes: vec![1],
        ..Default::default()
    };
    let topic = |(name, _): &(String, i32)| MetadataResponseTopic {
        name: Some(name.clone()),
        partitions: vec![offline.clone()],
        ..Default::default()
    };
    let metadata =
        MetadataResponse { topics: partitions.iter().map(topic).collect(), ..Default::default() };

    let mut view = well();
    view.reports.insert(1, reporting(status(&[1, 2, 3], vec![Problem::LogDamaged { partitions }])));
    let health = Health::of(&view.observations(), &metadata, &Default::default());

    let [(cause, effects)] = Vec::from_iter(health.causes())[..] else { panic!("several causes") };
    assert!(cause.text.contains("and 1990 more partitions"), "{}", cause.text);
    assert_eq!(describe_effects(effects).len(), 6);
}
