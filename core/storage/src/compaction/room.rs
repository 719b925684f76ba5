//! The disk space that a new segment may take. The cleaner gives up before producers are refused
//! because of it.

use crate::compaction::progress::CleanerError;
use crate::disk::Disk;

/// The part of the space above the reserve that is left to producers until the cleaner looks again:
/// one eighth.
const LEFT_TO_PRODUCERS: u64 = 8;

/// The free space that the cleaner leaves while it writes one segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    left_free_bytes: u64,
}

impl Room {
    /// Returns the room for a segment that is begun now.
    ///
    /// Below the reserve, producers are refused anyway, and compaction may be the way out. It then
    /// takes at most half of the free space: the rest is for the broker's own logs.
    pub(super) fn measure<D: Disk>(disk: &D, reserve_bytes: u64) -> Result<Room, CleanerError> {
        let free_bytes = free_bytes(disk)?;
        let left_free_bytes = match free_bytes.checked_sub(reserve_bytes) {
            Some(spare_bytes) => reserve_bytes + spare_bytes / LEFT_TO_PRODUCERS,
            None => free_bytes / 2,
        };
        Ok(Room { left_free_bytes })
    }

    /// Returns an error unless `more_bytes` may be written to the file at `path`.
    pub(super) fn check<D: Disk>(
        self,
        disk: &D,
        path: &str,
        more_bytes: u64,
    ) -> Result<(), CleanerError> {
        let free_bytes = free_bytes(disk)?;
        if free_bytes >= self.left_free_bytes.saturating_add(more_bytes) {
            return Ok(());
        }

        Err(CleanerError::Failed(format!(
            "there is no room for {path}: {free_bytes} bytes are free, and {} are left to \
             producers. Compaction needs room for one and a half segments (segment.bytes) beyond \
             quipu.disk.reserve.bytes; free some space",
            self.left_free_bytes
        )))
    }
}

fn free_bytes<D: Disk>(disk: &D) -> Result<u64, CleanerError> {
    let (free_bytes, _) = disk.space().map_err(|e| CleanerError::Failed(e.to_string()))?;
    Ok(free_bytes)
}
