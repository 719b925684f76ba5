//! The internal limits of a simulated broker: the bounds of its machine, and the sizes in its
//! storage.

use quipu_metadata::bounds::Bounds;
use quipu_storage::StoreOptions;
use serde::{Deserialize, Serialize};

/// The limits of one broker that no config changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Limits {
    /// The bounds of the machine.
    pub bounds: Bounds,
    /// See [`StoreOptions::max_open_files`].
    pub max_open_files: usize,
    /// See [`StoreOptions::index_cache_bytes`].
    pub index_cache_bytes: usize,
    /// See [`StoreOptions::ahead_bytes`].
    pub ahead_bytes: u64,
    /// See [`StoreOptions::journal_bytes`].
    pub journal_bytes: u64,
    /// See [`StoreOptions::early_bytes`].
    pub early_bytes: usize,
}

impl Default for Limits {
    /// Returns the limits of most plans: the machine as in production, and a storage in proportion
    /// to a simulated load.
    fn default() -> Limits {
        Limits {
            bounds: Bounds::default(),
            max_open_files: 64,
            index_cache_bytes: StoreOptions::default().index_cache_bytes,
            ahead_bytes: 1024,
            journal_bytes: 16 << 10,
            early_bytes: 4 << 10,
        }
    }
}

impl Limits {
    /// Returns true if a plan need not name them.
    pub(super) fn are_usual(&self) -> bool {
        *self == Limits::default()
    }

    /// Returns the options of a storage with these limits.
    pub fn store_options(&self) -> StoreOptions {
        StoreOptions {
            max_open_files: self.max_open_files,
            index_cache_bytes: self.index_cache_bytes,
            ahead_bytes: self.ahead_bytes,
            journal_bytes: self.journal_bytes,
            early_bytes: self.early_bytes,
            ..StoreOptions::default()
        }
    }
}
