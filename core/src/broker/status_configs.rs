//! What only a broker knows about itself, shown among its configs: its typed status, the views of it
//! that earlier tools read, its history and its traffic.

use std::collections::BTreeSet;

use quipu_base::config::broker::RESTORED_AT;
use quipu_base::config::{BrokerConfig, ConfigEntry, Kind, Source};
use quipu_base::health::code::Code;
use quipu_base::health::problem::Problem;
use quipu_base::health::status::{BrokerStatus, STATUS};
use quipu_base::status::{HISTORY, TRAFFIC};
use quipu_membership::Membership;
use quipu_protocol::time::Now;
use quipu_remote::Remote;
use quipu_replicas::Replicas;
use quipu_step::history::History;

use crate::broker::own_status;
use crate::broker::router::Router;

/// How far a broker's wall clock is from the others. It is shown among the configs, since Kafka has
/// no request for it.
const CLOCK_AHEAD: &str = "quipu.clock.ahead.ms";

const CLOCK_DOC: &str = "Milliseconds that the wall clock of this broker is ahead of the median \
                         of the cluster; null when no majority agrees. Not a setting.";

/// The free space on the volume of the data directory.
const DISK_FREE: &str = "quipu.disk.free.bytes";

const DISK_DOC: &str = "Bytes that are free on the volume of the data directory, or of the fullest one. Not a setting.";

/// The log directories that are offline, on a broker that has several.
const OFFLINE_DIRS: &str = "quipu.offline.log.dirs";
const OFFLINE_DIRS_DOC: &str = "Log directories that are offline, each with the cause and the remedy, on a line of its own. Not a setting.";

/// What keeps the remote storage from working, on a broker that has to do with one.
const REMOTE_PROBLEMS: &str = "quipu.remote.problems";
const REMOTE_PROBLEMS_DOC: &str = "Problems of the remote storage, one a line. Not a setting.";

/// Whether the disk is stalled.
const STALLED: &str = "quipu.disk.stalled";

const STALLED_DOC: &str =
    "Whether the disk has needed longer than quipu.disk.timeout.ms. Not a setting.";

/// The partitions whose logs keep failing on this broker.
const FAILING: &str = "quipu.failing.partitions";

const FAILING_DOC: &str = "Partitions that this broker keeps failing to read or write, as \
                           topic-partition. Not a setting.";

/// The partitions whose logs are damaged on this broker.
const DAMAGED: &str = "quipu.damaged.partitions";

const DAMAGED_DOC: &str =
    "Partitions whose logs on this broker are damaged, as topic-partition. Not a setting.";

/// The records that this broker has lost at its start.
const LOSSES: &str = "quipu.lost.records";

const LOSSES_DOC: &str = "Records that this start has truncated and no other replica had, \
                          separated by semicolons. Not a setting.";

/// The records that this broker has given up because the cluster lacks them, although they may have
/// been acknowledged.
const DIVERGED: &str = "quipu.diverged.records";

const DIVERGED_DOC: &str = "Records that this broker has put aside because the cluster lacks \
                            them, separated by semicolons. Not a setting.";

/// The logs that are offline because they have committed records which their leaders lack.
const AHEAD: &str = "quipu.logs.ahead";

const AHEAD_DOC: &str =
    "Logs with committed records that their leaders lack, separated by semicolons. Not a setting.";

const UNCLAIMED: &str = "quipu.unclaimed.logs";
const UNCLAIMED_DOC: &str =
    "Logs that are set aside, and may be the only copy, one a line. Not a setting.";

const DIFFERENCES: &str = "quipu.setting.differences";
const DIFFERENCES_DOC: &str = "Settings that differ between brokers, one a line. Not a setting.";

const SCRUB_BEHIND: &str = "quipu.scrub.behind";
const SCRUB_BEHIND_DOC: &str = "Whether a pass takes longer than its interval. Not a setting.";

