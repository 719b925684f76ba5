//! The reasons for which a start refuses a log directory. Each message names the remedy.

use quipu_protocol::ids::Offset;

use crate::error::damage::{ChecksumError, LogDamage};
use crate::files::names;

/// The reason why a log directory is refused although its disk works.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The directory belongs to another broker.
    #[error(
        "this log directory belongs to the broker with node.id {found}, not to node.id \
         {expected}: set node.id={found} or use another directory"
    )]
    OtherBroker {
        /// The `node.id` of the directory.
        found: i32,
        /// The configured `node.id`.
        expected: i32,
    },
    /// The directory belongs to another cluster.
    #[error(
        "this log directory belongs to the cluster {found}, not to {expected}: use another \
         directory, or the cluster id of this one"
    )]
    OtherCluster {
        /// The cluster id of the directory.
        found: String,
        /// The configured cluster id.
        expected: String,
    },
    /// `meta.properties` is invalid.
    #[error(
        "{file} cannot be used: {0}. Restore it from a copy, or use another log directory",
        file = names::IDENTITY
    )]
    Identity(IdentityError),
    /// There are logs, but `meta.properties` is missing.
    #[error("there are logs here ({dir}) but no {file}: restore it from a copy, or use another \
             log directory", file = names::IDENTITY)]
    LogsWithoutIdentity {
        /// The directory of one of the logs.
        dir: String,
    },
    /// Two directories belong to the same log.
    #[error("the directories {0} and {1} are for the same log: move one of them away")]
    DuplicateLog(String, String),
    /// The recovery point is missing or invalid.
    #[error("the file {file} cannot be used: {0}. Without it a torn end of a log cannot be told \
             from damage. Restore the disk from a copy, or start once with --rescan to read every \
             log whole (it cuts a log at the first bad batch of its last segment, and takes a log \
             with an earlier bad batch offline)", file = names::RECOVERY_POINT)]
    RecoveryPoint(RecoveryPointError),
    /// The directories of the broker do not fit together.
    #[error(transparent)]
    LogDirs(#[from] LogDirsRefusal),
    /// `--salvage` names a partition without a log here.
    #[error(
        "--salvage {name:?}: no partition of a topic has a log of that name here. Write \
         TOPIC-PARTITION, as in orders-0. No log was changed"
    )]
    UnknownSalvage {
        /// The name as the operator gave it.
        name: String,
    },
    /// `--salvage` would lose more than the operator has agreed to.
    #[error("--salvage has not truncated {name}: {reason}")]
    Salvage {
        /// The partition, as `topic-partition`.
        name: String,
        /// What would be lost.
        reason: Box<SalvageRefusal>,
    },
}

/// The reason why a broker does not start on its list of log directories.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogDirsRefusal {
    /// The first directory is one of the further ones of a broker.
    #[error(
        "it is one of several log directories of a broker, but not the one with the metadata. Name \
         that one first in log.dirs"
    )]
    NotFirst,
    /// A further directory has metadata.
    #[error(
        "{path} has the metadata of a broker, so it cannot be a further log directory. Name it \
         first in log.dirs"
    )]
    HasMetadata {
        /// The further directory.
        path: String,
    },
    /// The first directory is empty, and another one is not.
    #[error(
        "it is empty, but {other} shows that it has had the metadata of this broker. Mount its \
         disk. If the disk is gone for good, a single broker needs a backup of it; in a cluster, \
         start once with --replaced-log-dir={id}"
    )]
    FirstIsEmpty {
        /// A directory that is not empty.
        other: String,
        /// The id that the first one had.
        id: String,
    },
    /// A directory that the broker has not used before cannot be used.
    #[error("the new log directory {path} cannot be used: {why}")]
    Unusable {
        /// The directory.
        path: String,
        /// The reason.
        why: String,
    },
    /// Two directories have the same id.
    #[error("{0} and {1} are the same log directory, or copies of one. Take one out of log.dirs")]
    Twice(String, String),
    /// The file that names the directory of each log is missing or invalid.
    #[error("the file {file}, which names the directory of each partition, is missing or damaged. \
             Make sure that all disks are mounted and in log.dirs, and start once with --rescan",
            file = names::PLACEMENTS)]
    Placements,
    /// The disk has no room to store a change of the directories.
    #[error("it has no room to store the changed list of log directories. Free some space")]
    NoRoom,
}

/// The reason why `meta.properties` cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The file is not UTF-8.
    #[error("it is not text")]
    NotText,
    /// The line with this key is missing.
    #[error("it has no line {0}=")]
    MissingKey(&'static str),
    /// The value of this key is not a number.
    #[error("its {0} is no number")]
    NotANumber(&'static str),
    /// The directory has another data format.
    #[error(
        "its data format is version {found}, this program knows only versions up to {expected}"
    )]
    OtherFormat {
        /// The version of the directory.
        found: i64,
        /// The newest version that this program reads.
        expected: u32,
    },
    /// The checksum is wrong.
    #[error("its checksum does not match: it was edited or is damaged")]
    ChecksumMismatch,
    /// `node.id` does not fit into 32 bits.
    #[error("its node.id is too large")]
    NodeIdTooLarge,
    /// `directory.id` is not 16 bytes in base64.
    #[error("its directory.id is not a valid id (22 characters of base64)")]
    InvalidDirectoryId,
}

/// The reason why the recovery point cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryPointError {
    /// There is no such file.
    #[error("it is missing")]
    Missing,
    /// The file is damaged, or has another version.
    #[error(transparent)]
    Damaged(#[from] ChecksumError),
    /// The checksum is right, but the contents are invalid.
    #[error("its contents do not decode: {0}")]
    Undecodable(postcard::Error),
}

/// The reason why `--salvage` leaves a log as it is.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SalvageRefusal {
    /// The operator has named another offset than the first one that is left.
    #[error("its first segment begins at offset {first}, not at {named}")]
    OtherStart {
        /// The base offset of the first segment.
        first: Offset,
        /// The offset that the operator has named.
        named: Offset,
    },
    /// The first segments are missing, and the operator has not given them up.
    #[error(
        "its segments below offset {first} are missing. If another replica has them, start \
         without --salvage to copy them. `--salvage {name}:{first}` deletes those records for \
         good, on all replicas"
    )]
    FirstSegmentsMissing {
        /// The partition, as `topic-partition`.
        name: String,
        /// The base offset of the first segment that is left.
        first: Offset,
    },
    /// The damage is below the log start offset.
    #[error(
        "{damage}. The log starts at offset {start}, so no record would remain. Move the damaged \
         segment out of the partition's directory to keep the later ones"
    )]
    NothingWouldRemain {
        /// The first damage.
        damage: LogDamage,
        /// The log start offset.
        start: Offset,
    },
    /// The bytes after this damage cannot be kept.
    #[error(
        "{0}. The disk has no room for a copy of everything from there on. Free some space, or \
         move the later segments to another disk"
    )]
    NoRoomForCopy(LogDamage),
    /// Only files with truncated records are left.
    #[error(
        "it has no segments, but files with truncated records. Move {dir} out of the data \
         directory first"
    )]
    OnlyTruncatedTails {
        /// The directory of the log.
        dir: String,
    },
}
