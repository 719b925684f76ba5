//! One step of the balancer: it follows its moves, starts some more, and plans a little.

use quipu_base::balancer::reasons::Reason;
use quipu_base::balancer::status::Amount;
use quipu_base::config::balancer::{BalancerConfig, BalancerMode};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::balancer::state::{BalancerRecord, BalancerState};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::Offset;
use quipu_protocol::time::Instant;
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::balancer::moves::Mover;
use crate::balancer::rounds;
use crate::balancer::standings::Standings;
use crate::balancer::state::{Balancer, CurrentPlan, report_period_ms};
use crate::decide::decide;

/// The time between two looks at the moves in progress, in milliseconds.
const MOVES_MS: i64 = 100;
/// The planner's work in one step, for each partition that a step may scan.
const WORK_PER_LOG: usize = 16;
/// The longest pause between plans that only even out bytes, in milliseconds.
const LONGEST_BYTES_PAUSE_MS: i64 = 6 * 3_600_000;

/// Returns when the balancer has something to do.
pub(crate) fn next_deadline(metadata: &Metadata, controller: &ActiveController) -> Option<Instant> {
    let active = controller.active.as_ref()?;
    let state = metadata.draft().balancer();
    let has_work = state.mode(&active.config.cluster.balancer) != BalancerMode::Off
        || !state.exclusions().is_empty()
        || !state.moves().is_empty();

    (has_work && metadata.is_ready()).then_some(active.balancer.next_tick)
}

/// Does what is due.
pub(crate) fn wake(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    if next_deadline(metadata, controller).is_none_or(|at| at > now) {
        return;
    }

    follow_moves(metadata, controller, step);
    plan_a_little(metadata, controller, step);
    start_moves(metadata, controller, step);

    let Some(active) = &mut controller.active else { return };
    let balancer = &mut active.balancer;
    let state = metadata.draft().balancer();
    let is_moving = !state.moves().is_empty()
        || !balancer.running.is_empty()
        || balancer.runs_plan(state, &active.config.cluster.balancer);

    balancer.next_tick = match balancer.round {
        Some(_) => now.after_ms(1),
        None if is_moving => now.after_ms(MOVES_MS),
        None => balancer.next_round.max(now.after_ms(1)),
    };
}

/// Completes the moves that have ended, and calls off those that cannot.
fn follow_moves(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    let Some(standings) = Standings::new(metadata.draft(), controller, now) else { return };
    if standings.balancer.running.is_empty() && standings.image.balancer().moves().is_empty() {
        return;
    }

    let mut mover = Mover::new(metadata, standings);
    let running = mover.running();
    let mut completed = standings.balancer.completed;
    let mut arrived = Vec::new();
    for (log, ended) in &standings.balancer.running {
        if !running.contains_key(log) && mover.complete(ended) {
            completed.add(ended.copied_bytes());
            arrived.extend(ended.targets().map(|id| (id, ended.bytes)));
        }
    }
    mover.call_off_stuck(&running);

    let records = mover.records;
    decide(metadata, controller, step, records);

    let Some(active) = &mut controller.active else { return };
    if running.is_empty() {
        active.balancer.plan_by(now.after_ms(MOVES_MS));
    }
    for (id, bytes) in arrived {
        if let Some(usage) = active.balancer.usage.get_mut(&id) {
            *usage.arrived.entry(now).or_default() += bytes;
        }
    }

    active.balancer.running = running;
    active.balancer.completed = completed;
}

/// Begins a round if one is due, and does a step of it.
fn plan_a_little(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    let Some(active) = &mut controller.active else { return };
    let round = active.balancer.round.take();
    if round.is_none() {
        if !active.balancer.is_round_due(metadata, &active.config.cluster.balancer, now) {
            return;
        }
        active.balancer.next_round = Instant(u64::MAX);
    }

    let Some(standings) = Standings::new(metadata.draft(), controller, now) else { return };
    let mut round = round.unwrap_or_else(|| rounds::begin(standings));
    let mut plan = None;
    if round.is_scanned {
        let planned = round.planner.work(WORK_PER_LOG * metadata.bounds().logs_per_wake);
        plan = planned.map(|planned| rounds::conclude(standings, &round, planned));
    } else {
        let elections = rounds::scan(metadata, standings, &mut round);
        decide(metadata, controller, step, elections);
    }

    let Some(active) = &mut controller.active else { return };
    let config = &active.config.cluster.balancer;
    let Some(plan) = plan else { return active.balancer.round = Some(round) };

    let is_even = plan.queue.is_empty() && plan.wait.is_none();
    active.balancer.adopt(metadata.draft().balancer(), config, step, plan);
    active.balancer.schedule_round(config, round.planner.partitions(), now);
    if is_even && metadata.draft().balancer().is_applying() {
        decide(metadata, controller, step, vec![BalancerRecord::Applying(false).into()]);
    }
}

