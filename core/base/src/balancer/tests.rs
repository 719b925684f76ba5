//! Plans for clusters that grow, shrink, lose a rack or fill a disk.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use quipu_protocol::ids::{BrokerId, LogId, TopicId};
use quipu_protocol::mix::mix;

use crate::balancer::command::BalancerCommand;
use crate::balancer::plan::{
    Assignment, DiskUsage, Obstacle, Plan, PlannedBroker, Standing, Tolerances,
};
use crate::balancer::planner::Planner;
use crate::balancer::reasons::Reason;

const MB: u64 = 1_000_000;
const TOLERANCES: Tolerances = Tolerances { disk_percent: 80, bytes: MB, is_exact: false };

#[derive(Clone, Debug)]
struct Cluster {
    brokers: Vec<PlannedBroker>,
    partitions: Vec<Assignment>,
}

impl Cluster {
    /// Returns topics of these sizes on the first `old` of `all` brokers, with three replicas in turn.
    fn new(sizes: &[i32], old: i32, all: i32) -> Cluster {
        let broker = |id| PlannedBroker {
            id: BrokerId(id),
            rack: None,
            standing: Standing::Open,
            disk: None,
        };
        let logs = (0u128..).zip(sizes).flat_map(|(topic, size)| {
            (0..*size)
                .map(move |partition| LogId { topic: TopicId(topic.to_be_bytes()), partition })
        });
        let assignment = |(log, first): (LogId, i32)| Assignment {
            log,
            replicas: (first..first + 3).map(|id| BrokerId(id % old)).collect(),
            bytes: 0,
            moves_for: Some(Reason::Leaders),
        };

        Cluster {
            brokers: (0..all).map(broker).collect(),
            partitions: logs.zip(0..).map(assignment).collect(),
        }
    }

    fn in_racks(mut self, racks: i32) -> Cluster {
        self.brokers.iter_mut().for_each(|it| it.rack = Some((it.id.0 % racks).to_string()));
        self
    }

    fn with_bytes(mut self, bytes: impl Fn(u64) -> u64) -> Cluster {
        (0..).zip(&mut self.partitions).for_each(|(place, it)| it.bytes = bytes(place));
        self
    }

    fn planner(&self) -> Planner {
        let mut planner = Planner::new(self.brokers.clone(), TOLERANCES);
        self.partitions.iter().for_each(|it| planner.add(it));
        planner
    }

    fn plan(&self) -> Plan {
        self.planner().finish()
    }

    /// Carries a plan out, and returns the number of its copies.
    fn step(&mut self) -> usize {
        let moves = self.plan().moves;
        let to: BTreeMap<LogId, _> = moves.iter().map(|it| (it.log, &it.to)).collect();
        for partition in &mut self.partitions {
            partition.replicas =
                to.get(&partition.log).map_or(partition.replicas.clone(), |to| to.to_vec());
        }

        moves.iter().map(|it| it.targets().count()).sum()
    }

    /// Carries plans out until one is empty.
    fn settle(&mut self) -> usize {
        let mut copies = 0;
        for _ in 0..8 {
            if self.plan().moves.is_empty() {
                return copies;
            }
            copies += self.step();
        }
        panic!("the moves do not cease: {:?}", self.plan().moves);
    }

    /// Sums a weight for each broker over the partitions in whose first replicas it is.
    fn sums(
        &self,
        partitions: &[Assignment],
        first: usize,
        weight: fn(&Assignment) -> u64,
    ) -> Vec<u64> {
        let sum = |broker: &PlannedBroker| {
            partitions
                .iter()
                .filter(|it| it.replicas[..first].contains(&broker.id))
                .map(weight)
                .sum()
        };
        self.brokers.iter().map(sum).collect()
    }

    fn replicas(&self) -> Vec<u64> {
        self.sums(&self.partitions, 3, |_| 1)
    }

    fn bytes(&self) -> Vec<u64> {
        self.sums(&self.partitions, 3, |it| it.bytes)
    }

    fn racks_of(&self, partition: &Assignment) -> usize {
        let racks = partition.replicas.iter().map(|id| &self.brokers[id.0 as usize].rack);
        racks.collect::<BTreeSet<_>>().len()
    }
}

fn gap(counts: &[u64]) -> u64 {
    counts.iter().max().unwrap() - counts.iter().min().unwrap()
}

