//! Plans moves in bounded steps. Each goal sweeps over all partitions until nothing moves, and undoes
//! none of the goals before it.
//!
//! A plan that drains, heals or relieves a disk does nothing else, so that it can start while the
//! cluster is not calm.
//!
//! Each step stops after a budget of work, because it holds the machine's lock and a cluster may
//! have 200,000 partitions.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{BrokerId, LogId};

use crate::balancer::bytes::{self, Exchanges};
use crate::balancer::layout::{Layout, Scope};
use crate::balancer::plan::{
    Assignment, Obstacle, Plan, PlannedBroker, PlannedMove, Tolerances, Totals,
};
use crate::balancer::reasons::Reason;
use crate::balancer::replica_counts::{self, Averages, Strictness};
use crate::balancer::{disks, evacuation, leaders};

/// The most sweeps for one goal. What is left after them is in the next plan.
const SWEEPS: usize = 16;
/// The totals of replicas or leaders are evened out once a broker is this many percent from the
/// average, and more than one and a half.
const UNEVEN_PERCENT: usize = 8;

#[derive(Clone, Copy, Debug)]
enum Goal {
    Evacuate(Reason),
    /// Replicas of at least this part of a disk's excess move first.
    RelieveDisks(u64),
    Racks,
    Replicas(Per, Strictness),
    Bytes(Exchanges),
    Leaders(Per),
    CollectMoves,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Per {
    Topic,
    Cluster,
}

const GOALS: [Goal; 22] = [
    Goal::Evacuate(Reason::Drain),
    Goal::Evacuate(Reason::Heal),
    Goal::RelieveDisks(4),
    Goal::RelieveDisks(64),
    Goal::RelieveDisks(u64::MAX),
    Goal::Racks,
    Goal::Replicas(Per::Topic, Strictness::BeyondBoth),
    Goal::Replicas(Per::Topic, Strictness::FromAboveBoth),
    Goal::Replicas(Per::Topic, Strictness::BeyondOne),
    Goal::Replicas(Per::Topic, Strictness::Any),
    Goal::Replicas(Per::Cluster, Strictness::BeyondBoth),
    Goal::Replicas(Per::Cluster, Strictness::FromAboveBoth),
    Goal::Replicas(Per::Cluster, Strictness::BeyondOne),
    Goal::Replicas(Per::Cluster, Strictness::Any),
    Goal::Bytes(Exchanges { may_add_copies: false, part: 8 }),
    Goal::Bytes(Exchanges { may_add_copies: false, part: 4_096 }),
    Goal::Bytes(Exchanges { may_add_copies: true, part: 4 }),
    Goal::Bytes(Exchanges { may_add_copies: true, part: 32 }),
    Goal::Bytes(Exchanges { may_add_copies: true, part: 4_096 }),
    Goal::Leaders(Per::Topic),
    Goal::Leaders(Per::Cluster),
    Goal::CollectMoves,
];

/// A plan in the making.
#[derive(Debug)]
pub struct Planner {
    layout: Layout,
    /// The place of the present goal, of its sweep, and of the next partition.
    goal: usize,
    sweep: usize,
    partition: usize,
    has_sweep_moved: bool,
    too_full: BTreeSet<usize>,
    open_racks: usize,
    average_bytes: u64,
    /// These two hold until a replica moves, or the sweep reaches another scope.
    averages: Option<Averages>,
    fewest_leaders: Option<(Scope, usize)>,
    moves: Vec<PlannedMove>,
    stuck: BTreeMap<BrokerId, (LogId, Obstacle)>,
}

impl Planner {
    /// Begins a plan for these brokers. Replicas on any other broker are made again.
    pub fn new(brokers: Vec<PlannedBroker>, tolerances: Tolerances) -> Planner {
        let layout = Layout::new(brokers, tolerances);
        let racks: BTreeSet<usize> = layout.open().map(|(_, load)| load.rack).collect();

        Planner {
            layout,
            goal: 0,
            sweep: 0,
            partition: 0,
            has_sweep_moved: false,
            too_full: BTreeSet::new(),
            open_racks: racks.len(),
            average_bytes: 0,
            averages: None,
            fewest_leaders: None,
            moves: Vec::new(),
            stuck: BTreeMap::new(),
        }
    }

    /// Adds a partition, before any work. Those of a topic must follow each other.
    pub fn add(&mut self, assignment: &Assignment) {
        self.layout.add(assignment);
    }

    /// Notes that a replica of the partition that was added last is on a disk that is gone.
    pub fn add_lost(&mut self, broker: BrokerId) {
        let broker = self.layout.place(broker);

        self.layout.lost.insert((self.partitions() - 1, broker));
    }

    /// Notes bytes that moves bring to a broker, and that the report of its disks may lack.
    pub fn add_arriving(&mut self, broker: BrokerId, bytes: u64) {
        let broker = self.layout.place(broker);

        if let Some(disk) = &mut self.layout.brokers[broker].disk {
            disk.used_bytes = disk.used_bytes.saturating_add(bytes);
        }
    }

    /// Notes the size of the largest replica that one of a broker's disks can take.
    pub fn limit_replicas(&mut self, broker: BrokerId, bytes: u64) {
        let broker = self.layout.place(broker);

        self.layout.brokers[broker].largest_replica_bytes = bytes;
    }

    /// Returns the number of partitions.
    pub fn partitions(&self) -> usize {
        self.layout.partitions.len()
    }

