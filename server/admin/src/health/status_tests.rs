//! The findings that come from the statuses of brokers.

use quipu_base::health::problem::Problem;
use quipu_base::health::status::BrokerStatus;
use quipu_base::health::verdict::Health;

use super::tests::{reporting, status, well};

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
