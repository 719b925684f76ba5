//! The stored state of a share group in one partition, and its record in Kafka's format
//! `ShareSnapshot`.

use quipu_protocol::ids::{LogId, TopicId};
use serde::{Deserialize, Serialize};

/// Why a group has given up records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    /// A member has rejected them.
    Rejected,
    /// They were delivered `share.delivery.count.limit` times.
    DeliveryLimit,
}

/// Records with consecutive offsets that were delivered equally often.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span {
    /// The first offset.
    pub from: i64,
    /// The offset after the last.
    pub below: i64,
    /// The delivery count.
    pub deliveries: i16,
    /// Set if the records are given up, and wait for the group's dead-letter topic. Messages
    /// between brokers carry it apart, in an [`ArchivingSnapshot`].
    #[serde(skip)]
    pub archiving: Option<Reason>,
}

/// How far a group is in a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The unfinished records below `end`, in order. All others there are finished.
    pub open: Vec<Span>,
    /// The first offset that was never delivered. -1 until a leader has applied
    /// `share.auto.offset.reset`.
    pub end: i64,
}

impl Progress {
    /// Returns the progress of a group that begins at an offset.
    pub fn at(end: i64) -> Progress {
        Progress { open: Vec::new(), end }
    }

    /// Returns the offset below which all records are finished.
    pub fn start(&self) -> i64 {
        self.open.first().map_or(self.end, |span| span.from)
    }

    /// Returns how many records wait for the group's dead-letter topic.
    pub fn archiving(&self) -> i64 {
        let waiting = self.open.iter().filter(|span| span.archiving.is_some());
        waiting.map(|span| span.below - span.from).sum()
    }

    /// Returns how many offsets are finished, counted from 0.
    pub fn finished(&self) -> i64 {
        self.end - self.open.iter().map(|span| span.below - span.from).sum::<i64>()
    }
}

/// The progress, and who may change it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Counts the changes within a state epoch, and wraps around.
    pub version: i32,
    /// Differs after each claim and each reset.
    pub state_epoch: i32,
    /// The epoch of the leader that has claimed the state, or -1.
    pub leader_epoch: i32,
    /// The progress.
    pub progress: Progress,
}

/// A snapshot with records that wait for a dead-letter topic, as brokers send it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivingSnapshot {
    snapshot: Snapshot,
    /// [`Span::archiving`] of each open span.
    archiving: Vec<Option<Reason>>,
}

impl From<Snapshot> for ArchivingSnapshot {
    fn from(mut snapshot: Snapshot) -> ArchivingSnapshot {
        let spans = snapshot.progress.open.iter_mut();
        let archiving = spans.map(|span| span.archiving.take()).collect();

        ArchivingSnapshot { snapshot, archiving }
    }
}

impl From<ArchivingSnapshot> for Snapshot {
    fn from(sent: ArchivingSnapshot) -> Snapshot {
        let mut snapshot = sent.snapshot;
        for (span, archiving) in snapshot.progress.open.iter_mut().zip(sent.archiving) {
            span.archiving = archiving;
        }

        snapshot
    }
}

/// What a broker asks the share coordinator about a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShareStateRequest {
    /// The leader of a partition takes over its state, in this leader epoch.
    Claim(LogId, i32),
    /// It stores a later version.
    Write(LogId, Snapshot),
    /// An operator asks how far the group is.
    Describe,
    /// An operator sets start offsets.
    Reset(Vec<(LogId, i64)>),
    /// An operator deletes the state of these topics, or of all.
    Delete(Option<Vec<TopicId>>),
    /// `Write` with records that wait for a dead-letter topic.
    WriteArchiving(LogId, ArchivingSnapshot),
}

impl ShareStateRequest {
    /// Returns the request that stores a snapshot, in the oldest form that can express it.
    pub fn write(log: LogId, snapshot: Snapshot) -> ShareStateRequest {
        if snapshot.progress.archiving() > 0 {
            ShareStateRequest::WriteArchiving(log, snapshot.into())
        } else {
            ShareStateRequest::Write(log, snapshot)
        }
    }
}

/// The answer to a [`ShareStateRequest`]. It is sent once the shard's log is committed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    /// The state belongs to the leader that has asked.
    Claimed(Snapshot),
    /// The write or the reset is stored.
    Stored,
    /// The partitions that were described or deleted.
    Partitions(Vec<Summary>),
    /// Another leader or an operator has taken over the state.
    Fenced,
    /// The question may be asked again later.
    Unavailable,
    /// `Claimed` with records that wait for a dead-letter topic.
    ClaimedArchiving(ArchivingSnapshot),
}

/// What operators see of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The partition.
    pub log: LogId,
    /// The epoch of the leader that has claimed it.
    pub leader_epoch: i32,
    /// See [`Progress::start`].
    pub start: i64,
    /// See [`Progress::finished`].
    pub finished: i64,
}
