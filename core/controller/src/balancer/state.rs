//! What only the balancer of the active controller knows.

use std::collections::{BTreeMap, VecDeque};

use quipu_base::balancer::plan::{DiskUsage, Obstacle, PlannedMove, Totals};
use quipu_base::balancer::planner::Planner;
use quipu_base::balancer::reasons::Reason;
use quipu_base::balancer::status::Amount;
use quipu_base::config::balancer::BalancerConfig;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{BrokerId, LogId, TopicId};
use quipu_protocol::time::Instant;

use crate::balancer::leader_turns::LeaderTurns;
use crate::balancer::trouble::Trouble;

/// Brokers report so many times in an interval.
const REPORTS_PER_INTERVAL: i64 = 3;

#[derive(Debug)]
pub(crate) struct Balancer {
    pub(crate) next_tick: Instant,
    pub(crate) next_round: Instant,
    /// Since when each registered broker is fenced or stopping, at the earliest since this
    /// controller is active.
    pub(crate) absent_since: BTreeMap<BrokerId, Instant>,
    /// When a broker has last come or gone, or an operator has changed something. It ends a plan.
    pub(crate) changed_at: Instant,
    /// When a reassignment has last begun or ended. Older reports show other disks.
    pub(crate) moved_at: Instant,
    pub(crate) usage: BTreeMap<BrokerId, Usage>,
    /// The size of each partition at its leader.
    pub(crate) sizes: BTreeMap<LogId, u64>,
    pub(crate) round: Option<Round>,
    pub(crate) plan: Option<CurrentPlan>,
    /// The moves in progress, as of the last tick.
    pub(crate) running: BTreeMap<LogId, PlannedMove>,
    /// The moves that were completed since the balancer last had nothing to do, and that time.
    pub(crate) completed: Amount,
    pub(crate) idle_at: Instant,
    /// When a plan may next run that only evens out bytes, and the pause after it. Sizes swing with
    /// retention, so the pause grows.
    pub(crate) bytes_due: Instant,
    pub(crate) bytes_pause_ms: i64,
    pub(crate) leader_turns: LeaderTurns,
}

/// The reports of one broker.
#[derive(Clone, Debug, Default)]
pub(crate) struct Usage {
    /// When it was last asked.
    pub(crate) asked_at: Option<Instant>,
    /// When it was asked for its last complete report.
    pub(crate) reported_at: Option<Instant>,
    pub(crate) disk: Option<DiskUsage>,
    /// The bytes of the moves to it that ended too late for that report, by the time of their end.
    pub(crate) arrived: BTreeMap<Instant, u64>,
    pub(crate) trouble: Trouble,
}

/// A plan in the making.
#[derive(Debug)]
pub(crate) struct Round {
    pub(crate) planner: Planner,
    pub(crate) begun_at: Instant,
    /// The last partition that was added.
    pub(crate) scanned: Option<LogId>,
    pub(crate) is_scanned: bool,
    /// Whether a reassignment makes progress, and whether one of the balancer's does.
    pub(crate) has_seen_reassignment: bool,
    pub(crate) has_seen_own_move: bool,
    /// A broker whose report was missing or old at the beginning.
    pub(crate) unreported: Option<BrokerId>,
    /// A broker that had not reported at all.
    pub(crate) unknown: Option<BrokerId>,
}

/// The result of the last round.
#[derive(Debug)]
pub(crate) struct CurrentPlan {
    pub(crate) begun_at: Instant,
    /// The moves that have not started, and their sum.
    pub(crate) queue: VecDeque<PlannedMove>,
    pub(crate) queued: Amount,
    /// The most urgent reason of its moves.
    pub(crate) reason: Option<Reason>,
    pub(crate) wait: Option<Wait>,
    pub(crate) stuck: Vec<(BrokerId, LogId, Obstacle)>,
    pub(crate) totals: BTreeMap<BrokerId, Totals>,
}

/// Why a plan must not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// A broker may be back soon.
    Absent(BrokerId),
    /// More brokers may be about to come or go.
    Settling,
    Reassignments,
    Report(BrokerId),
    /// Only some brokers have a rack, so a move might put two replicas into the rack of this one.
    Rack(BrokerId),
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
    pub(crate) fn plan_by(&mut self, at: Instant) {
        self.next_round = self.next_round.min(at);
        self.next_tick = self.next_tick.min(at);
    }

    /// Ends a plan that needs a calm cluster, and plans again soon.
    pub(crate) fn cluster_changed(&mut self, config: &BalancerConfig, now: Instant) {
        self.changed_at = now;
        if let Some(plan) = &mut self.plan
            && !plan.reason.is_some_and(Reason::is_evacuation)
        {
            plan.wait = Some(Wait::Settling);
        }

        self.plan_by(now.after_ms(report_period_ms(config)));
    }

    /// Returns whether a broker has been away for at least so long.
    pub(crate) fn is_away_for(&self, broker: BrokerId, ms: i64, now: Instant) -> bool {
        self.absent_since.get(&broker).is_some_and(|since| since.after_ms(ms) <= now)
    }

    pub(crate) fn size_of(&self, log: LogId) -> u64 {
        self.sizes.get(&log).copied().unwrap_or(0)
    }
}

pub(crate) fn report_period_ms(config: &BalancerConfig) -> i64 {
    config.interval_ms / REPORTS_PER_INTERVAL
}
