//! The open log directories of a node, without their type of disk.
//!
//! Generic code is compiled once more for each type, in the package that names the type. Only the
//! storage is generic, so that package does not compile the node and its machine again.

use std::io;
use std::sync::Arc;

use quipu_base::config::BrokerConfig;
use quipu_protocol::ids::LaneId;
use quipu_storage::disk::Disk;
use quipu_storage::lanes::LaneLayout;
use quipu_storage::log_dirs::{LogDirParts, LogDirs};
use quipu_storage::store::Store;

use crate::any_cleaner::AnyCleaner;
use crate::any_reader::AnyReader;
use crate::lane::owner::LaneOwner;
use crate::lane::queue::Lane;
use crate::lane::worker;

/// The storage on which [`Node::start_on`](crate::Node::start_on) starts a broker.
pub struct NodeStorage {
    pub(crate) layout: LaneLayout,
    pub(crate) reader: Arc<dyn AnyReader>,
    pub(crate) cleaner: Box<dyn AnyCleaner>,
    pub(crate) stores: Vec<Box<dyn AnyStore>>,
}

impl NodeStorage {
    /// Splits log directories that have just been opened into the lanes of a broker with these
    /// configs.
    pub fn new<D: Disk>(dirs: LogDirs<D>, config: &BrokerConfig) -> NodeStorage {
        let layout = dirs.layout(config.is_alone());
        let LogDirParts { lanes, readers, cleaners } = dirs.into_parts(layout);
        let stores = lanes.into_iter().map(|store| Box::new(store) as Box<dyn AnyStore>);

        NodeStorage {
            layout,
            reader: Arc::new(readers),
            cleaner: Box::new(cleaners),
            stores: stores.collect(),
        }
    }
}

/// The [`Store`] of a lane, without its type of disk.
pub(crate) trait AnyStore: Send {
    fn lane(&self) -> LaneId;

    /// Hands the store to the lane's workers.
    fn start(self: Box<Self>, owner: Box<dyn LaneOwner>, lane: Arc<Lane>) -> io::Result<()>;
}

impl<D: Disk> AnyStore for Store<D> {
    fn lane(&self) -> LaneId {
        Store::lane(self)
    }

    fn start(self: Box<Self>, owner: Box<dyn LaneOwner>, lane: Arc<Lane>) -> io::Result<()> {
        worker::start(owner, lane, *self)
    }
}
