//! Recovery: what a start does to a log directory before it is used. It begins in `log_dir.rs`.

pub(crate) mod compaction;
pub(crate) mod doubtful_appends;
pub(crate) mod error;
pub(crate) mod journal_holes;
pub(crate) mod journal_reader;
pub(crate) mod journal_replay;
pub(crate) mod log;
pub(crate) mod log_dir;
pub(crate) mod log_files;
pub(crate) mod moved_files;
pub(crate) mod outdated_dir;
pub(crate) mod overwritten_batches;
pub(crate) mod parallel;
pub(crate) mod producers;
pub(crate) mod rescan_marker;
pub(crate) mod salvage;
pub(crate) mod scan_from_recovery_point;
mod stray_journals;
pub(crate) mod unrecorded_logs;
pub(crate) mod write_times;
