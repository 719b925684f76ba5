//! The active controller's answer to a request for the balancer's status
//! ([`quipu_base::balancer::status`]).

use quipu_base::balancer::plan::{Obstacle, PlannedMove, Standing};
use quipu_base::balancer::reasons::Reason;
use quipu_base::balancer::status::{BalancerStatus, BrokerStatus, MoveStatus, STATUS};
use quipu_base::config::balancer::BalancerMode;
use quipu_base::security::acl::Operation;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsResourceResult, DescribeConfigsResponse, DescribeConfigsResult,
};
use quipu_protocol::wire::resource_type::BROKER;
use quipu_step::request_context::RequestContext;

use crate::ActiveController;
use crate::balancer::commands;
use crate::balancer::standings::Standings;
use crate::balancer::state::Wait;

/// The most moves that are listed.
const LISTED_MOVES: usize = 2_000;
/// A request makes the balancer plan again if its plan is older than this, in milliseconds, and a
/// tenth of a millisecond for each partition.
const FRESH_MS: i64 = 500;

/// Answers a request for the balancer's status.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    controller: &mut ActiveController,
) {
    let now = context.step.now.mono;
    let mut result = DescribeConfigsResult { resource_type: BROKER, ..Default::default() };
    let entry = |value| DescribeConfigsResourceResult {
        name: STATUS.into(),
        value: Some(value),
        read_only: true,
        documentation: None,
        ..Default::default()
    };

    match commands::standings_for(metadata, controller, context.client, Operation::Describe, now) {
        Ok(standings) => {
            result.configs = status(standings).encode().into_iter().map(entry).collect()
        }
        Err((code, why)) => (result.error_code, result.error_message) = (code, Some(why)),
    }

    if let Some(active) = controller.active.as_mut().filter(|_| result.error_code.is_none())
        && active.balancer.round.is_none()
        && let Some(plan) = &active.balancer.plan
    {
        let stale_at = plan.begun_at.after_ms(FRESH_MS + active.balancer.sizes.len() as i64 / 10);
        active.balancer.plan_by(stale_at.max(now));
    }

    let response = DescribeConfigsResponse { throttle_time_ms: 0, results: vec![result] };
    context.reply(metadata, response.into());
}

fn status(standings: Standings<'_>) -> BalancerStatus {
    let Standings { image, config, balancer, now, .. } = standings;
    let mode = image.balancer().mode(config);
    let plan = balancer.plan.as_ref();

    // A balancer that is off plans without sizes, and only for its drains.
    let shown = plan.filter(|plan| mode != BalancerMode::Off || plan.reason == Some(Reason::Drain));
    let mut remaining = shown.map(|plan| plan.queued).unwrap_or_default();
    balancer.running.values().for_each(|running| remaining.add(running.copied_bytes()));

    let running = balancer.running.values().map(|it| move_status(standings, it, true));
    let queued =
        shown.iter().flat_map(|plan| &plan.queue).map(|it| move_status(standings, it, false));

    let held_up = held_up_moves(standings).or_else(|| stalled_move(standings));

    BalancerStatus {
        mode,
        is_applying: image.balancer().is_applying(),
        plan_age_ms: plan.map(|plan| now.since(plan.begun_at).as_millis() as u64),
        waits_for: shown.and_then(|plan| plan.wait).map(|wait| describe(standings, wait)),
        brokers: standings.brokers().map(|id| broker_status(standings, id)).collect(),
        moves: running.chain(queued).take(LISTED_MOVES).flatten().collect(),
        remaining,
        completed: balancer.completed,
        elapsed_ms: now.since(balancer.idle_at).as_millis() as u64,
        pinned: image.balancer().pinned().len(),
        obstacles: held_up.into_iter().chain(obstacles(standings)).collect(),
    }
}

impl ActiveController {
    /// Returns why the active controller cannot take replicas away from brokers or disks that are gone
    /// or drained.
    pub fn blocked_replicas(&self, metadata: &Metadata, now: Instant) -> Vec<(BrokerId, String)> {
        let standings = Standings::new(metadata.draft(), self, now);

        standings.map(|standings| obstacles(standings).collect()).unwrap_or_default()
    }
}

fn obstacles(standings: Standings<'_>) -> impl Iterator<Item = (BrokerId, String)> {
    let stuck = standings.balancer.plan.iter().flat_map(|plan| &plan.stuck);

    let stuck =
        stuck.filter_map(move |(id, log, it)| Some((*id, explain(standings, *id, *log, *it)?)));

    let paused = standings.brokers().filter(move |id| standings.is_healing_paused(*id));
    stuck.chain(paused.map(|id| {
        let why = format!(
            "broker {id} is not healed while half of the nodes or more are away: start \
            them, or decommission those that are gone for good"
        );
        (id, why)
    }))
}