fn start_moves(metadata: &mut Metadata, controller: &mut ActiveController, step: &mut StepContext) {
    let now = step.now.mono;

    // Absences are measured by committed records, so one whose end is not committed looks too long.
    let is_return =
        |record: &MetadataRecord| matches!(record, MetadataRecord::BrokerUnfenced { .. });
    if metadata.records_beyond(Offset(0)).any(is_return) {
        return;
    }

    let Some(active) = &mut controller.active else { return };
    let config = active.config.cluster.balancer;
    let runs = active.balancer.runs_plan(metadata.draft().balancer(), &config);
    let Some(mut plan) = active.balancer.plan.take_if(|_| runs) else { return };
    let mut turns = std::mem::take(&mut active.balancer.leader_turns);

    let Some(standings) = Standings::new(metadata.draft(), controller, now) else { return };
    let mut mover = Mover::new(metadata, standings);
    mover.start(&mut plan, &mut turns, metadata.bounds().elections_at_once);
    let records = mover.records;
    decide(metadata, controller, step, records);

    // A move that is complete before the next tick must not go unnoticed.
    let Some(standings) = Standings::new(metadata.draft(), controller, now) else { return };
    let running = Mover::new(metadata, standings).running();

    let Some(active) = &mut controller.active else { return };
    if plan.queue.is_empty() {
        active.balancer.plan_by(now.after_ms(report_period_ms(&config)));
    }
    active.balancer.running.extend(running);
    active.balancer.plan = Some(plan);
    active.balancer.leader_turns = turns;
}

impl Balancer {
    /// Returns whether the present plan has moves that may start.
    pub(crate) fn runs_plan(&self, state: &BalancerState, config: &BalancerConfig) -> bool {
        let Some(plan) = &self.plan else { return false };
        let is_allowed = match state.mode(config) {
            _ if plan.reason == Some(Reason::Drain) => true,
            BalancerMode::Off => false,
            BalancerMode::Advise => state.is_applying(),
            BalancerMode::On => true,
        };

        is_allowed && plan.wait.is_none() && !plan.queue.is_empty()
    }

    /// A plan that evens the cluster out runs to its end unless the cluster changes. Another round
    /// could only wait for its moves.
    fn is_round_due(&self, metadata: &Metadata, config: &BalancerConfig, now: Instant) -> bool {
        let evacuates =
            self.plan.as_ref().and_then(|it| it.reason).is_some_and(Reason::is_evacuation);
        self.next_round <= now
            && (evacuates || !self.runs_plan(metadata.draft().balancer(), config))
    }

    fn adopt(
        &mut self,
        state: &BalancerState,
        config: &BalancerConfig,
        step: &mut StepContext,
        plan: CurrentPlan,
    ) {
        let now = step.now.mono;
        let Amount { moves, bytes } = plan.queued;
        let reason = plan.reason;
        let was_idle = self.running.is_empty() && !self.runs_plan(state, config);
        if was_idle {
            self.completed = Amount::default();
            self.idle_at = now;
        }
        self.plan = Some(plan);
        self.leader_turns.forget_past(now);

        let Some(reason) = reason.filter(|_| self.runs_plan(state, config)) else { return };
        if was_idle {
            step.info(format!(
                "the balancer moves {moves} partitions and copies {bytes} bytes, for the goal {}; \
                 `quipu cluster balance` shows them",
                reason.name()
            ));
        }
        if reason == Reason::Bytes {
            self.bytes_pause_ms = self.bytes_pause_ms.saturating_mul(2).min(LONGEST_BYTES_PAUSE_MS);
            self.bytes_due = now.after_ms(self.bytes_pause_ms);
        }
    }
}
