//! The findings for the problems that brokers report about themselves.

use crate::health::code::Code;
use crate::health::finding::{Finding, finding, some_named};
use crate::health::observations::Observations;
use crate::health::problem::Problem;
use crate::text::{counted, duration};

/// Returns a finding for each problem. One that several brokers report about the cluster counts once.
pub(super) fn of_reports(view: &Observations) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();

    for (id, status) in &view.reports {
        for problem in &status.problems {
            let is_repeated =
                |it: &Finding| it.code == Code::RestorePointOld && it.code == problem.code();
            let (nodes, text) = match of_cluster(problem) {
                _ if findings.iter().any(is_repeated) => continue,
                Some((_, text)) if findings.iter().any(|it| it.text == text) => continue,
                Some(found) => found,
                None => {
                    let text = of_broker(*id, problem).or_else(|| of_records(*id, problem));
                    let Some(text) = text.or_else(|| of_tasks(*id, problem)) else { continue };
                    (vec![*id], text)
                }
            };

            let partitions = problem.partitions().to_vec();
            findings.push(Finding { partitions, ..finding(problem.code(), nodes, text) });
        }

        findings.extend((status.kept_tails > 0).then(|| of_kept_tails(*id, status.kept_tails)));
    }
    findings
}

fn of_kept_tails(id: i32, count: usize) -> Finding {
    let text = format!(
        "broker {id} keeps {} that it has truncated after changes of leaders, for up to a week. \
         They were not acknowledged with acks=all. On its machine, `quipu log list DATA-DIR...` \
         shows them",
        counted(count, "uncommitted tail")
    );

    finding(Code::TailsKept, vec![id], text)
}

/// Describes a problem that is not about the broker which reports it. Returns its brokers too.
fn of_cluster(problem: &Problem) -> Option<(Vec<i32>, String)> {
    Some(match problem {
        // A note, since a rolling change waits for a healthy cluster after each broker.
        Problem::SettingsDiffer { report } => {
            (Vec::new(), format!("{report}. Give all brokers the same setting"))
        }
        Problem::RackMissing { broker } => {
            let text = format!(
                "broker {broker} has no broker.rack, although others have one, so the balancer \
                 only drains, heals and relieves disks. Restart the broker with its rack"
            );
            (vec![*broker], text)
        }
        Problem::CleanupPaused => {
            let text = "retention and compaction are paused, as after a recovery of the quorum, so \
                        disks fill up. Check that the configs of all topics are current, then run \
                        `quipu kafka kafka-configs --entity-type brokers --entity-default --alter \
                        --delete-config quipu.cleanup.paused`";
            (Vec::new(), text.to_owned())
        }
        Problem::InMaintenance { broker } => {
            let text = format!(
                "broker {broker} is in maintenance: others lead its partitions, and its replicas are \
                 not made again. `quipu cluster maintenance {broker} --end` ends that"
            );
            (vec![*broker], text)
        }
        Problem::Decommissioning { broker } => {
            let text = format!(
                "broker {broker} is being decommissioned. `quipu cluster decommission {broker}` \
                 completes that, and --cancel ends it"
            );
            (vec![*broker], text)
        }
        Problem::LinkDown { brokers: [first, second] } => {
            let text = format!(
                "brokers {first} and {second} run, but do not reach each other. Replicas fall behind, \
                 and transactions and share groups that need both stop. Check the network between \
                 them, and their peer addresses"
            );
            (vec![*first, *second], text)
        }
        Problem::RemoteReadOnly { report }
        | Problem::RemoteLeftOut { report }
        | Problem::UndoIncomplete { report } => (Vec::new(), report.clone()),
        Problem::RestorePointOld { age_ms, interval_ms } => {
            let lacks = age_ms.map_or("they have not been complete yet".to_owned(), |ms| {
                format!("a restore may lack the last {}", duration(ms))
            });
            let text = format!(
                "the copies in the remote storage are late: {lacks}, although \
                 quipu.remote.upload.interval.ms is {interval_ms}. A partition without a leader holds \
                 them back. If there is none, check the store, \
                 remote.log.manager.copy.max.bytes.per.second and `quipu txn list`"
            );
            (Vec::new(), text)
        }
        Problem::HealingBlocked { broker, report } => (vec![*broker], report.clone()),
        Problem::MoveStalled { replica, partitions } => {
            let text = format!(
                "the reassignment of {} is stuck: the replica on broker {replica} copies nothing. \
                 Check that broker, the leader's log and any throttle, or end it with `quipu cluster \
                 reassign --cancel`",
                some_named(partitions)
            );
            (vec![*replica], text)
        }
        _ => return None,
    })
}

