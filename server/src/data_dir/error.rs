//! The errors of the data directory.

use std::io;
use std::path::PathBuf;

use quipu_cli::entropy::EntropyError;

/// The reason why a broker cannot use its data directory. The message says what to do.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DataDirError {
    #[error("cannot look at {path}: {cause}")]
    Resolve { path: PathBuf, cause: io::Error },
    #[error("cannot lock {path}: {cause}")]
    Lock { path: PathBuf, cause: io::Error },
    #[error("cannot write {path}: {cause}")]
    WriteLockFile { path: PathBuf, cause: io::Error },
    #[error(
        "the directory {path} belongs to another program, perhaps Kafka: its meta.properties has \
         no checksum; choose another with --data-dir"
    )]
    OfAnotherProgram { path: PathBuf },
    #[error(
        "the data directory {path} belongs to the broker with node.id {owner}, not to node.id \
         {node_id}; start this broker with --node-id {owner}, or choose another directory with \
         --data-dir. If the volumes of two containers are swapped, swap them back"
    )]
    OfAnotherBroker { path: String, owner: String, node_id: i32 },
    #[error(
        "`quipu restore` has not finished writing {path}; unless it still runs, run it again with the \
         same flags, and it goes on"
    )]
    UnfinishedRestore { path: PathBuf },
    #[error("another directory has taken the place of {path}")]
    Replaced { path: String },
    #[error("the data directory {path} was moved or deleted")]
    Moved { path: String },
    #[error("{process}, perhaps of another host, has taken over the data directory {path}")]
    TakenOver { process: String, path: String },
    #[error(
        "the data directory {path} is in use by {process}; stop it first, or give this broker \
         another one with --data-dir"
    )]
    InUse { path: PathBuf, process: String },
    #[error("cannot {doing} {path}: {cause}{advice}")]
    Denied { doing: &'static str, path: PathBuf, cause: io::Error, advice: &'static str },
    #[error(
        "the directory {path} belongs to Apache Kafka ({logs} topic partitions). Quipu cannot run \
         on it, and has left it as it is. To migrate, start Quipu with another --data-dir and \
         copy the topics with Kafka's MirrorMaker 2 while both run: \"Coming from Apache Kafka\" \
         in docs/guides/migrating.md has the steps"
    )]
    OfKafka { path: PathBuf, logs: usize },
    #[error("cannot watch the data directory {path}: {cause}")]
    Watch { path: PathBuf, cause: io::Error },
    #[error(
        "the data directory {path} is in a private temporary directory (PrivateTmp), which \
         systemd empties whenever the service stops: all records would be lost. Set log.dirs \
         (--data-dir) to a lasting directory, such as /var/lib/quipu"
    )]
    InPrivateTmp { path: String },
    #[error("{}", .0.message)]
    Sync(quipu_storage::disk::DiskError),
    #[error(
        "cannot write to {path}: {cause}. Mount a writable volume there, and `chown -R \
         {user}:{group}` it"
    )]
    NotWritable { path: PathBuf, cause: rustix::io::Errno, user: u32, group: u32 },
    #[error(transparent)]
    Entropy(#[from] EntropyError),
}
