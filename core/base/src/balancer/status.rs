//! The state and the plan of the balancer, as operators see them.
//!
//! Kafka has no request for this. The active controller answers a DescribeConfigs request that names
//! [`STATUS`] with several values of that config, which together are a format byte and postcard in
//! Base64.

use base64ct::{Base64, Encoding};
use quipu_protocol::ids::BrokerId;
use serde::{Deserialize, Serialize};

use crate::balancer::plan::{DiskUsage, Totals};
use crate::balancer::reasons::{Exclusion, Reason};
use crate::config::balancer::BalancerMode;

/// The name of that config.
pub const STATUS: &str = "quipu.balancer.status";

/// The state of a broker that gets no replicas until its disk has worked for a while.
pub const FAILING_DISK: &str = "its disk is full or failing";

const FORMAT: u8 = 1;
/// The bytes in one value. A string of the protocol has at most 32,767 characters.
const VALUE_BYTES: usize = 24_000;

/// The state and the plan of the balancer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BalancerStatus {
    /// `quipu.balancer`.
    pub mode: BalancerMode,
    /// Whether an operator has asked that the plans be carried out.
    pub is_applying: bool,
    /// How long ago the plan was begun. `None` if this controller has none yet.
    pub plan_age_ms: Option<u64>,
    /// What the plan waits for, as the end of a sentence.
    pub waits_for: Option<String>,
    /// The brokers. Their totals include the moves in progress.
    pub brokers: Vec<BrokerStatus>,
    /// The moves in progress, then the first of the planned ones.
    pub moves: Vec<MoveStatus>,
    /// All moves that are in progress or planned.
    pub remaining: Amount,
    /// The moves that were completed since the balancer last had nothing to do.
    pub completed: Amount,
    /// The time since then.
    pub elapsed_ms: u64,
    /// The number of partitions whose replicas an operator has chosen.
    pub pinned: usize,
    /// Why brokers keep replicas that should move, one sentence each.
    pub obstacles: Vec<(BrokerId, String)>,
}

/// A number of moves, and the bytes that they copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amount {
    /// The moves.
    pub moves: usize,
    /// The bytes.
    pub bytes: u64,
}

/// A broker, as the balancer sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerStatus {
    /// Its id.
    pub id: BrokerId,
    /// Its rack.
    pub rack: Option<String>,
    /// What it has.
    pub totals: Totals,
    /// Its disks, if it has reported them.
    pub disk: Option<DiskUsage>,
    /// Why an operator has set it aside.
    pub exclusion: Option<Exclusion>,
    /// Whether it gets replicas, and why not, in a few words.
    pub state: String,
}

/// A move that is in progress or planned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveStatus {
    /// The name of the topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// Its replicas.
    pub from: Vec<BrokerId>,
    /// Its new replicas.
    pub to: Vec<BrokerId>,
    /// The bytes that are copied.
    pub bytes: u64,
    /// Why it moves.
    pub reason: Reason,
    /// Whether it is in progress.
    pub is_running: bool,
}

impl BalancerStatus {
    /// Returns the values of the config.
    pub fn encode(&self) -> Vec<String> {
        let bytes = postcard::to_extend(self, vec![FORMAT]).expect("a status has a postcard form");
        bytes.chunks(VALUE_BYTES).map(Base64::encode_string).collect()
    }

    /// Reads the values of the config. `None` if another release has written them in another format.
    pub fn decode<'a>(values: impl Iterator<Item = &'a str>) -> Option<BalancerStatus> {
        let bytes = Base64::decode_vec(&values.collect::<String>()).ok()?;
        postcard::from_bytes(bytes.strip_prefix(&[FORMAT])?).ok()
    }
}

impl Amount {
    /// Counts a move of this size.
    pub fn add(&mut self, bytes: u64) {
        self.moves += 1;
        self.bytes = self.bytes.saturating_add(bytes);
    }

    /// Stops counting a move of this size.
    pub fn remove(&mut self, bytes: u64) {
        self.moves = self.moves.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

impl MoveStatus {
    /// Returns the reason in a few words.
    pub fn explanation(&self) -> String {
        let source = self.from.iter().find(|broker| !self.to.contains(broker));
        let broker = source.or(self.from.first()).map_or(-1, |broker| broker.0);

        match self.reason {
            Reason::Drain => format!("broker {broker} is being decommissioned"),
            Reason::Heal => format!("broker {broker} or its disk is gone"),
            Reason::Disk => format!("the disk of broker {broker} is too full"),
            Reason::Racks => format!("the rack of broker {broker} has another replica"),
            Reason::TopicReplicas => format!("broker {broker} has more replicas of this topic"),
            Reason::Replicas => format!("broker {broker} has more replicas"),
            Reason::Bytes => "the brokers have uneven bytes".to_owned(),
            Reason::Leaders => "the brokers have uneven leaders".to_owned(),
        }
    }
}
