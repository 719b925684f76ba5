//! Record batches in Kafka's format v2: a parsed header beside the untouched bytes.

pub mod batch;
pub mod build;
pub mod check;
pub mod commit_link;
pub mod compress;
pub mod control;
pub mod filter;
pub mod iter;
pub mod search;
mod stream;
pub mod varint;

#[cfg(test)]
mod golden;
#[cfg(test)]
mod property_tests;

pub use batch::{Batch, BatchError, BatchHeader, Codec};
pub use build::BatchBuilder;
pub use iter::{Record, RecordError, RecordHeader, Records};