#[test]
fn new_brokers_get_their_share_of_each_topic_with_few_copies() {
    for (old, all) in [(3, 4), (3, 6), (5, 7), (8, 9)] {
        let mut cluster = Cluster::new(&[50, 12, 1, 1, 7, 2, 1, 30], old, all);
        let copies = cluster.step() as u64;

        let topics = cluster.partitions.chunk_by(|a, b| a.log.topic == b.log.topic);
        for some in topics.chain([&cluster.partitions[..]]) {
            assert!(gap(&cluster.sums(some, 3, |_| 1)) <= 1, "{old} to {all}: {some:?}");
            assert!(gap(&cluster.sums(some, 1, |_| 1)) <= 1, "{old} to {all}: {some:?}");
        }

        let on_new_brokers: u64 = cluster.replicas()[old as usize..].iter().sum();
        assert!(5 * copies <= 6 * on_new_brokers, "{old} to {all}: {copies}");
        assert_eq!(cluster.plan().moves, []);
    }
}

#[test]
fn bytes_of_skewed_partitions_become_even_with_few_copies() {
    for seed in 0..20 {
        let size = |place: u64| (1 + mix(seed << 32 | place) % 10).pow(2) * MB;
        let mut cluster = Cluster::new(&[24, 12, 6], 3, 6).with_bytes(size);
        let copies = cluster.settle();

        let bytes = cluster.bytes();
        let average = bytes.iter().sum::<u64>() / 6;
        assert!(bytes.iter().all(|it| it.abs_diff(average) <= average / 10), "{seed}: {bytes:?}");
        assert_eq!(cluster.replicas(), [21; 6]);
        assert!(5 * copies <= 6 * 63, "{seed}: {copies}");
    }
}

#[test]
fn racks_come_before_counts() {
    let mut cluster = Cluster::new(&[12], 3, 4).in_racks(3);

    assert_eq!(cluster.settle(), 6);
    assert_eq!(cluster.replicas(), [6, 12, 12, 6]);
    assert_eq!(cluster.sums(&cluster.partitions, 1, |_| 1), [3; 4]);
}

#[test]
fn lost_rack_is_healed_and_gets_its_replicas_back() {
    let mut cluster = Cluster::new(&[12], 6, 6).in_racks(3);
    let set = |cluster: &mut Cluster, standing| {
        [0, 3].into_iter().for_each(|id| cluster.brokers[id].standing = standing);
    };

    set(&mut cluster, Standing::Leaving(Reason::Heal));
    assert_eq!(cluster.settle(), 12);
    assert_eq!(cluster.replicas(), [0, 9, 9, 0, 9, 9]);

    set(&mut cluster, Standing::Open);
    assert!(cluster.settle() <= 14);
    assert_eq!(cluster.replicas(), [6; 6]);
    assert!(cluster.partitions.iter().all(|it| cluster.racks_of(it) == 3));
}

#[test]
fn pinned_partition_moves_only_for_a_drain() {
    let mut cluster = Cluster::new(&[4], 3, 4);
    cluster.partitions.iter_mut().for_each(|it| it.moves_for = Some(Reason::Drain));
    assert_eq!(cluster.settle(), 0);

    cluster.brokers[0].standing = Standing::Leaving(Reason::Heal);
    let first = cluster.partitions[0].log;
    assert_eq!(cluster.plan().stuck, [(BrokerId(0), first, Obstacle::Immovable)]);

    cluster.brokers[0].standing = Standing::Leaving(Reason::Drain);
    assert_eq!(cluster.settle(), 4);

    cluster.brokers[1].standing = Standing::Leaving(Reason::Drain);
    assert_eq!(cluster.plan().stuck, [(BrokerId(1), first, Obstacle::TooFewBrokers)]);
}

fn with_disks(percents: [u64; 4]) -> Cluster {
    let mut cluster = Cluster::new(&[40], 4, 4).with_bytes(|_| 10 * MB);
    for (broker, percent) in cluster.brokers.iter_mut().zip(percents) {
        broker.disk = Some(DiskUsage { used_bytes: percent * 10 * MB, total_bytes: 1_000 * MB });
    }
    cluster
}

