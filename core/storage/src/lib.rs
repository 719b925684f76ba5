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

mod aborted;
mod aborted_lookup;
mod append;
mod append_journal;
mod batch_walk;
mod checksummed_file;
pub mod compaction;
mod crash_file;
mod delete_logs;
pub mod disk;
mod diverged_tails;
pub mod early_sync;
mod election;
mod epoch_file;
pub mod error;
mod execute;
mod file_cache;
mod high_watermark_file;
pub mod identity;
mod index;
mod index_files;
mod journal_frames;
mod journal_holes;
mod lane_stores;
pub mod lanes;
mod log_restart;
pub mod names;
pub mod ops;
mod outdated_logs;
mod preallocation;
mod producer_file;
pub mod reader;
mod recover;
mod recover_log;
mod recover_producers;
mod recovery_point;
mod round_order;
mod salvage;
mod scan;
mod shared_state;
pub mod store;
mod sync;
mod synced_ends;
mod time_lookup;
mod trim;
mod truncate;
mod truncated_tails;
mod unreadable_records;
mod unsynced_segments;
mod write_times;
pub mod written_round;
mod zeros;

pub use error::{ReadError, StorageError};
pub use identity::FreshIdentity;
pub use reader::Reader;
pub use store::{Store, StoreOptions};
