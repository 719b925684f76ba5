//! The files of a log directory besides its segments: their names, formats, and reading and writing
//! them.

pub(crate) mod checksummed_file;
pub(crate) mod crash_file;
pub(crate) mod election;
pub(crate) mod epoch_file;
pub(crate) mod gap_bound;
pub(crate) mod high_watermark_file;
pub(crate) mod journal_frames;
pub(crate) mod journal_run;
pub mod kept;
pub mod meta_properties;
pub(crate) mod moved;
pub mod names;
pub mod origin;
pub(crate) mod placements;
pub(crate) mod producer_file;
pub(crate) mod recovery_point;
pub(crate) mod snapshot_file;
pub(crate) mod state_files;
pub(crate) mod synced_ends;
pub(crate) mod truncated_tails;
pub(crate) mod unreadable_records;
pub(crate) mod zeros;