const SET_ASIDE: &str = "quipu.records.set.aside";
const SET_ASIDE_DOC: &str = "Other records that are set aside, one path a line. Not a setting.";

/// The voters of the metadata quorum. `quipu.voters` may still name brokers whose votes were
/// removed.
const QUORUM: &str = "quipu.quorum.voters";

const QUORUM_DOC: &str = "Ids of the voters of the metadata quorum, by the metadata that this \
                          broker has. Not a setting.";

/// `quipu.voters` with the changes that operators have made since.
const EXPECTED: &str = "quipu.expected.voters";
const EXPECTED_DOC: &str = "Ids in quipu.voters, with the voters that were added and without those \
                            that were removed; empty with quipu.join. Not a setting.";

/// The brokers in maintenance.
const MAINTENANCE: &str = "quipu.brokers.in.maintenance";
const MAINTENANCE_DOC: &str = "Ids of the brokers in maintenance. Not a setting.";

/// The brokers whose decommission is not complete.
const DRAINING: &str = "quipu.brokers.decommissioning";
const DRAINING_DOC: &str = "Ids of the brokers that are being decommissioned. Not a setting.";

const HISTORY_DOC: &str =
    "Recent elections, ISR changes and rebalances, one a line. Not a setting.";

const TRAFFIC_DOC: &str =
    "Bytes from and to clients, and durations of produce requests, since the start. Not a setting.";

const RESTORED_AT_DOC: &str = "The broker config of this name. Not a setting of topics.";

const STATUS_DOC: &str =
    "The typed status of this broker, for `quipu cluster health`. Not a setting.";

/// Returns the status values of this broker. Some are shown only if they are among the `names` that
/// a request has.
pub(crate) fn entries(
    router: &Router,
    history: &History,
    now: Now,
    names: &[String],
) -> Vec<ConfigEntry> {
    let Router { replicas, remote, membership, .. } = router;
    let status = own_status::status(router, now);
    let is_named = |name: &str| names.iter().any(|named| named == name);
    let mut entries = always_shown(replicas, remote, membership, &status);

    entries.extend(shown_by_name(&status).into_iter().filter(|entry| is_named(entry.name)));
    if is_named(STATUS) {
        let values = status.encode().into_iter();
        entries.extend(values.map(|value| entry(STATUS, Kind::String, value, STATUS_DOC)));
    }

    if is_named(HISTORY) {
        let lines = history.events().map(|event| format!("{event}\n")).collect();
        entries.push(entry(HISTORY, Kind::String, lines, HISTORY_DOC));
    }
    entries
}

/// Returns the values that each topic shows, if they are among the `names` that a request has. So a
/// client needs no right to describe the cluster.
pub(crate) fn of_topic(config: &BrokerConfig, names: &[String]) -> Option<ConfigEntry> {
    let value = config.restored_at_ms.to_string();
    let is_named = names.iter().any(|name| name == RESTORED_AT);

    is_named.then(|| entry(RESTORED_AT, Kind::Long, value, RESTORED_AT_DOC))
}

