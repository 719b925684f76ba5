//! Opens the log directories on real files, and starts a broker on them.
//!
//! Generic and async functions are compiled in the package that calls them. These two are neither,
//! so the storage and its lanes are compiled here.

use std::io;
use std::pin::Pin;

use quipu_core::storage::log_dirs::{ListedDir, LogDirs};
use quipu_core::storage::ops::Recovered;
use quipu_core::storage::{FreshIdentity, StorageError, StoreOptions};
use quipu_core::time::Timestamp;
use quipu_net::{Node, NodeOptions, Ports};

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

/// Starts a broker, as [`Node::start_at`] does.
#[inline(never)]
pub fn start_node(
    ports: Ports,
    options: NodeOptions,
    dirs: LogDirs<ServerDisk>,
    found: Recovered,
) -> Pin<Box<dyn Future<Output = io::Result<Node>>>> {
    quipu_net::TcpAcks::send_with(crate::platform::send_tcp_ack);

    Box::pin(Node::start_at(ports, options, dirs, found))
}
