//! The inputs of the planner, and its result.

use quipu_protocol::ids::{BrokerId, LogId};
use serde::{Deserialize, Serialize};

use crate::balancer::reasons::Reason;

/// A broker, as the planner sees it.
#[derive(Clone, Debug)]
pub struct PlannedBroker {
    /// Its id.
    pub id: BrokerId,
    /// Its rack. A broker without one is a rack of its own.
    pub rack: Option<String>,
    /// Whether it may get and keep replicas.
    pub standing: Standing,
    /// Its disks, if they are known.
    pub disk: Option<DiskUsage>,
}

/// Whether a broker may get and keep replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It gets its share.
    Open,
    /// It gets no replicas, and keeps those that it has.
    Closed,
    /// Its replicas move to others, for this reason.
    Leaving(Reason),
}

/// The use of a broker's disks, also by files that are not its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskUsage {
    /// The bytes that are not free.
    pub used_bytes: u64,
    /// The size.
    pub total_bytes: u64,
}

/// A partition, as the planner sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The partition.
    pub log: LogId,
    /// Its replicas once a reassignment in progress is complete, the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// The size of one replica.
    pub bytes: u64,
    /// The least urgent reason for which it may move. With `None`, it only counts.
    pub moves_for: Option<Reason>,
}

/// How even a cluster must be.
#[derive(Clone, Copy, Debug)]
pub struct Tolerances {
    /// A disk that is fuller than this percentage is relieved.
    pub disk_percent: u64,
    /// Brokers whose bytes differ by less count as even.
    pub bytes: u64,
    /// Whether the totals of replicas and leaders are evened out however little they differ.
    pub is_exact: bool,
}

/// A partition that gets other replicas, or another preferred leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    /// The partition.
    pub log: LogId,
    /// Its replicas.
    pub from: Vec<BrokerId>,
    /// Its new replicas.
    pub to: Vec<BrokerId>,
    /// The size of one replica.
    pub bytes: u64,
    /// Why it moves.
    pub reason: Reason,
}

/// What a broker has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Its replicas.
    pub replicas: usize,
    /// The partitions of which it is the preferred leader.
    pub leaders: usize,
    /// The bytes of its replicas.
    pub bytes: u64,
}

/// Why a replica cannot leave its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The partition may not move for that reason.
    Immovable,
    /// All open brokers have a replica of it.
    TooFewBrokers,
    /// No disk has room for it.
    NoRoom,
}

/// The result of the planner.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// The moves.
    pub moves: Vec<PlannedMove>,
    /// For each leaving broker that keeps replicas, the first of them.
    pub stuck: Vec<(BrokerId, LogId, Obstacle)>,
    /// What each broker has before the moves.
    pub totals: Vec<(BrokerId, Totals)>,
}

impl DiskUsage {
    /// Returns the used part in percent, rounded up.
    pub fn percent(self) -> u64 {
        (u128::from(self.used_bytes) * 100).div_ceil(u128::from(self.total_bytes.max(1))) as u64
    }
}

impl PlannedMove {
    /// Returns the brokers that get a copy.
    pub fn targets(&self) -> impl Iterator<Item = BrokerId> {
        self.to.iter().copied().filter(|broker| !self.from.contains(broker))
    }

    /// Returns the brokers that lose their replica.
    pub fn sources(&self) -> impl Iterator<Item = BrokerId> {
        self.from.iter().copied().filter(|broker| !self.to.contains(broker))
    }

    /// Returns the bytes that are copied.
    pub fn copied_bytes(&self) -> u64 {
        self.bytes.saturating_mul(self.targets().count() as u64)
    }
}

impl Totals {
    /// Counts a replica.
    pub fn add(&mut self, bytes: u64, is_leader: bool) {
        self.replicas += 1;
        self.leaders += usize::from(is_leader);
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Counts a replica no longer.
    pub fn remove(&mut self, bytes: u64, is_leader: bool) {
        self.replicas = self.replicas.saturating_sub(1);
        self.leaders = self.leaders.saturating_sub(usize::from(is_leader));
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}
