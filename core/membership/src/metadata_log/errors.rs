//! Why a log cannot be replayed, and why a broker refuses to start.

use quipu_metadata::cache::features::NewerLevel;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::records::MetadataRecordError;
use quipu_metadata::cluster::remembered_settings::CopiesWouldEnd;
use quipu_metadata::cluster::snapshot::SnapshotError;
use quipu_metadata::quorum::ElectionStateError;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::record::RecordError;
use quipu_storage::ops::BothSlotsDamaged;

/// Why a batch of the metadata log cannot be applied.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BatchError {
    #[error("the batch at offset {offset} is damaged: {cause}")]
    Damaged { offset: Offset, cause: RecordError },
    #[error(
        "the batch at offset {offset} is damaged: its leader epoch is {found}, but the log is in \
         epoch {expected}"
    )]
    WrongEpoch { offset: Offset, found: LeaderEpoch, expected: LeaderEpoch },
    #[error("{cause}, at offset {offset}")]
    UnknownRecord { offset: Offset, cause: MetadataRecordError },
    #[error(transparent)]
    Newer(#[from] NewerLevel),
}

/// Why the metadata log cannot continue from a snapshot.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RestoreError {
    #[error("the metadata log begins at offset {start}, but {}: the metadata in between is \
             missing", newest_snapshot(*snapshot_end))]
    Gap { start: Offset, snapshot_end: Option<Offset> },
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
}

/// Why a start cannot use its metadata log.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnusableLog {
    #[error("the data directory has logs of topics, but no metadata log")]
    Missing,
    #[error("the metadata log is damaged: {0}")]
    Damaged(String),
    #[error(transparent)]
    Restore(#[from] RestoreError),
    #[error("the metadata log cannot be read: {0}")]
    Unreadable(String),
}

impl UnusableLog {
    /// Returns the message for a broker that has to stop, since no other voter has the metadata.
    pub(crate) fn with_remedy(&self) -> String {
        match self {
            UnusableLog::Missing => format!(
                "{self}. Restore the directory of __cluster_metadata, or start with an empty data \
                 directory"
            ),
            UnusableLog::Restore(RestoreError::Gap { .. }) => {
                format!("{self}. Restore the directory of __cluster_metadata. No topic was changed")
            }
            _ => self.to_string(),
        }
    }
}

/// Why a broker must not run with its configs and options.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartRefusal {
    #[error(
        "--recover-quorum makes broker {me} the only voter, but --voters does not name it. Add \
         {me}@HOST:PORT to --voters of all brokers"
    )]
    RecoversWithoutVote { me: BrokerId },
    #[error("broker {me} belongs to the cluster {cluster}, whose voters are {voters}; {}. Start \
             it with --voters {voters}, or first remove a voter with `quipu cluster remove-voter`", unlisted(missing.as_deref()))]
    UnlistedVoters {
        me: BrokerId,
        cluster: String,
        /// The correct value of `--voters`.
        voters: String,
        /// The voters that the list lacks, or `None` if there is no list.
        missing: Option<Vec<BrokerId>>,
    },
    #[error(
        "the data directory belongs to the cluster {found}, but quipu.cluster.id (CLUSTER_ID, \
         KAFKA_KRAFT_CLUSTER_ID) is {given}. Use this cluster's own volume, or correct or remove \
         the setting"
    )]
    OtherCluster { found: String, given: String },
    #[error(
        "`quipu restore` has written this data directory, but broker {other} has its own metadata of the \
         same cluster. Restore one broker only, and start the others with --join on empty directories"
    )]
    RestoredTwice { other: BrokerId },
    #[error(
        "this broker has no records, and quipu.remote.storage.url belongs to another cluster. If that \
         is its cluster, mount its volume, start it with --join, or run `quipu restore`. Otherwise \
         give it another URL"
    )]
    BucketOfAnotherCluster,
    #[error(
        "this broker would form a new cluster, but cannot see whether quipu.remote.storage.url \
         belongs to an existing one. Remove the cause that is logged above, or start once with \
         --new-cluster"
    )]
    BucketUnknown,
    #[error(
        "this broker has lost its metadata, and has not finished copying it. Start it with \
         --voters and without --recover-quorum, beside a broker that has the metadata"
    )]
    MetadataNotCopied,
    #[error(
        "the cluster has feature level {level}, and broker {other} runs an older release: finish the \
         upgrade to 1.0.0 first. Start this broker with 1.0.0, and install this release once the \
         level is {oldest}. Or stop all brokers, and start them all with this release",
        oldest = FeatureLevel::OLDEST
    )]
    UnfinishedUpgrade { level: FeatureLevel, other: BrokerId },
    #[error(transparent)]
    Newer(#[from] NewerLevel),
    #[error(transparent)]
    CopiesWouldEnd(#[from] CopiesWouldEnd),
}

/// Why the election state on disk cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LostElectionState {
    #[error("quorum-state is empty, but there is a metadata log")]
    Empty,
    #[error(transparent)]
    Unreadable(BothSlotsDamaged),
    #[error(transparent)]
    Undecodable(#[from] ElectionStateError),
}

fn newest_snapshot(end: Option<Offset>) -> String {
    end.map_or("there is no snapshot".into(), |end| format!("its newest snapshot ends at {end}"))
}

fn unlisted(missing: Option<&[BrokerId]>) -> String {
    let Some(missing) = missing else { return "--voters is not set".into() };
    let ids: Vec<String> = missing.iter().map(ToString::to_string).collect();

    format!("--voters does not name {}", ids.join(" and "))
}
