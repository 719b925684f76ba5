//! What only a broker knows about itself, shown among its configs: its clock, its disk, its damaged
//! logs, its voters, its history and its traffic.

use crate::broker::history::History;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::{kept_records, offline_dirs, scrubber};
use crate::broker::remote::state::Remote;
use crate::cluster::balancer::state::Exclusion;
use crate::config::{ConfigEntry, Kind, Source};
use crate::group::HISTORY;
use crate::ids::BrokerId;

pub use quipu_base::status::TRAFFIC;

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

/// Returns those of the `names` that are shown only to a request that names them.
pub(crate) fn named_entries(
    metadata: &Metadata,
    logs: &Logs,
    history: &History,
    names: &[String],
) -> Vec<ConfigEntry> {
    let is_named = |name: &str| names.iter().any(|named| named == name);
    let mut entries = Vec::new();

    if is_named(HISTORY) {
        let lines = history.events().map(|event| format!("{event}\n")).collect();
        entries.push(entry(HISTORY, Kind::String, lines, HISTORY_DOC));
    }
    if is_named(UNCLAIMED) {
        let paths = kept_records::unclaimed_logs(logs, metadata.image()).join("\n");
        entries.push(entry(UNCLAIMED, Kind::String, paths, UNCLAIMED_DOC));
    }
    if is_named(SET_ASIDE) {
        let paths = kept_records::other_kept(logs, metadata.image()).join("\n");
        entries.push(entry(SET_ASIDE, Kind::String, paths, SET_ASIDE_DOC));
    }
    if is_named(DIFFERENCES) {
        let lines = metadata.image().setting_differences().join("\n");
        entries.push(entry(DIFFERENCES, Kind::String, lines, DIFFERENCES_DOC));
    }
    if is_named(SCRUB_BEHIND) {
        let is_behind = scrubber::is_too_slow(metadata, logs).to_string();
        entries.push(entry(SCRUB_BEHIND, Kind::Boolean, is_behind, SCRUB_BEHIND_DOC));
    }
    if is_named(EXPECTED) {
        let ids = list(metadata.expected_voters().into_iter().flatten());
        entries.push(entry(EXPECTED, Kind::List, ids, EXPECTED_DOC));
    }
    for (name, exclusion, doc) in [
        (MAINTENANCE, Exclusion::Maintenance, MAINTENANCE_DOC),
        (DRAINING, Exclusion::Draining, DRAINING_DOC),
    ] {
        let excluded = metadata.image().balancer().exclusions().iter();
        let ids = excluded.filter(|(_, it)| **it == exclusion).map(|(id, _)| *id);
        entries.extend(is_named(name).then(|| entry(name, Kind::List, list(ids), doc)));
    }

    if is_named(TRAFFIC) {
        entries.push(entry(TRAFFIC, Kind::String, String::new(), TRAFFIC_DOC));
    }
    entries
}

/// Returns the status values of this broker.
pub(crate) fn status_entries(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    logs: &Logs,
    is_wanted: &dyn Fn(&str) -> bool,
) -> impl Iterator<Item = ConfigEntry> {
    let ahead = lifecycle.clock_ahead_ms().map(|ms| ConfigEntry {
        value: ms.map(|ms| ms.to_string()),
        ..entry(CLOCK_AHEAD, Kind::Long, String::new(), CLOCK_DOC)
    });
    let voters = metadata_log
        .quorum()
        .map(|quorum| entry(QUORUM, Kind::List, list(quorum.voters().nodes()), QUORUM_DOC));

    // This looks at every log.
    let damaged: Vec<String> =
        if is_wanted(DAMAGED) { logs.damaged_partitions().collect() } else { Vec::new() };
    let losses = logs.truncations.losses(metadata.image(), logs.partitions.keys().copied());
    let of_disk = [
        entry(DISK_FREE, Kind::Long, logs.dirs.fullest().free.to_string(), DISK_DOC),
        entry(STALLED, Kind::Boolean, logs.stall.is_stalled().to_string(), STALLED_DOC),
        entry(FAILING, Kind::List, logs.failing_partitions().join(","), FAILING_DOC),
        entry(DAMAGED, Kind::List, damaged.join(","), DAMAGED_DOC),
        entry(LOSSES, Kind::String, losses.join("; "), LOSSES_DOC),
        entry(DIVERGED, Kind::String, logs.truncations.diverged_tails().join("; "), DIVERGED_DOC),
        entry(AHEAD, Kind::String, logs.truncations.logs_ahead().join("; "), AHEAD_DOC),
    ];

    let offline_dirs = logs.dirs.are_several().then(|| {
        let reports = offline_dirs::reports(metadata, logs).join("\n");
        entry(OFFLINE_DIRS, Kind::String, reports, OFFLINE_DIRS_DOC)
    });

    ahead.into_iter().chain(of_disk).chain(offline_dirs).chain(voters)
}

/// Returns the problems of the remote storage, if this broker has to do with one.
pub(crate) fn remote_entry(remote: &Remote) -> Option<ConfigEntry> {
    let lines = remote.is_in_use().then(|| remote.problems.all().join("\n"))?;
    Some(entry(REMOTE_PROBLEMS, Kind::String, lines, REMOTE_PROBLEMS_DOC))
}

fn list(ids: impl Iterator<Item = BrokerId>) -> String {
    ids.map(|id| id.to_string()).collect::<Vec<String>>().join(",")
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
