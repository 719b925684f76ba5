//! The problems and notes in the status of a broker.

use serde::{Deserialize, Serialize};

use crate::health::code::Code;
use crate::health::losses::Losses;

/// A partition: the name of its topic, and its index.
pub type NamedPartition = (String, i32);

/// A problem or note that a broker reports. Add new ones at the end, and change none: tools of other
/// releases read them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Problem {
    /// A problem that this release does not know.
    Unknown,
    /// It knows no leader of the metadata quorum. There is a report if that needs an operator.
    NoQuorum { report: Option<String> },
    /// The cluster has refused to register it.
    NotRegistered { reason: String },
    /// It is fenced, or not registered yet.
    Fenced,
    /// No controller answers it.
    CutOff,
    /// Its clock is so far ahead of the others. `None` if no majority of the clocks agrees.
    ClockWrong { ahead_ms: Option<i64> },
    /// Its fullest disk is below the reserve. If another one has room, its directory is named, with
    /// the partitions that the broker leads on full ones.
    DiskFull {
        free_bytes: u64,
        reserve_bytes: u64,
        directory: Option<String>,
        led: Vec<NamedPartition>,
    },
    /// A disk needs longer than `quipu.disk.timeout.ms`.
    DiskStalled,
    /// A log directory is offline. The broker is still named as the leader of these partitions in it.
    LogDirOffline { report: String, led: Vec<NamedPartition> },
    /// Reads or writes of these logs keep failing.
    LogFailing { partitions: Vec<NamedPartition> },
    /// These logs have damaged records. They are in order.
    LogDamaged { partitions: Vec<NamedPartition> },
    /// One of the [`Problem::Losses`], as release 1.0.0 reports it.
    RecordsLost { partition: Option<NamedPartition>, report: String },
    /// A log is offline, because it has committed records that its leader lacks.
    LeaderLacksRecords { partition: Option<NamedPartition>, report: String },
    /// It has put records aside that the cluster lacks. They may have been acknowledged.
    RecordsDiverged { partition: Option<NamedPartition>, report: String },
    /// It has set logs aside that may be the only copy of their records. The last path may be the
    /// number of further ones, here and in the next variant.
    LogsSetAside { paths: Vec<String> },
    /// It has set other records aside.
    RecordsSetAside { paths: Vec<String> },
    /// The remote storage does not work.
    RemoteStorage { report: String },
    /// It cannot read all its logs within `quipu.scrub.interval.ms`.
    ScrubBehind,
    /// The last compaction of these logs has failed, the first of them for this reason.
    CompactionStalled { partitions: Vec<NamedPartition>, reason: String },
    /// Records of these partitions wait for the dead-letter topic of a share group.
    DeadLettersBlocked { group: String, partitions: Vec<NamedPartition> },
    /// The reassignments of these partitions, which it leads, wait for a replica that copies nothing.
    MoveStalled { replica: i32, partitions: Vec<NamedPartition> },
    /// Its balancer cannot move a replica away from a broker.
    HealingBlocked { broker: i32, report: String },
    /// Brokers differ in a setting of the cluster.
    SettingsDiffer { report: String },
    /// Retention and compaction are paused.
    CleanupPaused,
    /// A broker is in maintenance.
    InMaintenance { broker: i32 },
    /// A broker is being decommissioned.
    Decommissioning { broker: i32 },
    /// Two running brokers do not reach each other. They are in order.
    LinkDown { brokers: [i32; 2] },
    /// It refuses ordinary users, because no controller has confirmed its ACLs for too long.
    AclsStale,
    /// The cluster only reads its remote storage.
    RemoteReadOnly { report: String },
    /// The copies in the remote storage are late. Without an age, the first ones are not complete.
    RestorePointOld { age_ms: Option<i64>, interval_ms: i64 },
    /// The remote storage has objects that stay until an operator gives them up.
    RemoteLeftOut { report: String },
    /// A problem that only 1.0.0 has. It keeps the numbers of the following ones.
    Retired,
    /// A broker has no rack, although others have one.
    RackMissing { broker: i32 },
    /// A note that only 1.0.0 has. It keeps the numbers of the following ones.
    RetiredNote,
    /// It has removed deleted records before they were uploaded.
    UndoIncomplete { report: String },
    /// It has lost records, and no operator has acknowledged that.
    Losses(Losses),
    /// It has a problem with this code, whose details may name topics that the user may not describe.
    Redacted { code: String },
    /// It has kept the logs of these partitions for long, although they have other replicas now.
    LogsUnassigned { partitions: Vec<NamedPartition> },
}

