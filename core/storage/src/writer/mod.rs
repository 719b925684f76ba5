//! The writer: the [`Store`](store::Store) of a lane, its parts, and the operations on logs. A
//! round begins in `execute.rs`.

pub(crate) mod append;
pub(crate) mod append_journal;
pub(crate) mod checkpoint;
pub(crate) mod copy_logs;
pub(crate) mod delete_logs;
pub(crate) mod diverged_tails;
pub mod early_sync;
pub(crate) mod execute;
pub(crate) mod gaps;
pub(crate) mod index_files;
pub(crate) mod journal_file;
pub(crate) mod log_writer;
pub(crate) mod open;
pub(crate) mod outdated_log;
pub(crate) mod pending_deletions;
pub(crate) mod pending_reset;
pub(crate) mod replacements;
pub(crate) mod reset_log;
pub(crate) mod round;
pub(crate) mod round_order;
pub mod round_pipeline;
pub(crate) mod shared_point;
pub(crate) mod snapshots;
pub mod store;
pub(crate) mod stray_segments;
pub(crate) mod sync;
pub mod sync_depth;
pub(crate) mod trim;
pub(crate) mod truncate;
pub(crate) mod unsynced_segments;
pub mod written_round;
