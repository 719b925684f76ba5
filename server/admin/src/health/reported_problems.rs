//! Finds the problems that brokers report about themselves: different lists of voters, voters
//! without a vote, wrong clocks, full, stalled and failing disks, and lost records.

use std::collections::{BTreeMap, BTreeSet};

use super::finding::{Finding, bad, note};
use crate::broker_reports::BrokerReport;
use crate::cluster_view::ClusterView;
use crate::text::{list, named};

/// The most paths that a finding names.
const PATHS_SHOWN: usize = 3;

/// Finds the problems in the settings that brokers report.
pub(super) fn of_settings(view: &ClusterView) -> Vec<Finding> {
    let mut findings = of_voter_lists(view);
    findings.extend(of_differences(view));
    findings.extend(of_paused_cleanup(view));
    findings.extend(of_maintenance(view));
    findings.extend(of_decommissions(view));
    findings.extend(view.reports.iter().filter_map(|(id, settings)| of_clock(*id, settings)));
    findings.extend(view.reports.iter().filter_map(|(id, settings)| of_disk(*id, settings)));
    findings.extend(view.reports.iter().filter_map(|(id, settings)| of_stall(*id, settings)));
    findings.extend(view.reports.iter().filter_map(|(id, settings)| of_scrub(*id, settings)));
    findings.extend(view.reports.iter().flat_map(|(id, settings)| of_offline_dirs(*id, settings)));
    findings.extend(view.reports.iter().flat_map(|(id, settings)| of_remote(*id, settings)));
    findings.extend(view.reports.iter().filter_map(|(id, settings)| of_failures(*id, settings)));
    findings.extend(view.reports.iter().flat_map(|(id, settings)| of_losses(*id, settings)));
    findings.extend(view.reports.iter().flat_map(|(id, settings)| of_diverged(*id, settings)));
    findings.extend(view.reports.iter().flat_map(|(id, settings)| of_set_aside(*id, settings)));
    findings
}

fn of_voter_lists(view: &ClusterView) -> Vec<Finding> {
    // A single broker has no voters, and other versions of Kafka have no such setting.
    let named = view.reports.iter().filter(|(_, settings)| !settings.voters.is_empty());
    let mut lists: BTreeMap<&BTreeSet<i32>, Vec<i32>> = BTreeMap::new();
    named.for_each(|(id, settings)| lists.entry(&settings.voters).or_default().push(*id));

    let Ok(quorum) = &view.quorum else { return Vec::new() };
    let votes: BTreeSet<i32> =
        quorum.state.current_voters.iter().map(|voter| voter.replica_id).collect();
    let mut findings = Vec::new();

    if lists.len() > 1 {
        let each = lists.iter().map(|(voters, at)| format!("{} at {}", shown(voters), list(at)));
        let each: Vec<String> = each.collect();
        let text = format!(
            "--voters differs between brokers: {}. Give all brokers the same list",
            each.join(", ")
        );
        findings.push(bad("voter_lists_differ", lists.values().flatten().copied().collect(), text));
    }

    let all: BTreeSet<i32> = lists.keys().flat_map(|voters| voters.iter().copied()).collect();
    for id in all.difference(&votes) {
        let text = format!(
            "broker {id} is in --voters, but has no vote in the metadata quorum: it gets one once \
             it runs and has caught up. If it is gone for good, or its vote was removed, remove \
             it from --voters"
        );
        findings.push(bad("voter_without_vote", vec![*id], text));
    }

    for id in votes.difference(&all).filter(|_| !all.is_empty()) {
        let text = format!(
            "broker {id} votes in the metadata quorum, but no broker's --voters lists it: brokers \
             will refuse to start with that list. Add it to the list, or remove its vote with \
             `quipu cluster remove-voter {id}`"
        );
        findings.push(bad("voter_not_listed", vec![*id], text));
    }

    findings
}

