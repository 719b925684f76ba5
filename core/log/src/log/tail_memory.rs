//! The frames that batches in the tails point into. Each frame is counted once, with its full size,
//! as long as one of its batches is kept.
//!
//! A batch is a slice of the frame in which it arrived, and keeps the whole frame in memory,
//! including batches that were refused. If only the batch were counted, a client could fill the
//! memory with large frames that contain one small valid batch each.

use std::collections::BTreeMap;

/// The id of a frame.
pub(super) type FrameId = u64;

/// The frames that are kept in memory by batches.
#[derive(Debug, Default)]
pub(super) struct Pins {
    frames: BTreeMap<FrameId, Frame>,
    next: FrameId,
    /// The size of the frame that arriving batches are slices of, or `None` if each has its own
    /// memory.
    arriving: Option<usize>,
    bytes: usize,
}

#[derive(Debug)]
struct Frame {
    bytes: usize,
    /// The total size of the slices so far. It exceeds the size of the frame if the broker
    /// compressed batches again.
    slices: usize,
    batches: usize,
}

impl Pins {
    /// Announces that the next batches are slices of a frame of this size. With `None`, each has
    /// its own memory.
    pub(super) fn arrive(&mut self, frame_bytes: Option<usize>) {
        self.next += 1;
        self.arriving = frame_bytes;
    }

    /// Counts a slice of this size and returns the id of its frame.
    pub(super) fn pin(&mut self, slice: usize) -> FrameId {
        let id = self.next;
        if self.arriving.is_none() {
            self.next += 1;
        }

        let size = self.arriving.unwrap_or(0);
        let frame = self.frames.entry(id).or_insert(Frame { bytes: 0, slices: 0, batches: 0 });
        frame.batches += 1;
        frame.slices += slice;

        let bytes = size.max(frame.slices);
        self.bytes += bytes - frame.bytes;
        frame.bytes = bytes;
        id
    }

    /// Releases a slice of this frame.
    pub(super) fn unpin(&mut self, id: FrameId) {
        let frame = self.frames.get_mut(&id).expect("a frame that a batch is kept of");
        frame.batches -= 1;
        if frame.batches == 0 {
            self.bytes -= frame.bytes;
            self.frames.remove(&id);
        }
    }

    /// Returns the total size of all frames that are kept in memory.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_counts_whole_and_once_until_its_last_batch_is_gone() {
        let mut pins = Pins::default();
        pins.arrive(Some(1_000));
        let a = pins.pin(100);
        let b = pins.pin(200);
        assert_eq!((a, pins.bytes()), (b, 1_000));
        pins.arrive(Some(50));

        let c = pins.pin(70);
        pins.unpin(a);
        assert_eq!(pins.bytes(), 1_070, "what was compressed anew can be larger than its frame");
        pins.unpin(b);
        pins.unpin(c);
        assert_eq!(pins.bytes(), 0);
    }

    #[test]
    fn batches_with_memory_of_their_own_count_each() {
        let mut pins = Pins::default();
        pins.arrive(None);
        let a = pins.pin(100);
        let b = pins.pin(200);
        assert_eq!(pins.bytes(), 300);
        pins.unpin(a);
        assert_eq!(pins.bytes(), 200);
        pins.unpin(b);
        assert_eq!(pins.bytes(), 0);
    }
}
