//! Checks the claims about the balancer: each decision as it is committed, and the outcome once all
//! faults are healed.

use std::collections::BTreeSet;

use quipu_base::balancer::plan::DiskUsage;
use quipu_base::config::BrokerConfig;
use quipu_base::config::balancer::BalancerMode;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_storage::disk::Disk;

use super::event_queue::Moment;
use super::healed_cluster::HealedCluster;
use super::server::Server;
use super::servers::Servers;
use crate::claims::balancing::decisions::Decisions;
use crate::claims::balancing::outcome::Outcome;
use crate::claims::balancing::{DRAINS_END, ENDS_EVEN, MOVES_CEASE};
use crate::claims::load::Named;
use crate::committed_partitions::place;
use crate::plan::brokers::BALANCED_FROM;
use crate::plan::fault::Fault;
use crate::plan::{Deeds, Plan, settings};
use crate::watch::Watch;

/// The time in which the balancer must be done, once all faults are healed.
const RESTS_IN: Moment = 120_000_000;
/// It counts as done once it has moved nothing for so many of its intervals.
const QUIET_INTERVALS: Moment = 8;

/// The claims about the balancer of one cluster.
pub(super) struct BalancerChecks(Decisions);

impl BalancerChecks {
    /// Returns the checks, if the cluster of a plan has a balancer.
    pub(super) fn of(plan: &Plan) -> Option<BalancerChecks> {
        let configs = plan.has_balancer().then(|| &plan.servers[0].configs)?;
        let config = BrokerConfig::new(settings(configs)).cluster.balancer;

        let only_restarts = plan.servers.len() >= BALANCED_FROM
            && plan.faults.iter().all(|it| matches!(it.what, Fault::Stop { .. }))
            && plan.servers.iter().all(|server| server.starts_at_ms == 0)
            && plan.users.iter().all(|user| !matches!(user.does, Deeds::Balance(_)));
        let first_restart = plan.faults.first().filter(|_| only_restarts);

        Some(BalancerChecks(Decisions::new(config, first_restart.map(|it| it.at_ms * 1_000))))
    }

    /// Checks claims R1 to R5 against the metadata that was committed since the last call.
    pub(super) fn follow(&mut self, now: Moment, servers: &Servers, watch: &mut Watch) {
        if watch.metadata.torn {
            return;
        }

        for server in servers.iter().filter(|server| server.has_offline_dir()) {
            self.0.offline_dir_since.entry(BrokerId(server.id as i32 + 1)).or_insert(now);
        }

        for (claim, verdict) in self.0.follow(now, &watch.metadata) {
            watch.applied.insert(claim.0);
            watch.check(claim, verdict);
        }
    }

    /// Returns when the replicas of a partition last changed.
    pub(super) fn moved_at(&self) -> Moment {
        self.0.moved_at
    }

    /// Returns whether the balancer has done all that it must. Checks claims R6 to R8.
    pub(super) fn has_rested(&self, cluster: &mut HealedCluster<'_>) -> bool {
        let Decisions { image, config, moved_at, .. } = &self.0;
        let quiet = QUIET_INTERVALS * config.interval_ms as Moment * 1_000;
        let deadline = cluster.whole_since() + RESTS_IN;

        if *moved_at > deadline {
            let moves = image.balancer().moves();
            let story = format!("{} s later, it still moves {moves:?}", RESTS_IN / 1_000_000);
            cluster.watch.check(MOVES_CEASE, Err(story));
            return false;
        }
        if cluster.now < cluster.whole_since().max(*moved_at) + quiet {
            return false;
        }

        // A partition without an intact replica cannot move, and holds up the moves after it.
        if cluster.history.has_losses() {
            return true;
        }

        let findings = self.findings(cluster);
        let is_done = findings.iter().all(|(_, problem)| problem.is_none());
        if !is_done && cluster.now <= deadline {
            return false;
        }

        cluster.watch.applied.extend((*moved_at > 0).then_some(MOVES_CEASE.0));
        for (claim, problem) in findings {
            cluster.watch.applied.insert(claim.0);
            cluster.watch.check(claim, problem.map_or(Ok(()), Err));
        }
        is_done
    }

    /// Returns the claims about the outcome that apply, each with what is left to do.
    fn findings(&self, cluster: &HealedCluster<'_>) -> Vec<(Named, Option<String>)> {
        let Decisions { image, config, .. } = &self.0;
        let plans = (1..).map(BrokerId).zip(&cluster.plan.servers);
        let small_disks: BTreeSet<BrokerId> =
            plans.filter(|(_, plan)| plan.reported_disk_bytes > 0).map(|(id, _)| id).collect();

        let controllers =
            image.brokers().iter().filter(|(_, it)| it.endpoints.is_empty()).map(|(id, _)| *id);
        let outcome = Outcome::new(image, &controllers.chain(small_disks.clone()).collect());
        let mut findings = Vec::new();
        if image.balancer().exclusions().keys().any(|id| image.is_draining(*id)) {
            findings.push((DRAINS_END, outcome.unfinished_drain()));
        }

        if image.balancer().mode(config) == BalancerMode::On {
            let mut small = small_disks.iter().map(|id| &cluster.servers[place(*id)]);
            let full = || small.find_map(|it| unrelieved(&outcome, it, config.disk_percent));
            let problem = outcome.uneven_topic().or_else(|| outcome.shared_rack()).or_else(full);
            findings.push((ENDS_EVEN, problem));
        }
        findings
    }
}

/// Describes a broker whose disk is too full of logs that could move.
fn unrelieved(outcome: &Outcome<'_>, server: &Server, limit_percent: u64) -> Option<String> {
    let broker = server.broker()?;
    let id = broker.me().id;
    let (free, total_bytes) = server.disk.space().ok()?;
    let percent = DiskUsage { used_bytes: total_bytes - free, total_bytes }.percent();

    let size = |log: LogId| Some(broker.log(log)?.segments().bytes());
    let movable: u64 = outcome.movable_from(id).filter_map(size).sum();

    (percent > limit_percent && movable > total_bytes / 50).then(|| {
        format!("the disk of broker {id} is {percent} % full, and {movable} bytes can move")
    })
}