/// These are notes, since a rolling change waits for a healthy cluster after each broker.
fn of_differences(view: &ClusterView) -> impl Iterator<Item = Finding> {
    let all: BTreeSet<&String> = view.reports.values().flat_map(|it| &it.differences).collect();

    all.into_iter().map(|difference| {
        let text = format!("{difference}. Give all brokers the same setting");
        note("settings_differ", Vec::new(), text)
    })
}

fn of_paused_cleanup(view: &ClusterView) -> Option<Finding> {
    let text = "retention and compaction are paused, as after a recovery of the quorum, so disks \
                fill up. Check that the configs of all topics are current, then run `quipu kafka \
                kafka-configs --entity-type brokers --entity-default --alter --delete-config \
                quipu.cleanup.paused`";

    view.reports
        .values()
        .any(|it| it.is_cleanup_paused)
        .then(|| note("cleanup_paused", Vec::new(), text.to_owned()))
}

fn of_maintenance(view: &ClusterView) -> impl Iterator<Item = Finding> {
    let brokers: BTreeSet<i32> =
        view.reports.values().flat_map(|it| &it.in_maintenance).copied().collect();

    brokers.into_iter().map(|id| {
        let text = format!(
            "broker {id} is in maintenance: others lead its partitions, and its replicas are not \
             made again. `quipu cluster maintenance {id} --end` ends that"
        );
        note("in_maintenance", vec![id], text)
    })
}

fn of_decommissions(view: &ClusterView) -> impl Iterator<Item = Finding> {
    let brokers: BTreeSet<i32> =
        view.reports.values().flat_map(|it| &it.decommissioning).copied().collect();

    brokers.into_iter().map(|id| {
let text = format!(
            "broker {id} is being decommissioned. `quipu cluster decommission {id}` completes that, \
             and --cancel ends it"
);
note("decommissioning", vec![id], text)
})
}

fn of_clock(id: i32, settings: &BrokerReport) -> Option<Finding> {
    let ahead = settings.clock_ahead_ms?;
    let most = settings.clock_limit_ms?;
    let text = match ahead {
        None => format!(
            "broker {id} finds no majority of clocks that agree, so it deletes no records by age. \
             Set the clocks of all machines, for example with NTP"
        ),
        Some(ahead) if ahead.saturating_abs() > most => format!(
            "the clock of broker {id} is {} s {} the others: it deletes no records by age, and \
             other replicas lead where possible. Set the clock of its machine, for example with \
             NTP",
            ahead.unsigned_abs() / 1000,
            if ahead < 0 { "behind" } else { "ahead of" }
        ),
        Some(_) => return None,
    };

    Some(bad("clock_wrong", vec![id], text))
}

/// Returns a finding if a broker refuses writes because its disk is too full.
fn of_disk(id: i32, settings: &BrokerReport) -> Option<Finding> {
    let (free, reserve) = settings.disk.filter(|(free, reserve)| free < reserve)?;
    let text = format!(
        "the disk of broker {id} is too full: {} MiB are free, and writes are refused below {} \
         MiB (quipu.disk.reserve.bytes). Free some space, delete topics or shorten their \
         retention",
        free >> 20,
        reserve >> 20
    );

    Some(bad("disk_full", vec![id], text))
}

/// Returns a finding if the disk of a broker hangs.
fn of_stall(id: i32, settings: &BrokerReport) -> Option<Finding> {
    let text = format!(
        "the disk of broker {id} is stalled: it needs longer than quipu.disk.timeout.ms, and the \
         broker acknowledges nothing meanwhile. Brokers whose disks work take over where they \
         have replicas. Check the volume"
    );
    settings.is_stalled.then(|| bad("disk_stalled", vec![id], text))
}

fn of_scrub(id: i32, settings: &BrokerReport) -> Option<Finding> {
    let text = format!(
        "broker {id} cannot read all its replicas within quipu.scrub.interval.ms, so damage is \
         found later. Raise quipu.scrub.bytes.per.second"
    );
    settings.is_scrub_behind.then(|| note("scrub_behind", vec![id], text))
}

