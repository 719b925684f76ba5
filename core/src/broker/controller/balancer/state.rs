//! What only the balancer of the active controller knows.

use std::collections::{BTreeMap, VecDeque};

use crate::broker::controller::balancer::leader_turns::LeaderTurns;
use crate::broker::controller::balancer::trouble::Trouble;
use crate::cluster::balancer::plan::{DiskUsage, Obstacle, PlannedMove, Totals};
use crate::cluster::balancer::planner::Planner;
use crate::cluster::balancer::state::Reason;
use crate::cluster::balancer::status::Amount;
use crate::cluster::image::MetadataImage;
use crate::config::balancer::BalancerConfig;
use crate::ids::{BrokerId, LogId, TopicId};
use crate::time::Instant;

/// Brokers report so many times in an interval.
const REPORTS_PER_INTERVAL: i64 = 3;

#[derive(Debug)]
pub(crate) struct Balancer {
    pub(super) next_tick: Instant,
    pub(super) next_round: Instant,
    /// Since when each registered broker is fenced or stopping, at the earliest since this
    /// controller is active.
    pub(super) absent_since: BTreeMap<BrokerId, Instant>,
    /// When a broker has last come or gone, or an operator has changed something. It ends a plan.
    pub(super) changed_at: Instant,
    /// When a reassignment has last begun or ended. Older reports show other disks.
    pub(super) moved_at: Instant,
    pub(super) usage: BTreeMap<BrokerId, Usage>,
    /// The size of each partition at its leader.
    pub(super) sizes: BTreeMap<LogId, u64>,
    pub(super) round: Option<Round>,
    pub(super) plan: Option<CurrentPlan>,
    /// The moves in progress, as of the last tick.
    pub(super) running: BTreeMap<LogId, PlannedMove>,
    /// The moves that were completed since the balancer last had nothing to do, and that time.
    pub(super) completed: Amount,
    pub(super) idle_at: Instant,
    /// When a plan may next run that only evens out bytes, and the pause after it. Sizes swing with
    /// retention, so the pause grows.
    pub(super) bytes_due: Instant,
    pub(super) bytes_pause_ms: i64,
    pub(super) leader_turns: LeaderTurns,
}

/// The reports of one broker.
#[derive(Clone, Debug, Default)]
pub(super) struct Usage {
    /// When it was last asked.
    pub(super) asked_at: Option<Instant>,
    /// When it was asked for its last complete report.
    pub(super) reported_at: Option<Instant>,
    pub(super) disk: Option<DiskUsage>,
    /// The bytes of the moves to it that ended too late for that report, by the time of their end.
    pub(super) arrived: BTreeMap<Instant, u64>,
    pub(super) trouble: Trouble,
}

/// A plan in the making.
#[derive(Debug)]
pub(super) struct Round {
    pub(super) planner: Planner,
    pub(super) begun_at: Instant,
    /// The last partition that was added.
    pub(super) scanned: Option<LogId>,
    pub(super) is_scanned: bool,
    /// Whether a reassignment makes progress, and whether one of the balancer's does.
    pub(super) has_seen_reassignment: bool,
    pub(super) has_seen_own_move: bool,
    /// A broker whose report was missing or old at the beginning.
    pub(super) unreported: Option<BrokerId>,
    /// A broker that had not reported at all.
    pub(super) unknown: Option<BrokerId>,
}

/// The result of the last round.
#[derive(Debug)]
pub(super) struct CurrentPlan {
    pub(super) begun_at: Instant,
    /// The moves that have not started, and their sum.
    pub(super) queue: VecDeque<PlannedMove>,
    pub(super) queued: Amount,
    /// The most urgent reason of its moves.
    pub(super) reason: Option<Reason>,
    pub(super) wait: Option<Wait>,
    pub(super) stuck: Vec<(BrokerId, LogId, Obstacle)>,
    pub(super) totals: BTreeMap<BrokerId, Totals>,
}

/// Why a plan must not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// A broker may be back soon.
    Absent(BrokerId),
    /// More brokers may be about to come or go.
    Settling,
    Reassignments,
    Report(BrokerId),
    BytesPause,
}

impl Balancer {
    pub(crate) fn new(image: &MetadataImage, config: &BalancerConfig, now: Instant) -> Balancer {
        let absent = image.brokers().iter().filter(|(_, broker)| !broker.is_active());
        let bytes_pause_ms = config.interval_ms.saturating_mul(2);

        Balancer {
            next_tick: now,
            next_round: now,
            absent_since: absent.map(|(id, _)| (*id, now)).collect(),
            changed_at: now,
            moved_at: now,
            usage: BTreeMap::new(),
            sizes: BTreeMap::new(),
            round: None,
            plan: None,
            running: BTreeMap::new(),
            completed: Amount::default(),
            idle_at: now,
            bytes_due: now.after_ms(bytes_pause_ms),
            bytes_pause_ms,
            leader_turns: LeaderTurns::default(),
        }
    }

    pub(crate) fn forget_topic(&mut self, topic: TopicId) {
        self.sizes.extract_if(LogId::all_of(topic), |_, _| true).for_each(drop);
    }

    /// Begins a round at this time at the latest.
    pub(super) fn plan_by(&mut self, at: Instant) {
        self.next_round = self.next_round.min(at);
        self.next_tick = self.next_tick.min(at);
    }

    /// Ends a plan that needs a calm cluster, and plans again soon.
    pub(super) fn cluster_changed(&mut self, config: &BalancerConfig, now: Instant) {
        self.changed_at = now;
        if let Some(plan) = &mut self.plan
            && !plan.reason.is_some_and(Reason::is_evacuation)
        {
            plan.wait = Some(Wait::Settling);
        }

        self.plan_by(now.after_ms(report_period_ms(config)));
    }

    /// Returns whether a broker has been away for at least so long.
    pub(super) fn is_away_for(&self, broker: BrokerId, ms: i64, now: Instant) -> bool {
        self.absent_since.get(&broker).is_some_and(|since| since.after_ms(ms) <= now)
    }

    pub(super) fn size_of(&self, log: LogId) -> u64 {
        self.sizes.get(&log).copied().unwrap_or(0)
    }
}

pub(super) fn report_period_ms(config: &BalancerConfig) -> i64 {
    config.interval_ms / REPORTS_PER_INTERVAL
}
