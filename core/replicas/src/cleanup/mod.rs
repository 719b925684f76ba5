//! What removes records and files: retention, compaction, checkpoints and the removal of logs.

pub(crate) mod checkpoint_state;
pub(crate) mod checkpoints;
pub(crate) mod clock_steps;
pub(crate) mod clock_watch;
pub(crate) mod collector;
pub(crate) mod compaction;
pub(crate) mod compaction_reports;
pub(crate) mod compaction_state;
pub(crate) mod confirmations;
pub(crate) mod deletions;
pub(crate) mod kept_records;
pub(crate) mod log_start;
pub(crate) mod unassigned;