/// Returns a finding for each log directory of a broker that is offline.
fn of_offline_dirs(id: i32, settings: &BrokerReport) -> impl Iterator<Item = Finding> {
    let finding =
        move |report| bad("log_dir_offline", vec![id], format!("on broker {id}, {report}"));
    settings.offline_dirs.iter().map(finding)
}

/// Returns a finding for each problem that a broker has with the remote storage.
fn of_remote(id: i32, settings: &BrokerReport) -> impl Iterator<Item = Finding> {
    let finding = move |text| bad("remote_storage", vec![id], format!("on broker {id}, {text}"));
    settings.remote_problems.iter().map(finding)
}

/// Returns a finding if a broker keeps failing to read or write logs.
fn of_failures(id: i32, settings: &BrokerReport) -> Option<Finding> {
    if settings.failing.is_empty() {
        return None;
    }

    let partitions: Vec<(String, i32)> = settings.failing.iter().cloned().collect();
    let text = format!(
        "broker {id} keeps failing to read or write {}. Its log names the error. Check its disk, \
         its free space and its limit on open files",
        named(&partitions)
    );
    Some(Finding { partitions, ..bad("log_failing", vec![id], text) })
}

/// Returns a finding for each log that a broker has truncated at its start, if no other replica had
/// the records.
fn of_losses(id: i32, settings: &BrokerReport) -> impl Iterator<Item = Finding> {
    settings.losses.iter().map(move |loss| {
        let text = format!(
            "broker {id} may have lost acknowledged records, and no running replica had them. \
             {loss}. Check its disk, and repeat the lost writes or changes. To clear this, move \
             any file that is named here out of the data directory, and restart the broker"
        );

        bad("records_lost", vec![id], text)
    })
}

/// Returns the findings about records that a broker has and the cluster lacks. Unless they are
/// known to be committed, that is no problem: any crash under load can leave records that were
/// never acknowledged.
fn of_diverged(id: i32, settings: &BrokerReport) -> impl Iterator<Item = Finding> {
    let committed = settings.ahead.iter().map(move |log| {
        bad(
            "leader_lacks_records",
            vec![id],
            format!("the cluster has lost acknowledged records. On broker {id}, {log}"),
        )
    });

    let unknown = settings.diverged.iter().map(move |records| {
        note(
            "records_diverged",
            vec![id],
            format!("on broker {id}, {records}. Its next start clears this note"),
        )
    });

    committed.chain(unknown)
}

/// Returns the findings about records that wait for an operator's decision.
fn of_set_aside(id: i32, settings: &BrokerReport) -> impl Iterator<Item = Finding> {
    let text = |what: &str, paths: &[String]| {
        let more = if paths.len() > PATHS_SHOWN { " and more" } else { "" };
        format!(
            "broker {id} has set aside {what}: {}{more}. On its machine, `quipu log list \
             DATA-DIR...` shows all, `quipu log print PATH` prints their records, and `quipu log \
             remove PATH` deletes them",
            paths[..paths.len().min(PATHS_SHOWN)].join(", ")
        )
    };

    let logs = (!settings.unclaimed_logs.is_empty()).then(|| {
        let what = "logs that may be the only copy of their records";
        bad("logs_set_aside", vec![id], text(what, &settings.unclaimed_logs))
    });
    let others = (!settings.set_aside.is_empty()).then(|| {
        let what = "records that were truncated or replaced";
        note("records_set_aside", vec![id], text(what, &settings.set_aside))
    });
    logs.into_iter().chain(others)
}

fn shown(ids: &BTreeSet<i32>) -> String {
    list(&ids.iter().copied().collect::<Vec<i32>>())
}

#[cfg(test)]
mod tests {
    use super::super::tests::well;
    use super::*;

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
        of_settings(&view).into_iter().map(|finding| (finding.kind, finding.nodes)).collect()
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
