//! The mistakes of operators, and their actions at bad moments. They may cost only the
//! records that no disk has afterwards.

use serde::{Deserialize, Serialize};

/// An action of an operator. Times are in milliseconds of true time.
#[allow(missing_docs, reason = "the fields say what they are, and each mistake what it does")]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Mistake {
    /// The data directory of a broker is copied, while the broker is stopped for that or, with
    /// `runs`, while it runs. After `ms`, the broker is started on the copy.
    OlderCopy {
        server: usize,
        ms: u64,
        down_ms: u64,
        #[serde(default)]
        runs: bool,
        #[serde(default)]
        kind: CopyKind,
    },
    /// A broker's directory is copied while it runs, and again after `ms` and an orderly stop. The
    /// second pass deletes nothing, so the broker finds the journal of the first.
    CopyInTwoPasses { server: usize, ms: u64, down_ms: u64 },
    /// A broker is started with a list of voters that lacks one, and then with the right list.
    ShorterList { server: usize, lacks: usize, down_ms: u64 },
    /// A broker's wall clock is wrong by days from now on.
    WrongClock { server: usize, by_ms: i64 },
    /// The disks of all brokers are replaced with empty ones, one after the other, each once the
    /// cluster is healthy again.
    ReplaceDisks { down_ms: u64 },
    /// A broker is removed permanently with its disk, once the cluster is healthy. Another one with
    /// its own id takes its place.
    ReplaceBroker { old: usize },
    /// These brokers are killed, and go on with copies of their directories.
    CopyDirectories { servers: Vec<usize>, kind: CopyKind, down_ms: u64 },
    /// The brokers in `lost`, a majority of the voters, come back with empty disks. Another
    /// one gets `--recover-quorum`, and keeps it.
    LoseMajority { lost: Vec<usize>, recovering: usize, down_ms: u64 },
    /// A broker is kept away while a procedure goes on without it.
    Absence { server: usize, ms: u64 },
    /// A broker is killed, and its directory is copied.
    BackUp { server: usize, down_ms: u64 },
    /// All brokers are started on those copies. What none of them has is lost.
    RestoreBackups { kind: CopyKind },
    /// A copy of a broker's directory is started beside the cluster, with other addresses.
    TryBackup { server: usize, kind: CopyKind },
    /// A broker gets `--recover-quorum` beside a quorum that works, and keeps it.
    NeedlessRecovery { server: usize, down_ms: u64 },
    /// A broker gets `--salvage` for all partitions, whatever the other replicas have, and keeps it.
    NeedlessSalvage { server: usize, down_ms: u64 },
    /// A broker is restarted with a config that the others lack.
    DifferingSetting { server: usize, config: (String, String), down_ms: u64 },
    /// Brokers are restarted without some of their configs, and never get them back.
    LeftOutSettings { servers: Vec<usize>, names: Vec<String>, down_ms: u64 },
}

/// How a directory is copied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CopyKind {
    /// As a snapshot of its volume. The operator gives `--restored` only if too few voters would notice
    /// the copy otherwise.
    #[default]
    Snapshot,
    /// The same, always with `--restored`.
    DeclaredSnapshot,
    /// File by file.
    Files,
}

impl Mistake {
    /// Returns whether a disk loses data by it.
    pub(crate) fn loses_data(&self) -> bool {
        matches!(
            self,
            Mistake::OlderCopy { .. }
                | Mistake::ReplaceDisks { .. }
                | Mistake::ReplaceBroker { .. }
                | Mistake::LoseMajority { .. }
                | Mistake::RestoreBackups { .. }
        )
    }

    /// Returns its name in counts.
    pub fn name(&self) -> &'static str {
        match self {
            Mistake::OlderCopy { .. } => "older copy",
            Mistake::CopyInTwoPasses { .. } => "copy in two passes",
            Mistake::ShorterList { .. } => "shorter list of voters",
            Mistake::WrongClock { .. } => "wrong clock",
            Mistake::ReplaceDisks { .. } => "disks replaced in turn",
            Mistake::ReplaceBroker { .. } => "broker replaced under another id",
            Mistake::CopyDirectories { .. } => "directories copied",
            Mistake::LoseMajority { .. } => "majority lost",
            Mistake::BackUp { .. } => "backup",
            Mistake::Absence { .. } => "broker kept away",
            Mistake::RestoreBackups { .. } => "backups restored",
            Mistake::TryBackup { .. } => "backup tried",
            Mistake::NeedlessRecovery { .. } => "needless recovery",
            Mistake::NeedlessSalvage { .. } => "needless salvage",
            Mistake::DifferingSetting { .. } => "differing setting",
            Mistake::LeftOutSettings { .. } => "settings left out",
        }
    }
}
