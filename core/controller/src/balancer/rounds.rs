//! A round of the balancer: it scans the partitions, plans, and judges whether the plan may run.

use quipu_base::balancer::plan::{Assignment, Plan, PlannedBroker, Tolerances};
use quipu_base::balancer::planner::Planner;
use quipu_base::balancer::reasons::Reason;
use quipu_base::balancer::status::Amount;
use quipu_base::config::balancer::BalancerConfig;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::balancer::state::BalancerState;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;

use crate::balancer::standings::Standings;
use crate::balancer::state::{Balancer, CurrentPlan, Round, Wait, report_period_ms};
use crate::failing_leaders;

/// Begins a round.
pub(crate) fn begin(standings: Standings<'_>) -> Round {
    let Standings { image, config, balancer, now, .. } = standings;
    let is_current = |id: BrokerId| balancer.has_current_report(config, id);

    let planned = |id: BrokerId| PlannedBroker {
        id,
        rack: image.brokers().get(&id).and_then(|broker| broker.rack.clone()),
        standing: standings.of(id),
        disk: balancer.usage.get(&id).and_then(|usage| usage.disk),
    };
    let tolerances = Tolerances {
        disk_percent: config.disk_percent,
        bytes: config.tolerance_bytes,
        is_exact: false,
    };

    let mut planner = Planner::new(standings.brokers().map(planned).collect(), tolerances);
    for (id, usage) in &balancer.usage {
        planner.add_arriving(*id, usage.arrived.values().sum());
        planner.limit_replicas(*id, usage.trouble.largest_replica_bytes(config.disk_percent));
    }

    let has_reported = |id| balancer.usage.get(&id).is_some_and(|it| it.reported_at.is_some());
    Round {
        planner,
        begun_at: now,
        scanned: None,
        is_scanned: false,
        has_seen_reassignment: false,
        has_seen_own_move: false,
        unknown: standings.brokers().find(|id| image.is_active(*id) && !has_reported(*id)),
        unreported: standings.brokers().find(|id| image.is_active(*id) && !is_current(*id)),
    }
}

/// Adds the next partitions to a round. Returns the elections for those that a broker in maintenance
/// leads.
pub(crate) fn scan(
    metadata: &Metadata,
    standings: Standings<'_>,
    round: &mut Round,
) -> Vec<MetadataRecord> {
    let Standings { image, balancer, .. } = standings;
    let at_once = metadata.bounds().logs_per_wake;
    let mut elections = Vec::new();
    let mut scanned = 0;

    for (log, state) in image.partitions_after(round.scanned).take(at_once) {
        round.planner.add(&Assignment {
            log,
            replicas: state.target_replicas(),
            bytes: balancer.size_of(log),
            moves_for: moves_for(image.balancer(), log, state),
        });
        for id in state.target_replicas().into_iter().filter(|id| !state.isr.contains(id)) {
            if standings.is_lost(log, state, id) {
                round.planner.add_lost(id);
            } else if state.adding.contains(&id) {
                round.planner.add_arriving(id, balancer.size_of(log));
            }
        }

        if standings.is_moving(log, state) {
            round.has_seen_reassignment = true;
            round.has_seen_own_move |= image.balancer().moves().contains_key(&log);
        }
        round.scanned = Some(log);
        scanned += 1;

        if state.leader.is_some_and(|leader| image.is_in_maintenance(leader)) {
            elections.extend(hand_over(metadata, standings, log, state));
        }
    }

    round.is_scanned = scanned < at_once;
    elections
}

/// Returns the least urgent reason for which a partition may move.
pub(crate) fn moves_for(
    balancer: &BalancerState,
    log: LogId,
    state: &PartitionState,
) -> Option<Reason> {
    let is_own_move = balancer.moves().contains_key(&log);

    match () {
        () if state.leader.is_none() || state.is_reassigning() && !is_own_move => None,
        () if is_own_move || balancer.pinned().contains(&log) => Some(Reason::Heal),
        () if state.isr.len() < state.replicas.len() => Some(Reason::Disk),
        () => Some(Reason::Leaders),
    }
}

/// Returns the plan of a finished round.
pub(crate) fn conclude(standings: Standings<'_>, round: &Round, plan: Plan) -> CurrentPlan {
    let mut queued = Amount::default();
    plan.moves.iter().for_each(|planned| queued.add(planned.copied_bytes()));
    let reason = plan.moves.iter().map(|planned| planned.reason).min();

    CurrentPlan {
        begun_at: round.begun_at,
        queue: plan.moves.into(),
        queued,
        reason,
        wait: wait(standings, round, reason),
        stuck: plan.stuck,
        totals: plan.totals.into_iter().collect(),
    }
}

impl Balancer {
    /// Sets the time of the round after this one. A large cluster is planned less often, so that
    /// planning stays a small part of the controller's work.
    pub(crate) fn schedule_round(
        &mut self,
        config: &BalancerConfig,
        partitions: usize,
        now: Instant,
    ) {
        let rest_ms = config.interval_ms.max(partitions as i64);
        let pause_ms = match self.plan.as_ref().and_then(|plan| plan.wait) {
            Some(Wait::Settling | Wait::Report(_) | Wait::Reassignments) => {
                (report_period_ms(config) / 2).max(rest_ms / 20)
            }
            Some(Wait::Absent(_) | Wait::Rack(_) | Wait::BytesPause) | None => rest_ms,
        };

        self.plan_by(now.after_ms(pause_ms));
    }
}

/// Returns why a plan with this most urgent reason must not run. An empty plan waits like any other:
/// it does not prove an even cluster before that.
fn wait(standings: Standings<'_>, round: &Round, reason: Option<Reason>) -> Option<Wait> {
    let Standings { image, config, balancer, .. } = standings;
    if reason.is_some_and(Reason::is_evacuation) {
        return round.unknown.map(Wait::Report);
    }

    let is_asked_for = image.balancer().is_applying();
    let needs_calm = reason != Some(Reason::Disk);
    let needs_racks =
        needs_calm && !is_asked_for && reason.is_some_and(|reason| reason != Reason::Leaders);
    let is_moving = if needs_calm { round.has_seen_reassignment } else { round.has_seen_own_move };
    let settling_ms = if needs_calm && !is_asked_for { config.interval_ms } else { 0 };

    if let Some(broker) = standings.expected_back().filter(|_| needs_calm) {
        Some(Wait::Absent(broker))
    } else if let Some(broker) = image.broker_without_rack().filter(|_| needs_racks) {
        Some(Wait::Rack(broker))
    } else if is_moving || balancer.moved_at > round.begun_at {
        Some(Wait::Reassignments)
    } else if balancer.changed_at.after_ms(settling_ms) > round.begun_at {
        Some(Wait::Settling)
    } else if let Some(broker) = round.unreported {
        Some(Wait::Report(broker))
    } else {
        let is_early = !is_asked_for && round.begun_at < balancer.bytes_due;
        (reason == Some(Reason::Bytes) && is_early).then_some(Wait::BytesPause)
    }
}

fn hand_over(
    metadata: &Metadata,
    standings: Standings<'_>,
    log: LogId,
    state: &PartitionState,
) -> Option<MetadataRecord> {
    let Standings { controller, now, .. } = standings;
    let late = controller.late_brokers(now);
    let successor = failing_leaders::successor(metadata, controller, state, &late, now)
        .filter(|id| !metadata.draft().is_in_maintenance(*id))?;

    Some(failing_leaders::new_leader(log, successor))
}
