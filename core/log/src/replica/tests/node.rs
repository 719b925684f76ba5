//! A broker of the simulated cluster: its process, and its disk, which loses writes that were not
//! complete.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quipu_protocol::ids::{BrokerId, LogId, Offset, TopicId};
use quipu_protocol::record::Batch;
use quipu_protocol::time::{Instant, Timestamp};

use super::controller::Image;
use crate::log::Log;
use crate::log::roll_and_retention::RollParams;
use crate::log::tail::TailSpace;
use crate::replica::follower::Following;
use crate::replica::leader::Leading;
use crate::replica::leader_parked_fetches::Serving;
use crate::replica::messages::Incarnation;
use crate::replica::replica_fetcher::ReplicaFetcher;

pub(super) const ROLL_PARAMS: RollParams = RollParams { bytes: 1 << 20, age_ms: i64::MAX };

/// A write to the disk of a log.
#[derive(Clone)]
pub(super) enum Write {
    Append(Batch),
    Cut(Offset),
    Restart(Offset),
    Trim(Offset),
}

/// The batches of a log from its start on, with one record each.
#[derive(Clone, Default)]
pub(super) struct DiskLog {
    pub(super) start: Offset,
    pub(super) batches: Vec<Batch>,
}

impl DiskLog {
    pub(super) fn end(&self) -> Offset {
        self.start + self.batches.len() as i64
    }

    pub(super) fn write(&mut self, write: Write) {
        match write {
            Write::Append(batch) => {
                assert_eq!(batch.header().base_offset, self.end(), "a disk is written with a gap");
                self.batches.push(batch);
            }
            Write::Cut(to) => self.batches.truncate((to - self.start).max(0) as usize),
            Write::Restart(at) => *self = DiskLog { start: at, batches: Vec::new() },
            Write::Trim(to) if to > self.start => {
                self.batches.drain(..(to - self.start) as usize);
                self.start = to;
            }
            Write::Trim(_) => {}
        }
    }

    /// Returns the epoch and the encoded record at an offset.
    pub(super) fn said(&self, at: Offset) -> (i32, Bytes) {
        let batch = &self.batches[(at - self.start) as usize];
        (batch.header().leader_epoch.0, batch.body())
    }
}

/// One broker: its process, if it runs, and its disk.
pub(super) struct Node {
    pub(super) disk: BTreeMap<LogId, DiskLog>,
    /// The longest time that a write to its disk takes, in microseconds.
    pub(super) slow_us: u64,
    /// Until when it does nothing.
    pub(super) paused: Instant,
    pub(super) process: Option<Process>,
}

pub(super) enum ReplicaRole {
    Idle,
    Leads(Leading),
    Follows(Following),
}

/// One replica in a running process.
pub(super) struct ReplicaNode {
    pub(super) log: Log,
    pub(super) kept: DiskLog,
    pub(super) role: ReplicaRole,
    /// The end offsets of the records that wait for an acknowledgement.
    pub(super) waiting: Vec<Offset>,
}

/// A write in progress: when it is complete, and how many times its log had been truncated when it
/// began.
pub(super) struct UnderWay {
    pub(super) due: Instant,
    pub(super) log: LogId,
    pub(super) cuts: u64,
    pub(super) write: Write,
}

pub(super) struct Process {
    pub(super) run: Incarnation,
    pub(super) image: Image,
    pub(super) replicas: BTreeMap<LogId, ReplicaNode>,
    pub(super) space: TailSpace,
    pub(super) writes: VecDeque<UnderWay>,
    pub(super) serving: Serving,
    pub(super) asking: BTreeMap<BrokerId, ReplicaFetcher>,
}

impl Process {
    pub(super) fn store(&mut self, due: Instant, log: LogId, write: Write) {
        self.replicas.get_mut(&log).expect("it is kept here").kept.write(write.clone());
        let cuts = self.replicas[&log].log.truncations();
        self.writes.push_back(UnderWay { due, log, cuts, write });
    }
}

pub(super) fn log_id(number: u8) -> LogId {
    LogId { topic: TopicId([number + 1; 16]), partition: i32::from(number) }
}

/// Returns a log as a starting broker recovers it.
pub(super) fn recovered(log: LogId, kept: &DiskLog, space: &mut TailSpace) -> Log {
    let mut found = Log::begun_at(log, kept.start);
    for batch in &kept.batches {
        found.follow(batch, ROLL_PARAMS, Timestamp(0), space).expect("a disk has a log");
    }
    found.flushed_to(found.end());
    found
}
