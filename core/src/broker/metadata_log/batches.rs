//! The batches of the metadata log: decoding their records, and checking their leader epochs.

use crate::broker::metadata::state::Metadata;
use crate::cluster::records::MetadataRecord;
use crate::record::iter::Record;
use crate::record::{Batch, RecordError, Records};

/// The most bytes that a batch of the broker's own logs may decompress to. The broker does not
/// compress them, but a tool may have written compressed ones.
pub(crate) const REPLAY_BYTES: usize = 64 << 20;

/// Checks the leader epoch of a batch. No checksum covers it, but each epoch of the metadata
/// log begins with the record that opens it, so damage is detected. Otherwise a node could win
/// elections by a damaged epoch, and make others truncate committed records.
pub(crate) fn check_epoch(
    metadata: &Metadata,
    batch: &Batch,
    records: &[MetadataRecord],
) -> Result<(), String> {
    let opened = records.iter().rev().find_map(|record| match record {
        MetadataRecord::LeaderElected { epoch, .. } => Some(*epoch),
        _ => None,
    });
    let known = || metadata.draft().metadata_leader().map(|(_, epoch)| epoch);
    let has = batch.header().leader_epoch;
    let wants = opened.or_else(known);
    if wants.is_none_or(|wants| wants == has) {
        return Ok(());
    }

    let at = batch.header().base_offset;
    let wants = wants.unwrap_or_default();
    Err(format!(
        "the batch at offset {at} is damaged: its leader epoch is {has}, but the log is in epoch \
         {wants}"
    ))
}

/// Decodes the records in a batch of the metadata log.
pub(crate) fn records_of(batch: &Batch) -> Result<Vec<MetadataRecord>, String> {
    let records = Records::read_all(batch, REPLAY_BYTES).map_err(|e| unreadable(batch, &e))?;
    records.iter().map(record_in).collect()
}

/// Decodes one record of the metadata log.
pub(crate) fn record_in(record: &Record) -> Result<MetadataRecord, String> {
    let value = record.value.as_deref().unwrap_or_default();
    MetadataRecord::decode(value).map_err(|why| format!("{why}, at offset {}", record.offset))
}

pub(crate) fn unreadable(batch: &Batch, why: &RecordError) -> String {
    format!("the batch at offset {} is damaged: {why}", batch.header().base_offset)
}
