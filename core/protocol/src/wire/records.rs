//! The records field of a fetch response: bytes in memory, or a range of a log that still has to be
//! read from disk.

use bytes::Bytes;

use crate::ids::LogRange;

/// Whole record batches, as they are stored in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Records {
    /// Batches in memory, in order. An empty list means no records, which differs from null.
    Held(Vec<Bytes>),
    /// Batches on disk. They must be read and replaced by `Held` before the response is sent.
    OnDisk(LogRange),
}

impl Default for Records {
    fn default() -> Records {
        Records::Held(Vec::new())
    }
}

impl Records {
    /// Returns true if there are no records.
    pub fn is_empty(&self) -> bool {
        matches!(self, Records::Held(chunks) if chunks.iter().all(Bytes::is_empty))
    }

    /// Returns the size in bytes of the records in memory. Records on disk count as 0.
    pub fn held_bytes(&self) -> usize {
        match self {
            Records::Held(chunks) => chunks.iter().map(Bytes::len).sum(),
            Records::OnDisk(_) => 0,
        }
    }
}
