//! An upload: reads batches from the local log, and makes a segment of them.

use std::ops::Range;

use quipu_protocol::ids::{LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::AbortedTransaction;
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::ReadError;
use crate::log_dirs::Readers;
use crate::remote::draft::{BLOCK_BYTES, Draft};
use crate::remote::segment::SegmentId;
use crate::remote::store::{RemoteError, RemoteResult};

pub use crate::remote::draft::Uploaded;

/// The most markers after which a segment takes another block. They bound the size of its index.
const MOST_MARKERS: usize = 16 << 10;

/// The local logs, as an upload reads them.
pub trait LocalLogs {
    /// Returns the batches of a range as they are stored.
    fn stored_batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError>;
    /// Returns the aborted transactions with records in a range.
    fn aborted(&self, range: LogRange) -> Result<Vec<AbortedTransaction>, ReadError>;
}

impl<D: Disk> LocalLogs for Readers<D> {
    fn stored_batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError> {
        self.of(range.log, |reader| reader.batches(range))
    }

    fn aborted(&self, range: LogRange) -> Result<Vec<AbortedTransaction>, ReadError> {
        self.of(range.log, |reader| reader.aborted(range.log, range.from, range.below))
    }
}

/// The order to upload records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Upload {
    /// The partition.
    pub log: LogId,
    /// The id of the object, with the first offset.
    pub id: SegmentId,
    /// The end of the records, at most the last stable offset.
    pub below: Offset,
    /// The size at which the object ends before that.
    pub max_bytes: usize,
    /// Whether compaction may have removed the last batches of the range.
    pub may_end_in_gap: bool,
    /// The time now.
    pub now: Timestamp,
}

impl Upload {
    /// Reads the records.
    ///
    /// # Errors
    /// [`RemoteError::Local`] if not even the first batch can be read.
    pub fn draft(&self, local: &dyn LocalLogs) -> RemoteResult<Draft> {
        self.read(local).map_err(|why| RemoteError::Local(why.to_string()))
    }

    fn read(&self, local: &dyn LocalLogs) -> Result<Draft, ReadError> {
        let mut draft = Draft::new(self.log, self.id, self.now);
        let range = LogRange {
            log: self.log,
            from: self.id.base,
            below: self.below,
            max_bytes: BLOCK_BYTES.min(self.max_bytes / 4),
            at_least_one: true,
        };

        while draft.end < self.below && draft.bytes < self.max_bytes && draft.markers < MOST_MARKERS
        {
            match local.stored_batches(LogRange { from: draft.end, ..range }).as_deref() {
                Ok([]) if self.may_end_in_gap => draft.end = self.below,
                // The next upload begins at the cause.
                Ok([]) | Err(_) if draft.bytes > 0 => break,
                Ok([]) => return Err(ReadError::Gone(format!("it has no batch at {}", draft.end))),
                Ok(batches) => draft.add_block(batches),
                Err(why) => return Err(why.clone()),
            }
        }

        draft.index.aborted = local.aborted(LogRange { below: draft.end, ..range })?;
        Ok(draft)
    }
}

/// Returns the first offset of a range that is not damaged, or the end of the range.
pub(super) fn first_intact(
    local: &dyn LocalLogs,
    log: LogId,
    offsets: &Range<Offset>,
) -> RemoteResult<Offset> {
    let is_damaged = |from: Offset| {
        let range = LogRange { log, from, below: offsets.end, max_bytes: 1, at_least_one: true };

        match local.stored_batches(range) {
            Ok(_) => Ok(false),
            Err(ReadError::Damaged(_)) => Ok(true),
            Err(why) => Err(RemoteError::Local(why.to_string())),
        }
    };

    // Steps that double find an intact offset, and halving them finds the first one.
    let mut low = offsets.start;
    let mut high = low;
    while high < offsets.end && is_damaged(high)? {
        low = high + 1;
        high = (low + (low - offsets.start)).min(offsets.end);
    }

    while low < high {
        let middle = low + (high - low) / 2;
        if is_damaged(middle)? {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(high)
}
