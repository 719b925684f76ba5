//! This broker's typed status ([`crate::health`]), collected from its parts.

use std::collections::BTreeMap;

use crate::broker::controller::balancer;
use crate::broker::controller::replication_factor::OFFSETS_FACTOR;
use crate::broker::partitions::{kept_records, offline_dirs, scrubber, stalled_moves};
use crate::broker::parts::Parts;
use crate::broker::remote;
use crate::cluster::balancer::state::Exclusion;
use crate::health::problem::{NamedPartition, Problem};
use crate::health::status::BrokerStatus;
use crate::ids::LogId;
use crate::quorum::Quorum;
use crate::quoted::quoted;
use crate::time::{Instant, Now};

/// A reassignment is a problem once it has copied nothing for so many intervals of the balancer.
const STALLED_INTERVALS: u32 = 2;
/// The most share groups whose dead letters are reported.
const GROUPS_SHOWN: usize = 20;

/// Returns the whole status. This looks at every log.
pub(crate) fn status(parts: &Parts, now: Now) -> BrokerStatus {
    let config = parts.metadata.config();
    let quorum_voters = parts.metadata_log.quorum().into_iter().flat_map(|it| it.voters().nodes());
    let factor =
        config.settings().get(OFFSETS_FACTOR).map(|_| config.groups.offsets_replication_factor);

    let all = [
        readiness(parts),
        of_links(parts, now.mono),
        of_machine(parts),
        of_records(parts),
        remote::status::problems(&parts.metadata, &parts.remote, now),
        of_tasks(parts, now.mono),
    ];
    BrokerStatus {
        voters: parts.metadata.expected_voters().into_iter().flatten().map(|id| id.0).collect(),
        quorum_voters: quorum_voters.map(|id| id.0).collect(),
        offsets_factor: factor.and_then(|factor| usize::try_from(factor).ok()),
        restore_point_age_ms: remote::status::restore_point_age_ms(&parts.metadata, now),
        problems: all.into_iter().flatten().chain(of_cluster(parts)).collect(),
    }
}

/// Returns the problems that keep this broker from being ready. This takes constant time.
pub(crate) fn readiness(parts: &Parts) -> Vec<Problem> {
    let Parts { metadata, metadata_log, lifecycle, logs, .. } = parts;
    let report = metadata_log.lost_votes().report().map(str::to_owned);

    let membership = if report.is_some() || !metadata_log.quorum().is_some_and(Quorum::has_leader) {
        Some(Problem::NoQuorum { report })
    } else if !lifecycle.is_registered(metadata) && !lifecycle.refused().is_empty() {
        Some(Problem::NotRegistered { reason: lifecycle.refused().to_owned() })
    } else {
        (!lifecycle.takes_part(metadata) || lifecycle.has_withdrawn()).then_some(Problem::Fenced)
    };

    // A run that is not registered gets no answers either.
    let is_cut_off = logs.lost_contact.is_some() && lifecycle.is_registered(metadata);
    let cut_off = is_cut_off.then_some(Problem::CutOff);
    let stalled = logs.stall.is_stalled().then_some(Problem::DiskStalled);

    [membership, cut_off, stalled].into_iter().flatten().collect()
}

fn of_links(parts: &Parts, now: Instant) -> Vec<Problem> {
    let Parts { metadata, broker_requests, logs, .. } = parts;
    let me = metadata.me();

    // A broker that is fenced or cut off is the cause itself.
    let runs = |id| logs.lost_contact.is_none() && metadata.image().is_active(id);
    let silent =
        broker_requests.silent.lasting(now).filter(|id| *id != me && runs(*id) && runs(me));
    let links = silent.map(|id| Problem::LinkDown { brokers: [id.min(me).0, id.max(me).0] });

    links.chain(metadata.has_stale_acls(now).then_some(Problem::AclsStale)).collect()
}

fn of_machine(parts: &Parts) -> Vec<Problem> {
    let Parts { metadata, lifecycle, logs, .. } = parts;
    let config = metadata.config();
    let mut problems = offline_dirs::problems(metadata, logs);

    let is_wrong = |ahead: &Option<i64>| {
        ahead.is_none_or(|ms| ms.saturating_abs() > config.cluster.clock_offset_ms)
    };
    let clock = lifecycle.clock_ahead_ms().filter(is_wrong);
    problems.extend(clock.map(|ahead_ms| Problem::ClockWrong { ahead_ms }));

    let fullest = logs.dirs.fullest();
    if fullest.is_low(config) {
        let reserve_bytes = config.disk_reserve_bytes;
        let directory = (!logs.disk_is_low(metadata)).then(|| fullest.path.to_string());
        let is_led = |log: &LogId| {
            let state = metadata.image().partition(*log);
            directory.is_some() && state.is_some_and(|it| it.leader == Some(metadata.me()))
        };

        let led = logs.logs_without_space(metadata).into_iter().filter(is_led);
        let led = named(parts, led).unwrap_or_default();
        problems.push(Problem::DiskFull {
            free_bytes: fullest.free,
            reserve_bytes,
            directory,
            led,
        });
    }

    let failing = named(parts, logs.failing.lasting());
    problems.extend(failing.map(|partitions| Problem::LogFailing { partitions }));
    problems
}

