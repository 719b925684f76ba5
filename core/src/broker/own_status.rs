//! This broker's typed status ([`quipu_base::health`]), collected from its parts.

use std::collections::BTreeMap;

use quipu_base::balancer::reasons::Exclusion;
use quipu_base::health::problem::Problem;
use quipu_base::health::status::BrokerStatus;
use quipu_controller::{ActiveController, OFFSETS_FACTOR};
use quipu_coordinators::Coordinators;
use quipu_membership::Membership;
use quipu_metadata::Metadata;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::LogId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::time::{Instant, Now};
use quipu_replicas::Replicas;

use crate::broker::router::Router;

/// The most share groups whose dead letters are reported.
const GROUPS_SHOWN: usize = 20;

/// Returns the whole status. This looks at every log.
pub(crate) fn status(router: &Router, now: Now) -> BrokerStatus {
    let Router { metadata, replicas, controller, coordinators, remote, membership, .. } = router;
    let config = metadata.config();
    let quorum_voters = membership.quorum().into_iter().flat_map(|it| it.voters().nodes());
    let factor =
        config.settings().get(OFFSETS_FACTOR).map(|_| config.groups.offsets_replication_factor);
    let scrubbed_at = replicas.scrub_progress().completed;

    let all = [
        readiness(metadata, replicas, membership),
        of_links(metadata, replicas, membership, now.mono),
        replicas.disk_problems(metadata),
        Vec::from_iter(of_clock(metadata, membership)),
        replicas.record_problems(metadata),
        remote.health_problems(metadata, now),
        of_tasks(metadata, replicas, controller, coordinators, now.mono),
    ];
    BrokerStatus {
        voters: metadata.expected_voters().into_iter().flatten().map(|id| id.0).collect(),
        quorum_voters: quorum_voters.map(|id| id.0).collect(),
        offsets_factor: factor.and_then(|factor| usize::try_from(factor).ok()),
        restore_point_age_ms: quipu_remote::restore_point_age_ms(metadata, now),
        scrub_age_ms: scrubbed_at.map(|at| now.wall.0.saturating_sub(at.0).max(0)),
        delete_delay_ms: config.remote.has_store.then(|| metadata.image().delete_delay_ms()),
        is_cordoned: metadata.image().is_cordoned(metadata.me()),
        kept_tails: replicas.kept_tails(),
        hidden: None,
        unsaved_topics: remote.unsaved_topics(replicas, now),
        problems: all.into_iter().flatten().chain(of_cluster(metadata)).collect(),
    }
}

/// Returns the problems that keep this broker from being ready. This takes constant time.
pub(crate) fn readiness(
    metadata: &Metadata,
    replicas: &Replicas,
    membership: &Membership,
) -> Vec<Problem> {
    let report = membership.lost_votes().map(str::to_owned);

    let standing = if report.is_some() || !membership.quorum().is_some_and(Quorum::has_leader) {
        Some(Problem::NoQuorum { report })
    } else if !metadata.is_registered() && !membership.lifecycle().refused().is_empty() {
        Some(Problem::NotRegistered { reason: membership.lifecycle().refused().to_owned() })
    } else {
        (!metadata.takes_part() || membership.lifecycle().has_withdrawn())
            .then_some(Problem::Fenced)
    };

    // A run that is not registered gets no answers either.
    let is_cut_off = replicas.has_lost_contact() && metadata.is_registered();
    let cut_off = is_cut_off.then_some(Problem::CutOff);
    let stalled = replicas.is_disk_stalled().then_some(Problem::DiskStalled);

    [standing, cut_off, stalled].into_iter().flatten().collect()
}

fn of_links(
    metadata: &Metadata,
    replicas: &Replicas,
    membership: &Membership,
    now: Instant,
) -> Vec<Problem> {
    let me = metadata.me();

    // A broker that is fenced or cut off is the cause itself.
    let runs = |id| !replicas.has_lost_contact() && metadata.image().is_active(id);
    let silent = membership.silent_peers(now).filter(|id| *id != me && runs(*id) && runs(me));
    let links = silent.map(|id| Problem::LinkDown { brokers: [id.min(me).0, id.max(me).0] });

    links.chain(metadata.has_stale_acls(now).then_some(Problem::AclsStale)).collect()
}

/// Returns the notes that all brokers have.
fn of_cluster(metadata: &Metadata) -> Vec<Problem> {
    let image = metadata.image();
    let differences = image.setting_differences().into_iter();
    let mut problems: Vec<_> =
        differences.map(|report| Problem::SettingsDiffer { report }).collect();

    problems.extend(image.broker_without_rack().map(|id| Problem::RackMissing { broker: id.0 }));
    problems.extend(metadata.config().is_cleanup_paused.then_some(Problem::CleanupPaused));
    for (id, exclusion) in image.balancer().exclusions() {
        problems.extend(match exclusion {
            Exclusion::Maintenance => Some(Problem::InMaintenance { broker: id.0 }),
            Exclusion::Draining => Some(Problem::Decommissioning { broker: id.0 }),
            Exclusion::Emptied => None,
        });
    }
    problems
}

fn of_clock(metadata: &Metadata, membership: &Membership) -> Option<Problem> {
    let limit_ms = metadata.config().cluster.clock_offset_ms;
    let is_wrong = |ahead: &Option<i64>| ahead.is_none_or(|ms| ms.saturating_abs() > limit_ms);

    membership
        .lifecycle()
        .clock_ahead_ms()
        .filter(is_wrong)
        .map(|ahead_ms| Problem::ClockWrong { ahead_ms })
}

/// Returns the background tasks that make no progress.
fn of_tasks(
    metadata: &Metadata,
    replicas: &Replicas,
    controller: &ActiveController,
    coordinators: &Coordinators,
    now: Instant,
) -> Vec<Problem> {
    let mut problems = replicas.task_problems(metadata, now);

    let mut of_groups: BTreeMap<_, Vec<LogId>> = BTreeMap::new();
    for (group, log) in coordinators.shares().blocked_dead_letters() {
        of_groups.entry(group).or_default().push(log);
    }
    for (group, blocked) in of_groups.into_iter().take(GROUPS_SHOWN) {
        let group = quoted(group).to_string();
        problems.extend(
            replicas
                .named(blocked)
                .map(|partitions| Problem::DeadLettersBlocked { group, partitions }),
        );
    }

    let blocked = controller.blocked_replicas(metadata, now).into_iter();
    problems.extend(blocked.map(|(id, report)| Problem::HealingBlocked { broker: id.0, report }));

    problems
}
