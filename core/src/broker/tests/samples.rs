//! Batches and errors that many tests use.

use bytes::Bytes;
use quipu_protocol::record::{Batch, BatchBuilder};
use quipu_protocol::time::Timestamp;
use quipu_storage::disk::{DiskError, DiskErrorKind};
use quipu_storage::error::LogDirFailure;

pub(super) fn batch(values: &[&str]) -> Batch {
    let records: Vec<_> =
        values.iter().map(|v| (None, Some(Bytes::copy_from_slice(v.as_bytes())))).collect();
    BatchBuilder::plain(Timestamp(1_700_000_000_000), &records)
}

pub(super) fn idempotent(epoch: i16, sequence: i32, value: &str) -> Batch {
    let mut builder =
        BatchBuilder::new().producer(quipu_protocol::ids::ProducerId(9), epoch, sequence);
    builder.push(Timestamp(1_700_000_000_000), None, Some(value.as_bytes()));
    builder.build()
}

/// Returns the failure of a round whose disk has reported this error.
pub(super) fn io_error(message: &str) -> LogDirFailure {
    DiskError { kind: DiskErrorKind::Io, message: message.into() }.into()
}