fn of_records(parts: &Parts) -> Vec<Problem> {
    let Parts { metadata, logs, .. } = parts;
    let image = metadata.image();
    let mut problems = logs.truncations.problems(image, logs.partitions.keys().copied());

    let damaged = named(parts, logs.damaged_logs());
    problems.extend(damaged.map(|partitions| Problem::LogDamaged { partitions }));

    let unclaimed = Some(kept_records::unclaimed_logs(logs, image)).filter(|it| !it.is_empty());
    problems.extend(unclaimed.map(|paths| Problem::LogsSetAside { paths }));

    let others = Some(kept_records::other_kept(logs, image)).filter(|it| !it.is_empty());
    problems.extend(others.map(|paths| Problem::RecordsSetAside { paths }));
    problems
}

/// Returns the background tasks that make no progress.
fn of_tasks(parts: &Parts, now: Instant) -> Vec<Problem> {
    let Parts { metadata, controller, logs, shares, .. } = parts;
    let mut problems = Vec::new();

    problems.extend(scrubber::is_too_slow(metadata, logs).then_some(Problem::ScrubBehind));

    let failed = &logs.compactions.failed;
    let failed = || failed.iter().filter(|(log, _)| metadata.topic_config(log.topic).compacts);
    if let Some(partitions) = named(parts, failed().map(|(log, _)| *log)) {
        let reason = failed().next().map(|(_, why)| why.clone()).unwrap_or_default();
        problems.push(Problem::CompactionStalled { partitions, reason });
    }

    for (group, blocked) in by_key(shares.blocked_dead_letters()).into_iter().take(GROUPS_SHOWN) {
        let group = quoted(group).to_string();
        let blocked = named(parts, blocked);
        problems
            .extend(blocked.map(|partitions| Problem::DeadLettersBlocked { group, partitions }));
    }

    let stalled = logs.partitions.iter().filter_map(|(log, partition)| {
        Some((stalled_moves::stalled_replica(metadata, partition, now, STALLED_INTERVALS)?.0, *log))
    });
    for (replica, stalled) in by_key(stalled) {
        let stalled = named(parts, stalled);
        problems.extend(stalled.map(|partitions| Problem::MoveStalled { replica, partitions }));
    }

    let blocked = balancer::status::blocked_replicas(metadata, controller, now).into_iter();
    problems.extend(blocked.map(|(id, report)| Problem::HealingBlocked { broker: id.0, report }));
    problems
}

/// Returns the notes that all brokers have.
fn of_cluster(parts: &Parts) -> Vec<Problem> {
    let image = parts.metadata.image();
    let differences = image.setting_differences().into_iter();
    let mut problems: Vec<_> =
        differences.map(|report| Problem::SettingsDiffer { report }).collect();

    problems.extend(parts.metadata.config().is_cleanup_paused.then_some(Problem::CleanupPaused));
    for (id, exclusion) in image.balancer().exclusions() {
        problems.extend(match exclusion {
            Exclusion::Maintenance => Some(Problem::InMaintenance { broker: id.0 }),
            Exclusion::Draining => Some(Problem::Decommissioning { broker: id.0 }),
            Exclusion::Emptied => None,
        });
    }
    problems
}

/// Returns the names of some logs of this broker in order, unless there are none.
fn named(parts: &Parts, logs: impl IntoIterator<Item = LogId>) -> Option<Vec<NamedPartition>> {
    let name =
        |log: LogId| Some((parts.logs.partitions.get(&log)?.topic.to_string(), log.partition));
    let mut names: Vec<NamedPartition> = logs.into_iter().filter_map(name).collect();

    names.sort();
    (!names.is_empty()).then_some(names)
}

fn by_key<K: Ord>(logs: impl Iterator<Item = (K, LogId)>) -> BTreeMap<K, Vec<LogId>> {
    let mut grouped: BTreeMap<K, Vec<LogId>> = BTreeMap::new();

    logs.for_each(|(key, log)| grouped.entry(key).or_default().push(log));
    grouped
}