fn always_shown(
    replicas: &Replicas,
    remote: &Remote,
    membership: &Membership,
    status: &BrokerStatus,
) -> Vec<ConfigEntry> {
    let view =
        |name, kind, code, between, doc| entry(name, kind, texts(status, code, between), doc);
    let is_stalled = status.problems.contains(&Problem::DiskStalled);

    let ahead = membership.lifecycle().clock_ahead_ms().map(|ms| ConfigEntry {
        value: ms.map(|ms| ms.to_string()),
        ..entry(CLOCK_AHEAD, Kind::Long, String::new(), CLOCK_DOC)
    });
    let of_disk = [
        entry(DISK_FREE, Kind::Long, replicas.fullest_disk().0.to_string(), DISK_DOC),
        entry(STALLED, Kind::Boolean, is_stalled.to_string(), STALLED_DOC),
        view(FAILING, Kind::List, Code::LogFailing, ",", FAILING_DOC),
        view(DAMAGED, Kind::List, Code::LogDamaged, ",", DAMAGED_DOC),
        view(LOSSES, Kind::String, Code::RecordsLost, "; ", LOSSES_DOC),
        view(DIVERGED, Kind::String, Code::RecordsDiverged, "; ", DIVERGED_DOC),
        view(AHEAD, Kind::String, Code::LeaderLacksRecords, "; ", AHEAD_DOC),
    ];

    let mut entries: Vec<ConfigEntry> = ahead.into_iter().chain(of_disk).collect();
    if replicas.has_several_dirs() {
        entries.push(view(OFFLINE_DIRS, Kind::String, Code::LogDirOffline, "\n", OFFLINE_DIRS_DOC));
    }
    if membership.quorum().is_some() {
        entries.push(entry(QUORUM, Kind::List, list(&status.quorum_voters), QUORUM_DOC));
    }
    if remote.is_in_use() {
        let code = Code::RemoteStorage;
        entries.push(view(REMOTE_PROBLEMS, Kind::String, code, "\n", REMOTE_PROBLEMS_DOC));
    }
    entries
}

fn shown_by_name(status: &BrokerStatus) -> [ConfigEntry; 8] {
    let view =
        |name, kind, code, between, doc| entry(name, kind, texts(status, code, between), doc);
    let is_behind = status.problems.contains(&Problem::ScrubBehind);

    [
        view(UNCLAIMED, Kind::String, Code::LogsSetAside, "\n", UNCLAIMED_DOC),
        view(SET_ASIDE, Kind::String, Code::RecordsSetAside, "\n", SET_ASIDE_DOC),
        view(DIFFERENCES, Kind::String, Code::SettingsDiffer, "\n", DIFFERENCES_DOC),
        entry(SCRUB_BEHIND, Kind::Boolean, is_behind.to_string(), SCRUB_BEHIND_DOC),
        entry(EXPECTED, Kind::List, list(&status.voters), EXPECTED_DOC),
        view(MAINTENANCE, Kind::List, Code::InMaintenance, ",", MAINTENANCE_DOC),
        view(DRAINING, Kind::List, Code::Decommissioning, ",", DRAINING_DOC),
        entry(TRAFFIC, Kind::String, String::new(), TRAFFIC_DOC),
    ]
}

/// Returns the problems with a code as one value, as far as they fit into one.
fn texts(status: &BrokerStatus, code: Code, between: &str) -> String {
    let of_problem = |problem: &Problem| match problem {
        Problem::LogDirOffline { report, .. }
        | Problem::RecordsLost { report, .. }
        | Problem::LeaderLacksRecords { report, .. }
        | Problem::RecordsDiverged { report, .. }
        | Problem::RemoteStorage { report }
        | Problem::SettingsDiffer { report } => vec![report.clone()],
        Problem::LogsSetAside { paths } | Problem::RecordsSetAside { paths } => paths.clone(),
        Problem::InMaintenance { broker } | Problem::Decommissioning { broker } => {
            vec![broker.to_string()]
        }
        _ => problem.partitions().iter().map(|(topic, index)| format!("{topic}-{index}")).collect(),
    };

    let mut bytes = 0;
    let all = status.problems.iter().filter(|it| it.code() == code).flat_map(of_problem);
    let fitting = all.take_while(|text| {
        bytes += text.len() + between.len();
        bytes <= i16::MAX as usize
    });
    fitting.collect::<Vec<String>>().join(between)
}

fn list(ids: &BTreeSet<i32>) -> String {
    ids.iter().map(|id| id.to_string()).collect::<Vec<String>>().join(",")
}

/// Returns a status value as a read-only config, since tools already ask for configs.
fn entry(name: &'static str, kind: Kind, value: String, doc: &'static str) -> ConfigEntry {
    ConfigEntry {
        name,
        value: Some(value),
        source: Source::Default,
        read_only: true,
        sensitive: false,
        kind,
        doc,
        synonyms: Vec::new(),
    }
}
