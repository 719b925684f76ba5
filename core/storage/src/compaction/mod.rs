//! Log compaction: the closed segments of a log are written again without the records that newer
//! ones have superseded (Kafka: `LogCleaner`, `Cleaner`).
//!
//! The [`cleaner::Cleaner`] works beside the lane, in pieces. It reads the keys of the records that
//! are new since the last time, then writes each group of segments to a new file. The lane puts the
//! new file in the place of the old ones (`replace`), and a start finishes that if it was
//! interrupted (`recovery/compaction.rs`).

pub mod cleaner;
mod key_offsets;
pub mod progress;
mod record_filter;
pub(crate) mod replace;
mod room;
mod segment_source;
mod segment_writer;
mod tombstones;