    /// Looks at about `budget` brokers and partitions. Returns the plan once it is complete.
    pub fn work(&mut self, budget: usize) -> Option<Plan> {
        self.layout.work.set(0);

        while self.layout.work.get() < budget {
            let Some(goal) = GOALS.get(self.goal).copied() else { return Some(self.plan()) };
            self.layout.spend(1);

            if self.sweep == 0 && self.partition == 0 && !self.begin(goal) {
                self.goal += 1;
            } else if self.partition < self.partitions() {
                self.has_sweep_moved |= self.pursue(goal, self.partition);
                self.partition += 1;
            } else {
                self.end_sweep();
            }
        }

        None
    }

    /// Does all the work at once.
    pub fn finish(mut self) -> Plan {
        self.work(usize::MAX).expect("the sweeps are bounded")
    }

    /// Prepares a goal. Returns whether it needs a sweep.
    fn begin(&mut self, goal: Goal) -> bool {
        let layout = &self.layout;
        self.averages = None;
        self.fewest_leaders = None;

        match goal {
            Goal::Evacuate(reason) => layout.first_reason.is_none_or(|first| first == reason),
            Goal::RelieveDisks(_) => {
                self.too_full = disks::too_full(layout);
                !self.too_full.is_empty() && layout.first_reason.is_none_or(|it| it == Reason::Disk)
            }
            Goal::Racks => !layout.is_urgent(),
            Goal::Replicas(Per::Cluster, _) => self.are_uneven(|totals| totals.replicas),
            Goal::Leaders(Per::Cluster) => self.are_uneven(|totals| totals.leaders),
            Goal::Bytes(exchanges) => {
                self.average_bytes = bytes::average(layout);
                match exchanges.may_add_copies {
                    true => !layout.is_urgent() && bytes::are_uneven(layout),
                    false => layout.first_reason.is_some(),
                }
            }
            Goal::Replicas(Per::Topic, _) | Goal::Leaders(Per::Topic) | Goal::CollectMoves => true,
        }
    }

    /// Returns whether a total is worth evening out. It is if replicas move anyway.
    fn are_uneven(&self, total: fn(&Totals) -> usize) -> bool {
        let layout = &self.layout;
        let brokers = layout.open().count();
        let sum: usize = layout.open().map(|(_, load)| total(&load.now)).sum();
        let allowed = (sum * UNEVEN_PERCENT / 100).max(brokers * 3 / 2);

        layout.tolerances.is_exact
            || layout.first_reason.is_some()
            || layout.open().any(|(_, load)| (total(&load.now) * brokers).abs_diff(sum) > allowed)
    }

    /// Returns whether a replica or a leadership of the partition has moved, which may make room for
    /// more.
    fn pursue(&mut self, goal: Goal, partition: usize) -> bool {
        let topic = self.layout.partitions[partition].topic;
        let scope = |per: Per| (per == Per::Topic).then_some(topic);

        match goal {
            Goal::Evacuate(reason) => {
                self.evacuate(partition, reason);
                false
            }
            Goal::RelieveDisks(part) => {
                disks::relieve(&mut self.layout, &self.too_full, partition, part)
            }
            Goal::Racks => {
                evacuation::spread_over_racks(&mut self.layout, partition, self.open_racks)
            }
            Goal::Replicas(per, strictness) => {
                self.even_replicas(scope(per), partition, strictness)
            }
            Goal::Bytes(exchanges) => {
                bytes::even_out(&mut self.layout, self.average_bytes, partition, exchanges)
            }
            Goal::Leaders(per) => self.even_leaders(scope(per), partition),
            Goal::CollectMoves => {
                self.moves.extend(self.layout.planned_move(partition));
                false
            }
        }
    }

    fn evacuate(&mut self, partition: usize, reason: Reason) {
        let log = self.layout.partitions[partition].log;
        for (broker, obstacle) in evacuation::evacuate(&mut self.layout, partition, reason) {
            self.stuck.entry(self.layout.brokers[broker].id).or_insert((log, obstacle));
        }
    }

    fn even_replicas(&mut self, scope: Scope, partition: usize, strictness: Strictness) -> bool {
        let layout = &mut self.layout;
        let has_several = |broker: &usize| layout.brokers[*broker].within(scope).replicas > 1;
        if !layout.partitions[partition].now.iter().any(has_several) {
            return false;
        }

        let known = self.averages.take().filter(|averages| averages.scope == scope);
        let averages = known.unwrap_or_else(|| Averages::of(layout, scope));
        let has_moved = replica_counts::even_out(layout, &averages, partition, strictness);

        self.averages = Some(averages).filter(|_| !has_moved);
        has_moved
    }

    fn even_leaders(&mut self, scope: Scope, partition: usize) -> bool {
        let layout = &mut self.layout;
        let leader = layout.partitions[partition].now.first();
        if leader.is_none_or(|leader| layout.brokers[*leader].within(scope).leaders <= 1) {
            return false;
        }

        let known = self.fewest_leaders.filter(|(of, _)| *of == scope);
        let fewest = known.map_or_else(|| leaders::fewest(layout, scope), |(_, fewest)| fewest);
        let has_moved = leaders::even_out(layout, scope, fewest, partition);

        self.fewest_leaders = (!has_moved).then_some((scope, fewest));
        has_moved
    }

    fn end_sweep(&mut self) {
        self.partition = 0;
        self.sweep += 1;

        if !std::mem::take(&mut self.has_sweep_moved) || self.sweep == SWEEPS {
            self.sweep = 0;
            self.goal += 1;
        }
    }

    fn plan(&mut self) -> Plan {
        let stuck = self.stuck.iter().map(|(broker, (log, obstacle))| (*broker, *log, *obstacle));

        Plan {
            moves: std::mem::take(&mut self.moves),
            stuck: stuck.collect(),
            totals: self.layout.brokers.iter().map(|load| (load.id, load.before)).collect(),
        }
    }
}