/// Describes a problem of a broker's machine.
fn of_broker(id: i32, problem: &Problem) -> Option<String> {
    Some(match problem {
        Problem::Unknown | Problem::Retired | Problem::RetiredNote => format!(
            "broker {id} reports a problem that this release does not know. Use the command line \
             of the broker's release"
        ),
        Problem::Redacted { .. } => format!(
            "broker {id} reports {}: {} A user with Describe on all topics gets the details",
            problem.code().name(),
            problem.code().meaning()
        ),
        Problem::CutOff => format!(
            "broker {id} is cut off: no controller answers it, so it sends its clients to other \
             brokers, and its view of the partitions is old. Check the network between it and the \
             voters"
        ),
        Problem::AclsStale => format!(
            "broker {id} serves only super users: no controller has confirmed its ACLs for \
             quipu.acl.max.staleness.ms"
        ),
        Problem::ClockWrong { ahead_ms: None } => format!(
            "broker {id} finds no majority of clocks that agree, so it deletes no records by age. \
             Set the clocks of all machines, for example with NTP"
        ),
        Problem::ClockWrong { ahead_ms: Some(ahead) } => format!(
            "the clock of broker {id} is {} s {} the others: it deletes no records by age, and \
             other replicas lead where possible. Set the clock of its machine, for example with \
             NTP",
            ahead.unsigned_abs() / 1000,
            if *ahead < 0 { "behind" } else { "ahead of" }
        ),
        Problem::DiskFull { free_bytes, reserve_bytes, directory, .. } => format!(
            "the disk of broker {id}{} is too full: {} MiB are free, and writes are refused below {} \
             MiB (quipu.disk.reserve.bytes). Free some space, delete topics or shorten their \
             retention",
            directory.as_ref().map(|path| format!(" at {path}")).unwrap_or_default(),
            free_bytes >> 20,
            reserve_bytes >> 20
        ),
        Problem::DiskStalled => format!(
            "the disk of broker {id} is stalled: it needs longer than quipu.disk.timeout.ms, and \
             the broker acknowledges nothing meanwhile. Brokers whose disks work take over where \
             they have replicas. Check the volume"
        ),
        Problem::LogDirOffline { report, .. } => format!("on broker {id}, {report}"),
        Problem::LogFailing { partitions } => format!(
            "broker {id} keeps failing to read or write {}. Its log names the error. Check its \
             disk, its free space and its limit on open files",
            some_named(partitions)
        ),
        _ => return None,
    })
}

/// Describes records that are lost, or that wait for an operator's decision.
fn of_records(id: i32, problem: &Problem) -> Option<String> {
    let set_aside = |what: &str, paths: &[String]| {
        format!(
            "broker {id} has set aside {what}: {}. On its machine, `quipu log list \
             DATA-DIR...` shows all, `quipu log print PATH` prints their records, and `quipu log \
             remove PATH` deletes them",
            paths.join(", ")
        )
    };

    Some(match problem {
        Problem::Losses(losses) => format!(
            "{}. On its machine, `quipu log list DATA-DIR...` shows the files that keep any of them, \
             and `quipu log print PATH` prints those. Repeat the lost writes. Then `quipu cluster \
             acknowledge-losses` ends this report",
            losses.describe(id)
        ),
        Problem::RecordsLost { report, .. } => format!(
            "broker {id} may have lost acknowledged records. {report}. Save what `quipu log list` \
             shows with `quipu log print`, and repeat the lost writes"
        ),
        Problem::LeaderLacksRecords { report, .. } => {
            format!("the cluster has lost acknowledged records. On broker {id}, {report}")
        }
        // A note: any crash under load can leave records that were never acknowledged.
        Problem::RecordsDiverged { report, .. } => {
            format!("on broker {id}, {report}")
        }
        Problem::LogsUnassigned { partitions } => format!(
            "broker {id} is no replica of {} any more, but keeps the records until all replicas are \
             in sync and have read their logs without damage, and any upgrade is finished. If the \
             only replica is damaged, add broker {id} again with `quipu cluster reassign`",
            some_named(partitions)
        ),
        Problem::LogsSetAside { paths } => {
            set_aside("logs that may be the only copy of their records", paths)
        }
        Problem::RecordsSetAside { paths } => {
            set_aside("records that were truncated, replaced or put back", paths)
        }
        _ => return None,
    })
}

/// Describes a background task that makes no progress.
fn of_tasks(id: i32, problem: &Problem) -> Option<String> {
    Some(match problem {
        Problem::RemoteStorage { report } => format!("on broker {id}, {report}"),
        Problem::ScrubBehind => format!(
            "broker {id} cannot read all its replicas within quipu.scrub.interval.ms, so damage is \
             found later. Raise quipu.scrub.bytes.per.second"
        ),
        Problem::CompactionStalled { partitions, reason } => format!(
            "broker {id} cannot compact {}, so old values stay on its disk: {reason}",
            some_named(partitions)
        ),
        Problem::DeadLettersBlocked { group, partitions } => format!(
            "records of {} wait for the dead-letter topic of the group '{group}', which gets no \
             further there. The log of broker {id} says why. Create or repair that topic",
            some_named(partitions)
        ),
        _ => return None,
    })
}
