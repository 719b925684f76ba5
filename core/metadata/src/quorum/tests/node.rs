//! A node of the simulated quorum: its process, and its disk, which loses writes that were not
//! complete.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use quipu_log::log::Log;
use quipu_log::log::roll_and_retention::RollParams;
use quipu_log::log::tail::TailSpace;
use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::ids::{BrokerId, LogId, Offset};
use quipu_protocol::record::{Batch, Records};
use quipu_protocol::time::{Instant, Timestamp};

use crate::quorum::{ElectionState, Quorum, Voter, Voters, WriteId};

pub(super) const ROLL_PARAMS: RollParams = RollParams { bytes: 1 << 20, age_ms: i64::MAX };

/// A write to the disk.
pub(super) enum Write {
    Keep(WriteId, ElectionState),
    Append(Batch),
    Cut(Offset),
    Snapshot(NodeSnapshot),
    Trim(Offset),
    Restart(OffsetAndEpoch),
}

/// A snapshot: the epoch and the value of every record below an offset.
#[derive(Clone)]
pub(super) struct NodeSnapshot {
    pub(super) of: OffsetAndEpoch,
    pub(super) records: Vec<(i32, Bytes)>,
}

/// The batches of a log, with one record each, and the offset of the first.
#[derive(Clone, Default)]
pub(super) struct NodeTail {
    pub(super) start: i64,
    pub(super) batches: Vec<Batch>,
}

/// The contents of a disk that are durable.
#[derive(Clone, Default)]
pub(super) struct NodeDisk {
    pub(super) election: ElectionState,
    pub(super) tail: NodeTail,
    pub(super) snapshot: Option<NodeSnapshot>,
}

/// One node: its process, if it runs, and its disk.
pub(super) struct Node {
    pub(super) me: Voter,
    pub(super) disk: NodeDisk,
    /// The longest time that a write to its disk takes, in microseconds.
    pub(super) slow_us: u64,
    /// Until when it does nothing.
    pub(super) paused: Instant,
    pub(super) process: Option<Process>,
}

pub(super) struct Process {
    pub(super) quorum: Quorum,
    pub(super) log: Log,
    pub(super) tail: NodeTail,
    pub(super) space: TailSpace,
    pub(super) writes: VecDeque<(Instant, u64, Write)>,
    /// The newest durable snapshot, which the log continues.
    pub(super) snapshot: Option<NodeSnapshot>,
    /// A snapshot that is being written, and whether it is from another node.
    pub(super) on_its_way: Option<(NodeSnapshot, bool)>,
    /// A durable snapshot from another node.
    pub(super) taken: Option<NodeSnapshot>,
}

impl NodeSnapshot {
    pub(super) fn encode(&self) -> Vec<u8> {
        let records: Vec<(i32, &[u8])> =
            self.records.iter().map(|(epoch, value)| (*epoch, value.as_ref())).collect();
        postcard::to_allocvec(&records).expect("it has a form")
    }

    pub(super) fn decode(of: OffsetAndEpoch, bytes: &[u8]) -> NodeSnapshot {
        let records: Vec<(i32, Vec<u8>)> = postcard::from_bytes(bytes).expect("it reads back");
        NodeSnapshot {
            of,
            records: records.into_iter().map(|(epoch, value)| (epoch, value.into())).collect(),
        }
    }
}

impl NodeTail {
    pub(super) fn end(&self) -> i64 {
        self.start + self.batches.len() as i64
    }

    fn cut(&mut self, to: Offset) {
        self.batches.truncate((to.0 - self.start) as usize);
    }

    fn trim(&mut self, to: Offset) {
        self.batches.drain(..(to.0 - self.start).max(0) as usize);
        self.start = self.start.max(to.0);
    }

    fn write(&mut self, write: &Write) {
        match write {
            Write::Append(batch) => self.batches.push(batch.clone()),
            Write::Cut(to) => self.cut(*to),
            Write::Trim(to) => self.trim(*to),
            Write::Restart(of) => *self = NodeTail { start: of.end.0, batches: Vec::new() },
            Write::Keep(..) | Write::Snapshot(_) => {}
        }
    }

    /// Returns the epoch of the record before an offset, if the log has it.
    fn before(&self, offset: i64) -> Option<i32> {
        self.batches
            .get(usize::try_from(offset - 1 - self.start).ok()?)
            .map(|b| b.header().leader_epoch.0)
    }
}

impl NodeDisk {
    pub(super) fn write(&mut self, write: Write) {
        self.tail.write(&write);
        match write {
            Write::Keep(_, election) => self.election = election,
            Write::Snapshot(new)
                if self.snapshot.as_ref().is_none_or(|old| old.of.end <= new.of.end) =>
            {
                self.snapshot = Some(new);
            }
            _ => {}
        }
    }

    /// Recovers the disk as a starting broker does. If the log does not continue the snapshot, it
    /// restarts at the snapshot's end.
    pub(super) fn recover(&mut self) {
        let Some(snapshot) = &self.snapshot else { return };
        let of = snapshot.of;
        let continues =
            self.tail.start >= of.end.0 || self.tail.before(of.end.0) == Some(of.epoch.0);
        assert!(
            self.tail.start <= of.end.0,
            "what lies between the snapshot and the log is missing"
        );
        if self.tail.end() < of.end.0 || !continues {
            self.tail = NodeTail { start: of.end.0, batches: Vec::new() };
        }
    }

    /// Returns the log.
    pub(super) fn log(&self, space: &mut TailSpace) -> Log {
        let mut log = Log::empty(LogId::METADATA);
        if self.tail.start > 0 {
            log.restart(Offset(self.tail.start), None, space);
        }
        for batch in &self.tail.batches {
            log.follow(batch, ROLL_PARAMS, Timestamp(0), space).expect("a disk has a log");
        }
        log.flushed_to(log.end());
        log.raise_high(self.snapshot.as_ref().map_or(Offset(0), |s| s.of.end));
        log
    }

    pub(super) fn records(&self) -> Vec<(i32, Bytes)> {
        records(self.snapshot.as_ref(), &self.tail)
    }
}

impl Process {
    pub(super) fn store(&mut self, due: Instant, write: Write) {
        self.tail.write(&write);
        self.writes.push_back((due, self.log.truncations(), write));
    }

    /// Returns the records of the snapshot and of the log after it.
    pub(super) fn records(&self) -> Vec<(i32, Bytes)> {
        records(self.snapshot.as_ref(), &self.tail)
    }
}

fn records(snapshot: Option<&NodeSnapshot>, tail: &NodeTail) -> Vec<(i32, Bytes)> {
    let below = snapshot.map_or(&[][..], |s| &s.records[..]);
    assert!(below.len() as i64 >= tail.start, "there is a gap behind the snapshot");
    let below = below.iter().take(tail.start as usize).cloned();
    below.chain(tail.batches.iter().map(said)).collect()
}

/// Returns the epoch and the value of a batch's record.
pub(super) fn said(batch: &Batch) -> (i32, Bytes) {
    let records = Records::read_all(batch, 1 << 16).expect("it can be read");
    (batch.header().leader_epoch.0, records[0].value.clone().unwrap_or_default())
}

/// Returns the voters of the newest record that lists them.
pub(super) fn voters_in(records: &[(i32, Bytes)], initial: &BTreeSet<BrokerId>) -> Voters {
    let formed = records.iter().rev().find_map(|(_, value)| {
        postcard::from_bytes(value.strip_prefix(b"voters ")?).ok().map(Voters::Formed)
    });
    formed.unwrap_or_else(|| Voters::Forming(initial.clone()))
}
