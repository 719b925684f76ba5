//! The log directories of one broker, on one disk or several (Kafka: `LogManager`).
//!
//! Each directory has its own lanes, recovery point and append journals. The first one also has the
//! metadata, and the file that names the directory of each log. Only its failure ends the broker.

mod merge;
mod open;
mod recognize;
mod routing;

pub use open::ListedDir;
pub use routing::{Cleaners, Readers};

use quipu_protocol::ids::LogDirId;
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::files::meta_properties::FreshIdentity;
use crate::lanes::LaneLayout;
use crate::ops::Recovered;
use crate::options::StoreOptions;
use crate::writer::store::Store;

/// The opened log directories of a broker.
pub struct LogDirs<D: Disk> {
    /// The store of each directory that is online, by id.
    stores: Vec<Option<Store<D>>>,
}

/// The parts that log directories are used through.
pub struct LogDirParts<D: Disk> {
    /// The store of each lane whose directory is online.
    pub lanes: Vec<Store<D>>,
    /// The readers of all directories.
    pub readers: Readers<D>,
    /// The cleaners of all directories.
    pub cleaners: Cleaners<D>,
}

impl<D: Disk> From<Store<D>> for LogDirs<D> {
    /// Returns the only directory of a broker.
    fn from(store: Store<D>) -> LogDirs<D> {
        LogDirs { stores: vec![Some(store)] }
    }
}

impl<D: Disk> LogDirs<D> {
    /// Opens the directory with the metadata and the others, each as [`Store::open`] does.
    ///
    /// A further directory that the broker has used before, and that is empty, unlisted or
    /// unusable now, is offline with its logs. It counts as gone only once `options.replaced_dirs`
    /// has named it.
    ///
    /// # Errors
    /// The first directory or a new one cannot be used, or the directories do not fit together.
    pub fn open(
        first: D,
        others: Vec<ListedDir<D>>,
        options: &StoreOptions,
        fresh: &FreshIdentity,
        now: Timestamp,
    ) -> Result<(LogDirs<D>, Recovered), StorageError> {
        let (stores, found) = open::open(first, others, options, fresh, now)?;
        Ok((LogDirs { stores }, found))
    }

    /// Returns the lanes of a standalone broker, or of a member of a cluster.
    pub fn layout(&self, is_alone: bool) -> LaneLayout {
        let first = self.stores[0].as_ref().expect("the first directory is online");

        LaneLayout {
            dirs: self.stores.len() as u32,
            lanes_per_dir: first.options.lanes,
            has_metadata_lane: !is_alone,
        }
    }

    /// Splits the directories into their lanes.
    pub fn into_parts(self, layout: LaneLayout) -> LogDirParts<D> {
        let stores = || self.stores.iter().map(Option::as_ref);
        let readers = Readers::new(stores().map(|store| store.map(Store::reader)).collect());

        let cleaners = stores().map(|store| store.map(Store::cleaner)).collect();
        let cleaners = Cleaners::new(cleaners, readers.clone());

        let numbered = self.stores.into_iter().zip((0..).map(LogDirId));
        let lanes = numbered.filter_map(|(store, dir)| Some(store?.into_lanes(layout, dir)));
        LogDirParts { lanes: lanes.flatten().collect(), readers, cleaners }
    }
}
