//! Where a log ends that is restored until a time: before its first batch with a later timestamp.
//!
//! Producers choose the timestamps. One that lies after the upload of its record cannot be true, so it
//! does not count.

use quipu_protocol::ids::Offset;
use quipu_protocol::record::Batch;
use quipu_protocol::record::iter::Records;
use quipu_protocol::time::Timestamp;
use quipu_storage::remote::object::{ObjectIndex, RemoteObject};
use quipu_storage::remote::store::{ObjectStore, RemoteResult};

/// The most bytes to which a batch is decompressed for its timestamps.
const MOST_RECORD_BYTES: usize = 256 << 20;

/// The search through the segments of one log, in order.
pub(super) struct TimeCut {
    until: Timestamp,
    /// The first one of the last batches, if they have no timestamp that counts. They stay only if an
    /// earlier record follows.
    pub(super) undecided: Option<Offset>,
}

impl TimeCut {
    pub(super) fn new(until: Timestamp) -> TimeCut {
        TimeCut { until, undecided: None }
    }

    /// Returns whether a segment may have records that were written later.
    pub(super) fn may_end_in(&self, object: &RemoteObject) -> bool {
        object.segment.uploaded_at > self.until && object.segment.max_timestamp > self.until
    }

    /// Searches the next segment from an offset on. Returns the end of the log, if it has found it.
    pub(super) fn search(
        &mut self,
        store: &dyn ObjectStore,
        object: &RemoteObject,
        index: &ObjectIndex,
        from: Offset,
    ) -> RemoteResult<Option<Offset>> {
        for entry in index.blocks.iter().filter(|entry| entry.end > from) {
            if !self.may_end_in(object) || entry.max_timestamp <= self.until {
                self.undecided = None;
                continue;
            }

            let batches = object.read_block(store, entry)?.batches;
            for batch in batches.iter().filter(|batch| batch.header().next_offset() > from) {
                let base = batch.header().base_offset;
                let early = index.early_uploads.iter().find(|(offsets, _)| offsets.contains(&base));
                let uploaded_at = early.map_or(object.segment.uploaded_at, |(_, at)| *at);

                match written_at(batch, uploaded_at) {
                    _ if uploaded_at <= self.until => self.undecided = None,
                    Some(time) if time <= self.until => self.undecided = None,
                    Some(_) => return Ok(Some(self.undecided.unwrap_or(base))),
                    None => self.undecided = self.undecided.or(Some(base)),
                }
            }
        }
        Ok(None)
    }
}

/// Returns the largest timestamp of a batch that can be true.
fn written_at(batch: &Batch, uploaded_at: Timestamp) -> Option<Timestamp> {
    if batch.header().max_timestamp <= uploaded_at {
        return Some(batch.header().max_timestamp);
    }

    let records = Records::read_all(batch, MOST_RECORD_BYTES).ok()?;
    records.iter().map(|record| record.timestamp).filter(|time| *time <= uploaded_at).max()
}