#[test]
fn full_disk_is_relieved_only_as_far_as_needed() {
    let mut cluster = with_disks([85, 30, 30, 74]);
    assert!(cluster.plan().moves.iter().all(|it| it.reason == Reason::Disk));
    cluster.step();

    let replicas = cluster.replicas();
    assert_eq!(replicas[0], 20);
    assert!(replicas[3] <= 31, "{replicas:?}");
}

#[test]
fn healing_stops_at_the_limit_and_names_what_stays() {
    let mut cluster = with_disks([66; 4]).with_bytes(|_| 22 * MB);
    cluster.brokers[0].standing = Standing::Leaving(Reason::Heal);
    let plan = cluster.plan();

    // Each of three disks has room for 140 MB.
    assert_eq!(plan.moves.len(), 18);
    assert!(matches!(plan.stuck[..], [(BrokerId(0), _, Obstacle::NoRoom)]), "{:?}", plan.stuck);
}

#[test]
fn replica_that_fits_on_none_of_several_disks_stays() {
    let mut cluster = Cluster::new(&[1], 3, 4).with_bytes(|_| 23 * MB);
    cluster.brokers[0].standing = Standing::Leaving(Reason::Drain);

    let mut planner = cluster.planner();
    planner.limit_replicas(BrokerId(3), 16 * MB);
    assert!(matches!(planner.finish().stuck[..], [(BrokerId(0), _, Obstacle::NoRoom)]));
}

#[test]
fn replica_on_a_dead_disk_is_healed_alone() {
    let mut cluster = Cluster::new(&[4], 4, 4);
    cluster.brokers[3].standing = Standing::Closed;

    let mut planner = cluster.planner();
    planner.add_lost(BrokerId(3));

    let mut moves = planner.finish().moves;
    moves.retain(|it| it.reason == Reason::Heal);

    let [healed] = &moves[..] else { panic!("not one move") };
    assert_eq!(healed.log, cluster.partitions[3].log);
    assert!(!healed.to.contains(&BrokerId(3)));
}

#[test]
fn logs_that_are_larger_than_the_used_disk_cause_no_move() {
    assert_eq!(with_disks([1, 0, 2, 1]).plan().moves, []);
}

#[test]
fn new_broker_on_the_same_full_volume_gets_its_share() {
    let mut cluster = Cluster::new(&[12], 3, 4).with_bytes(|_| MB);
    let disk = DiskUsage { used_bytes: 900_000 * MB, total_bytes: 1_000_000 * MB };
    cluster.brokers.iter_mut().for_each(|broker| broker.disk = Some(disk));

    cluster.settle();
    assert_eq!(cluster.replicas(), [9; 4]);
}

#[test]
fn step_for_a_thousand_brokers_is_bounded() {
    let cluster = Cluster::new(&[100; 10], 900, 1_000).in_racks(5);
    let mut planner = cluster.planner();
    let mut steps = 1;
    let plan = loop {
        match planner.work(4_096) {
            Some(plan) => break plan,
            None => steps += 1,
        }
    };

    assert!(steps > 100, "{steps}");
    assert_eq!(plan.moves, cluster.plan().moves);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn moves_cease_and_keep_racks(
        sizes in prop::collection::vec(1..20, 1..6),
        old in 3..8,
        more in 0..4,
        racks in 1..5,
        seed: u64,
    ) {
        let size = |place: u64| mix(seed ^ place) % 100 * MB;
        let before = Cluster::new(&sizes, old, old + more).in_racks(racks).with_bytes(size);
        let mut after = before.clone();
        after.settle();

        for partition in &after.partitions {
            prop_assert_eq!(BTreeSet::from_iter(&partition.replicas).len(), 3);
            prop_assert_eq!(after.racks_of(partition), racks.min(3) as usize);
        }
    }
}

#[test]
fn commands_are_read_as_they_are_written() {
    let drain = BalancerCommand::Drain(vec![BrokerId(4), BrokerId(5)]);
    let release = BalancerCommand::Release(Some("orders".into()));

    for command in [drain, release, BalancerCommand::Release(None), BalancerCommand::Stop] {
        assert_eq!(BalancerCommand::parse(&command.to_string()), Some(command));
    }
    for wrong in ["", "drain", "drain x", "apply now", "maintain 1 2"] {
        assert_eq!(BalancerCommand::parse(wrong), None, "{wrong}");
    }
}
