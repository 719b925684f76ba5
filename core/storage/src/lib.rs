//! Logs on disk: segment files with their indexes, recovery and retention, over any
//! [`Disk`](crate::disk::Disk).
//!
//! This crate contains no clock, socket, thread, async code or ambient randomness, and reaches
//! files only through that trait.
//!
//! A log has one writer, the [`Store`] of its lane, and any number of [`Reader`]s.
//!
//! Invariants:
//! - Everything that a round reports as done is durable.
//! - Nothing below the recovery point is truncated before a new recovery point has been written.
//! - Damage below the recovery point is reported, and the files are left as they are, unless an
//!   operator asks to salvage that log.
//! - Every batch is checked before it is served.

#![forbid(unsafe_code)]

pub mod compaction;
pub mod disk;
pub mod error;
mod files;
pub mod lanes;
mod locks;
pub mod log_dirs;
mod migrate;
pub mod ops;
mod options;
pub mod placement;
pub mod reader;
mod recovery;
pub mod remote;
mod segment;
mod writer;

pub use error::{ReadError, StorageError};
pub use files::meta_properties::{self as identity, FreshIdentity};
pub use files::{kept, names, origin};
pub use options::StoreOptions;
pub use reader::Reader;
pub use writer::store::{self, Store};
pub use writer::{early_sync, round_pipeline, sync_depth, written_round};