impl Problem {
    /// Returns its code.
    pub fn code(&self) -> Code {
        match self {
            Problem::Unknown | Problem::Retired | Problem::RetiredNote => Code::Unknown,
            Problem::NoQuorum { .. } => Code::QuorumUnknown,
            Problem::NotRegistered { .. } | Problem::Fenced => Code::BrokerMissing,
            Problem::CutOff | Problem::AclsStale => Code::BrokerCutOff,
            Problem::LinkDown { .. } => Code::LinkDown,
            Problem::ClockWrong { .. } => Code::ClockWrong,
            Problem::DiskFull { .. } => Code::DiskFull,
            Problem::DiskStalled => Code::DiskStalled,
            Problem::LogDirOffline { .. } => Code::LogDirOffline,
            Problem::LogFailing { .. } => Code::LogFailing,
            Problem::LogDamaged { .. } => Code::LogDamaged,
            Problem::RecordsLost { .. } | Problem::Losses(_) => Code::RecordsLost,
            Problem::Redacted { code } => {
                Code::ALL.iter().copied().find(|it| it.name() == code).unwrap_or(Code::Unknown)
            }
            Problem::LeaderLacksRecords { .. } => Code::LeaderLacksRecords,
            Problem::RecordsDiverged { .. } => Code::RecordsDiverged,
            Problem::LogsUnassigned { .. } => Code::LogsUnassigned,
            Problem::LogsSetAside { .. } => Code::LogsSetAside,
            Problem::RecordsSetAside { .. } => Code::RecordsSetAside,
            Problem::RemoteStorage { .. } => Code::RemoteStorage,
            Problem::RemoteReadOnly { .. } => Code::RemoteReadOnly,
            Problem::RestorePointOld { .. } => Code::RestorePointOld,
            Problem::RemoteLeftOut { .. } => Code::RemoteLeftOut,
            Problem::UndoIncomplete { .. } => Code::UndoIncomplete,
            Problem::ScrubBehind => Code::ScrubBehind,
            Problem::CompactionStalled { .. } => Code::CompactionStalled,
            Problem::DeadLettersBlocked { .. } => Code::DeadLettersBlocked,
            Problem::MoveStalled { .. } => Code::MoveStalled,
            Problem::HealingBlocked { .. } => Code::HealingBlocked,
            Problem::SettingsDiffer { .. } | Problem::RackMissing { .. } => Code::SettingsDiffer,
            Problem::CleanupPaused => Code::CleanupPaused,
            Problem::InMaintenance { .. } => Code::InMaintenance,
            Problem::Decommissioning { .. } => Code::Decommissioning,
        }
    }

    /// Returns the partitions that it is about.
    pub fn partitions(&self) -> &[NamedPartition] {
        match self {
            Problem::LogDirOffline { led: partitions, .. }
            | Problem::DiskFull { led: partitions, .. }
            | Problem::LogFailing { partitions }
            | Problem::LogDamaged { partitions }
            | Problem::LogsUnassigned { partitions }
            | Problem::CompactionStalled { partitions, .. }
            | Problem::DeadLettersBlocked { partitions, .. }
            | Problem::Losses(Losses { partitions, .. })
            | Problem::MoveStalled { partitions, .. } => partitions,
            Problem::RecordsLost { partition, .. }
            | Problem::LeaderLacksRecords { partition, .. }
            | Problem::RecordsDiverged { partition, .. } => partition.as_slice(),
            _ => &[],
        }
    }

    /// Returns why a broker with this problem is not ready, if it is not. Apart from the quorum, no
    /// cause counts that all brokers may share: Kubernetes would take them all out of service.
    pub fn why_not_ready(&self) -> Option<String> {
        Some(match self {
            Problem::NoQuorum { report: Some(report) } => report.clone(),
            Problem::NoQuorum { report: None } => {
                "the metadata quorum has no leader: a majority of \
                the voters must run and reach each other, and all of them for a new cluster"
                    .into()
            }
            Problem::NotRegistered { reason } => {
                format!("the cluster has refused to register this broker: {reason}")
            }
            Problem::Fenced => {
                "the broker is fenced: it is reading the metadata, cannot reach the \
                controller, cannot write its disk, or was unregistered"
                    .into()
            }
            Problem::CutOff => "no controller answers the broker: check its network".into(),
            Problem::DiskStalled => {
                "the disk is stalled: check the volume of the data directory".into()
            }
            _ => return None,
        })
    }
}
