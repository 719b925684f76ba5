//! The reasons why a restore fails.

use crate::ids::Offset;
use crate::storage::remote::store::RemoteError;

/// The reason why a restore cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// No cluster has used the prefix.
    #[error("no cluster has stored anything there; name the URL of its quipu.remote.storage.url")]
    NoCluster,
    /// The cluster has stored no manifest.
    #[error(
        "the cluster has stored no manifest; a restore needs brokers with \
         quipu.remote.upload.interval.ms"
    )]
    NoManifest,
    /// No manifest has the number that was asked for.
    #[error(
        "no manifest has the number {wanted}; there are: {}",
        .found.iter().map(Offset::to_string).collect::<Vec<_>>().join(", ")
    )]
    NoSuchManifest {
        /// That number.
        wanted: Offset,
        /// The numbers of all manifests.
        found: Vec<Offset>,
    },
    /// The store has failed, or no manifest can be read.
    #[error(transparent)]
    Remote(#[from] RemoteError),
    /// The data directory cannot be written.
    #[error("the data directory cannot be written: {0}")]
    Disk(String),
}
