//! What the replicas have to tell the other parts of the broker.

use quipu_metadata::cache::state_topic::StateTopic;
use quipu_metadata::quorum::{ServingRecords, WriteId};
use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_step::peer::message::ToController;
use quipu_storage::error::ReadError;
use quipu_storage::ops::Found;

/// The result of a search by time.
pub type Looked = Result<Option<Found>, ReadError>;

/// The result of a read.
pub type Loaded = Result<Vec<Batch>, ReadError>;

/// What the disk has done that concerns the metadata log or the quorum.
#[derive(Debug)]
pub enum MetadataEvent {
    /// The election state is on disk.
    ElectionStored(WriteId),
    /// The new id of the data directory is on disk.
    DirectoryStored,
    /// The partitions have the recovery point that must precede a fetched snapshot.
    ReadyForSnapshot,
    /// The write of a snapshot has ended.
    SnapshotWritten {
        /// Whether the snapshot is on disk.
        is_stored: bool,
    },
    /// Records were read for another node.
    Read(ServingRecords, Loaded),
    /// An append has found the disk full, with this message.
    DiskFull(String),
    /// The directory with the metadata has failed, with this message.
    DiskFailed(String),
}

/// What has happened to a replica or a disk that another part of the broker must learn.
#[derive(Debug)]
pub enum Event {
    /// This broker has begun to lead a partition.
    Leads(LogId),
    /// This broker no longer serves a partition: it has resigned, or the log is offline or closed.
    Resigned {
        /// The partition.
        log: LogId,
        /// The topic of a coordinator, if it belongs to one.
        shard_of: Option<StateTopic>,
    },
    /// The log of a coordinator that is led here is on disk up to this offset.
    ShardFlushed(LogId, Offset),
    /// DeleteRecords wants a partition to start at this offset, which the bucket must learn or reach first.
    DeletionAsked(LogId, Offset),
    /// A log has lost appends that the disk has refused.
    AppendsUndone(LogId),
    /// Followers may have records that their leader has undone, so the broker must register anew.
    NeedsNewRun,
    /// The active controller must get a report soon.
    HeartbeatDue,
    /// This message must be sent to the active controller.
    ToController(Box<ToController>),
    /// The controller should look for partitions without a leader, or with another than the preferred one.
    LeadersDue,
    /// A checkpoint must begin, after a snapshot of the metadata if one is due.
    CheckpointDue,
    /// A piece of a log was read to replay it up to an offset.
    ReadForReplay(LogId, Offset, Loaded),
    /// Something that concerns the metadata log or the quorum.
    Metadata(MetadataEvent),
}
