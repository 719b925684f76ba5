//! The batches of the metadata log: decoding their records, and checking their leader epochs.

use quipu_metadata::Metadata;
use quipu_metadata::bounds::MAX_REPLAYED_BATCH_BYTES;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::registered_broker::Registration;
use quipu_protocol::record::iter::Record;
use quipu_protocol::record::{Batch, Records};

use crate::metadata_log::errors::BatchError;

/// Checks the leader epoch of a batch. No checksum covers it, but each epoch of the metadata
/// log begins with the record that opens it, so damage is detected. Otherwise a node could win
/// elections by a damaged epoch, and make others truncate committed records.
pub(crate) fn check_epoch(
    metadata: &Metadata,
    batch: &Batch,
    records: &[MetadataRecord],
) -> Result<(), BatchError> {
    let opened = records.iter().rev().find_map(|record| match record {
        MetadataRecord::LeaderElected { epoch, .. } => Some(*epoch),
        _ => None,
    });
    let found = batch.header().leader_epoch;

    // A standalone broker opens its epochs with a record that does not name them. It may have been
    // the only voter of a cluster before.
    let starts_standalone =
        records.iter().any(|record| matches!(record, MetadataRecord::BrokerStarted { .. }));
    let is_standalone =
        || starts_standalone || metadata.draft().brokers().values().any(Registration::is_alone);
    let known = || {
        let (_, epoch) = metadata.draft().metadata_leader()?;
        (found <= epoch || !is_standalone()).then_some(epoch)
    };

    match opened.or_else(known) {
        Some(expected) if expected != found => {
            Err(BatchError::WrongEpoch { offset: batch.header().base_offset, found, expected })
        }
        _ => Ok(()),
    }
}

/// Decodes the records in a batch of the metadata log.
pub(crate) fn records_of(batch: &Batch) -> Result<Vec<MetadataRecord>, BatchError> {
    entries(batch)?.iter().map(record_in).collect()
}

/// Decodes one record of the metadata log.
pub(crate) fn record_in(record: &Record) -> Result<MetadataRecord, BatchError> {
    let value = record.value.as_deref().unwrap_or_default();
    MetadataRecord::decode(value)
        .map_err(|cause| BatchError::UnknownRecord { offset: record.offset, cause })
}

/// Returns the records of a batch, still encoded.
pub(crate) fn entries(batch: &Batch) -> Result<Vec<Record>, BatchError> {
    let offset = batch.header().base_offset;

    Records::read_all(batch, MAX_REPLAYED_BATCH_BYTES)
        .map_err(|cause| BatchError::Damaged { offset, cause })
}