fn broker_status(standings: Standings<'_>, id: BrokerId) -> BrokerStatus {
    let Standings { image, balancer, .. } = standings;
    let totals = balancer.plan.as_ref().and_then(|plan| plan.totals.get(&id));

    BrokerStatus {
        id,
        rack: image.brokers().get(&id).and_then(|broker| broker.rack.clone()),
        totals: totals.copied().unwrap_or_default(),
        disk: balancer.usage.get(&id).and_then(|usage| usage.disk),
        exclusion: image.balancer().exclusion(id),
        state: standings.describe(id).1.into(),
    }
}

fn move_status(
    standings: Standings<'_>,
    planned: &PlannedMove,
    is_running: bool,
) -> Option<MoveStatus> {
    Some(MoveStatus {
        topic: standings.image.topic_by_id(planned.log.topic)?.name.clone(),
        partition: planned.log.partition,
        from: planned.from.clone(),
        to: planned.to.clone(),
        bytes: planned.copied_bytes(),
        reason: planned.reason,
        is_running,
    })
}

fn describe(standings: Standings<'_>, wait: Wait) -> String {
    let config = standings.config;

    match wait {
        Wait::Absent(broker) => format!(
            "broker {broker}, which is away; after {} s it counts as gone \
             (quipu.balancer.heal.after.ms)",
            config.heal_after_ms / 1000
        ),
        Wait::Settling => format!(
            "{} s without a change of brokers or assignments (quipu.balancer.interval.ms)",
            config.interval_ms as f64 / 1000.0
        ),
        Wait::Reassignments => "the reassignments in progress".into(),
        Wait::Report(broker) => format!("a new report of the disk of broker {broker}"),
        Wait::Rack(broker) => format!("broker.rack of broker {broker}, since the others have one"),
        Wait::BytesPause => format!(
            "{} s more, since sizes swing with retention",
            standings.balancer.bytes_due.since(standings.now).as_secs()
        ),
    }
}

/// Says why a broker that leaves keeps a replica.
fn explain(
    standings: Standings<'_>,
    broker: BrokerId,
    log: LogId,
    obstacle: Obstacle,
) -> Option<String> {
    let image = standings.image;
    let name = &image.topic_by_id(log.topic)?.name;
    let state = image.partition(log).filter(|state| state.replicas.contains(&broker))?;

    let why = match obstacle {
        Obstacle::TooFewBrokers => {
            "every broker that can take replicas has one of it: add a broker".into()
        }
        Obstacle::NoRoom => format!(
            "no disk would stay within {} % with it (quipu.balancer.disk.percent): add a broker, \
             or free some space",
            standings.config.disk_percent
        ),
        Obstacle::Immovable if state.leader.is_none() => {
            "it has no leader to copy from: `quipu cluster health` says what to do".into()
        }
        Obstacle::Immovable
            if state.is_reassigning() && !image.balancer().moves().contains_key(&log) =>
        {
            "another reassignment of it is in progress: `quipu cluster reassign --list` shows that, and --cancel ends it".into()
        }
        Obstacle::Immovable => return None,
    };
    Some(format!("{name}-{} stays on broker {broker}, since {why}", log.partition))
}

/// Names a move away from a leaving broker that waits for a replica on one that is away. All
/// replicas that stay must be in sync before one is removed.
fn held_up_moves(standings: Standings<'_>) -> Option<(BrokerId, String)> {
    let image = standings.image;

    standings.balancer.running.values().find_map(|running| {
        let is_leaving = |id: &BrokerId| matches!(standings.of(*id), Standing::Leaving(_));
        let source = running.sources().find(is_leaving)?;
        let away = running.to.iter().find(|id| !image.is_active(**id))?;
        let name = &image.topic_by_id(running.log.topic)?.name;

        let why = format!(
            "{name}-{} stays on broker {source} until its replica on broker {away} is in sync: \
             start that broker, or decommission it too",
            running.log.partition
        );
        Some((source, why))
    })
}

/// Names a reassignment that makes no progress.
fn stalled_move(standings: Standings<'_>) -> Option<(BrokerId, String)> {
    let Standings { image, balancer, .. } = standings;

    balancer.usage.values().flat_map(|usage| usage.trouble.stalled()).find_map(|log| {
        let state = image.partition(log)?;
        let replica = standings.stalled_on(log, state)?;
        let name = &image.topic_by_id(log.topic)?.name;

        let why = format!(
            "the move of {name}-{} is stuck, since its replica on broker {replica} copies nothing: \
             `quipu cluster health` says why, and `quipu cluster reassign --cancel` ends it",
            log.partition
        );
        Some((state.removing.first().copied().unwrap_or(replica), why))
    })
}
