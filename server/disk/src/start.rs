//! Opens the log directories on real files, for a broker or for a restore.
//!
//! Generic functions are compiled in the package that calls them. These are not generic, so the
//! storage and its lanes are compiled here, and only once.

use quipu_base::config::BrokerConfig;
use quipu_net::NodeStorage;
use quipu_protocol::time::Timestamp;
use quipu_remote::restore::target::{NewDirectory, Target};
use quipu_storage::log_dirs::{ListedDir, LogDirs};
use quipu_storage::ops::Recovered;
use quipu_storage::{FreshIdentity, StorageError, Store, StoreOptions};

use crate::guarded_disk::GuardedDisk;
use crate::real_disk::RealDisk;

/// The disk of a broker's log directory.
pub type ServerDisk = GuardedDisk<RealDisk>;

/// Recovers the logs in all directories, as [`LogDirs::open`] does.
#[inline(never)]
pub fn open_log_dirs(
    first: ServerDisk,
    further: Vec<ListedDir<ServerDisk>>,
    options: &StoreOptions,
    fresh: &FreshIdentity,
    now: Timestamp,
) -> Result<(LogDirs<ServerDisk>, Recovered), StorageError> {
    LogDirs::open(first, further, options, fresh, now)
}

/// Splits the directories into lanes, as [`NodeStorage::new`] does.
#[inline(never)]
pub fn node_storage(dirs: LogDirs<ServerDisk>, config: &BrokerConfig) -> NodeStorage {
    NodeStorage::new(dirs, config)
}

/// Opens a directory for a restore, as [`Store::open`] does.
#[inline(never)]
pub fn open_restore_target(
    disk: ServerDisk,
    options: StoreOptions,
    fresh: &FreshIdentity,
    now: Timestamp,
) -> Result<(Box<dyn Target>, Recovered), StorageError> {
    let (store, found) = Store::open(disk, options, fresh, now)?;

    Ok((Box::new(NewDirectory::new(store)), found))
}
