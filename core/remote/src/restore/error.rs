//! The reasons why a restore fails.

use quipu_protocol::ids::{Offset, TopicId};
use quipu_protocol::quoted::quoted;
use quipu_storage::remote::store::RemoteError;

/// The reason why a restore cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// No cluster has used the prefix.
    #[error("no cluster has stored anything there; name the URL of its quipu.remote.storage.url")]
    NoCluster,
    /// The cluster has stored neither a manifest nor records.
    #[error("the cluster has stored neither a manifest nor any records")]
    NoManifest,
    /// No manifest has the number that was asked for.
    #[error("no manifest has the number {wanted}; there are: {}", newest_of(.found))]
    NoSuchManifest {
        /// That number.
        wanted: Offset,
        /// The numbers of all manifests.
        found: Vec<Offset>,
    },
    /// The manifest lacks a topic that was asked for.
    #[error(
        "the cluster has no topic {}, and no manifest has one that was deleted. If a take-over has left \
         it out, add --manifest with the last one of the generation before, from the keys in manifests/",
        quoted(.0)
    )]
    NoSuchTopic(String),
    /// No manifest has a topic of this name that was deleted.
    #[error(
        "no manifest has a topic {} that was deleted since. Check the name. Manifests stay for \
         quipu.remote.delete.delay.ms. The creation and the deletion of a topic each take about a second \
         to reach the store, and up to a minute after a crash",
        quoted(.0)
    )]
    NoDeletedTopic(String),
    /// Several topics have had a name.
    #[error(
        "several topics have had the name {}: {}. Choose one with --topic-id",
        quoted(.name), .topics.join("; ")
    )]
    SeveralTopics {
        /// That name.
        name: String,
        /// Their descriptions.
        topics: Vec<String>,
    },
    /// No topic of the names that were asked for has this id.
    #[error(
        "no manifest has a topic of that name with the id {0}; leave --topic-id out to see the ids"
    )]
    NoSuchTopicId(TopicId),
    /// The prefix does not belong to this restore.
    #[error("another cluster has just taken the prefix over; use it, or try again")]
    NotTakenOver,
    /// A take-over has found the owner alive.
    #[error(
        "the cluster that owns the prefix is running: it keeps storing manifests. To rehearse a \
         restore, leave --take-over out. To replace that cluster, stop it first"
    )]
    OwnerIsAlive,
    /// The interrupted restore was of another store, or that has been taken over since.
    #[error("the restore in this directory was begun from another store, or from an earlier owner")]
    OtherStore,
    /// The store has failed, or no manifest can be read.
    #[error(transparent)]
    Remote(#[from] RemoteError),
    /// The records of a deleted topic cannot be handed on.
    #[error("the records cannot be copied: {0}")]
    Records(String),
    /// The data directory cannot be written.
    #[error("the data directory cannot be written: {0}")]
    Disk(String),
}

/// The most manifests that an error names.
const MOST_NAMED: usize = 10;

fn newest_of(numbers: &[Offset]) -> String {
    let (older, newest) = numbers.split_at(numbers.len().saturating_sub(MOST_NAMED));
    let newest: Vec<String> = newest.iter().map(Offset::to_string).collect();

    match older.len() {
        0 => newest.join(", "),
        count => format!("{}, and {count} older ones", newest.join(", ")),
    }
}
