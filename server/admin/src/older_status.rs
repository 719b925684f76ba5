//! The status of a broker whose release reports it only as separate configs.

use quipu_base::health::problem::Problem;
use quipu_base::health::status::BrokerStatus;

use crate::broker_reports::BrokerReport;

/// Returns the status in a report, or what the report's other fields say.
pub(crate) fn status_of(report: &BrokerReport) -> BrokerStatus {
    report.status.clone().unwrap_or_else(|| BrokerStatus {
        voters: report.voters.clone(),
        quorum_voters: report.quorum_voters.clone(),
        offsets_factor: report.offsets_factor,
        restore_point_age_ms: None,
        scrub_age_ms: None,
        delete_delay_ms: None,
        is_cordoned: false,
        problems: of_machine(report).into_iter().flatten().chain(of_lists(report)).collect(),
    })
}

fn of_machine(report: &BrokerReport) -> [Option<Problem>; 9] {
    let clock = report.clock_ahead_ms.zip(report.clock_limit_ms);
    let clock = clock.filter(|(ahead, most)| ahead.is_none_or(|ms| ms.saturating_abs() > *most));
    let disk = report.disk.filter(|(free, reserve)| free < reserve);

    let failing = Vec::from_iter(report.failing.iter().cloned());
    let damaged = Vec::from_iter(report.damaged.iter().cloned());
    let logs = report.unclaimed_logs.clone();
    let others = report.set_aside.clone();

    [
        clock.map(|(ahead_ms, _)| Problem::ClockWrong { ahead_ms }),
        disk.map(|(free, reserve)| Problem::DiskFull {
            free_bytes: free.unsigned_abs(),
            reserve_bytes: reserve.unsigned_abs(),
            directory: None,
            led: Vec::new(),
        }),
        report.is_stalled.then_some(Problem::DiskStalled),
        report.is_scrub_behind.then_some(Problem::ScrubBehind),
        report.is_cleanup_paused.then_some(Problem::CleanupPaused),
        (!failing.is_empty()).then_some(Problem::LogFailing { partitions: failing }),
        (!damaged.is_empty()).then_some(Problem::LogDamaged { partitions: damaged }),
        (!logs.is_empty()).then_some(Problem::LogsSetAside { paths: logs }),
        (!others.is_empty()).then_some(Problem::RecordsSetAside { paths: others }),
    ]
}

fn of_lists(of: &BrokerReport) -> Vec<Problem> {
    let mut all = Vec::new();
    let mut add = |reports: &[String], problem: fn(String) -> Problem| {
        all.extend(reports.iter().cloned().map(problem));
    };

    add(&of.offline_dirs, |report| Problem::LogDirOffline { report, led: Vec::new() });
    add(&of.remote_problems, |report| Problem::RemoteStorage { report });
    add(&of.losses, |report| Problem::RecordsLost { partition: None, report });
    add(&of.ahead, |report| Problem::LeaderLacksRecords { partition: None, report });
    add(&of.diverged, |report| Problem::RecordsDiverged { partition: None, report });
    add(&of.differences, |report| Problem::SettingsDiffer { report });

    all.extend(of.in_maintenance.iter().map(|id| Problem::InMaintenance { broker: *id }));
    all.extend(of.decommissioning.iter().map(|id| Problem::Decommissioning { broker: *id }));
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::tests::well;
    use quipu_base::health::verdict::Health;

    fn settings(voters: &[i32], clock_ahead_ms: i64) -> BrokerReport {
        let voters = voters.iter().copied().collect();
        BrokerReport {
            voters,
            clock_ahead_ms: Some(Some(clock_ahead_ms)),
            clock_limit_ms: Some(60_000),
            ..BrokerReport::default()
        }
    }

    /// Returns the findings for a cluster whose voters 1, 2 and 3 have these settings.
    fn found(each: [BrokerReport; 3]) -> Vec<(&'static str, Vec<i32>)> {
        let mut view = well();
        view.reports = (1..).zip(each).collect();
        let health = Health::of(&view.observations(), &Default::default(), &Default::default());

        health.findings.into_iter().map(|finding| (finding.kind, finding.nodes)).collect()
    }

    #[test]
    fn equal_voter_lists_are_healthy() {
        assert_eq!(found([1, 2, 3].map(|_| settings(&[1, 2, 3], 40))), []);
    }

    #[test]
    fn different_voter_lists_and_missing_votes_are_problems() {
        let differ =
            found([settings(&[1, 2, 3], 0), settings(&[1, 2, 3], 0), settings(&[1, 2], 0)]);
        assert_eq!(differ, [("voter_lists_differ", vec![3, 1, 2])]);
        let without = found([1, 2, 3].map(|_| settings(&[1, 2, 3, 4], 0)));
        assert_eq!(without, [("voter_without_vote", vec![4])]);
        let unlisted = found([1, 2, 3].map(|_| settings(&[1, 2], 0)));
        assert_eq!(unlisted, [("voter_not_listed", vec![3])]);
    }

    #[test]
    fn disk_below_its_reserve_is_a_problem() {
        let with = |free| BrokerReport { disk: Some((free, 5 << 20)), ..settings(&[1, 2, 3], 0) };
        assert_eq!(
            found([with(5 << 20), with(6 << 20), with((5 << 20) - 1)]),
            [("disk_full", vec![3])]
        );
    }

    #[test]
    fn stalled_disk_and_failing_logs_are_problems() {
        let stalled = BrokerReport { is_stalled: true, ..settings(&[1, 2, 3], 0) };
        let failing = BrokerReport { failing: [("t".into(), 0)].into(), ..settings(&[1, 2, 3], 0) };
        let found = found([settings(&[1, 2, 3], 0), stalled, failing]);
        assert_eq!(found, [("disk_stalled", vec![2]), ("log_failing", vec![3])]);
    }

    #[test]
    fn wrong_clock_is_a_problem() {
        let [one, two] = [settings(&[1, 2, 3], 5), settings(&[1, 2, 3], -5)];
        let found = found([one, two, settings(&[1, 2, 3], 864_000_000)]);
        assert_eq!(found, [("clock_wrong", vec![3])]);
    }
}
