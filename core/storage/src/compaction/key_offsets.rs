//! The newest offset of each key, in a bounded table (Kafka: `SkimpyOffsetMap`).

use std::hash::{DefaultHasher, Hasher};

use quipu_protocol::ids::Offset;

/// The number of slots that a table begins with, at least and at most.
const FIRST_SLOTS: (usize, usize) = (4, 1 << 10);
/// The largest part of the slots that is used, in percent.
const MAX_USED: usize = 75;

/// A hash table from keys to offsets. It holds a hash of 128 bits in place of each key: that two
/// keys of a log have the same one is less likely than an undetected memory error.
#[derive(Debug)]
pub(super) struct KeyOffsets {
    slots: Vec<Slot>,
    used: usize,
    limit_bytes: usize,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    hash: (u64, u64),
    /// Negative in a free slot.
    offset: i64,
}

const FREE: Slot = Slot { hash: (0, 0), offset: -1 };

impl KeyOffsets {
    /// Creates an empty table that uses at most `limit_bytes` of memory, also while it grows.
    pub(super) fn new(limit_bytes: usize) -> KeyOffsets {
        let slots = (limit_bytes / size_of::<Slot>()).clamp(FIRST_SLOTS.0, FIRST_SLOTS.1);
        KeyOffsets { slots: vec![FREE; slots], used: 0, limit_bytes }
    }

    /// Returns true if there is hardly room for another key. The caller stops after the batch that
    /// it is reading: the table still takes the other keys of that batch, and exceeds its limit if
    /// need be.
    pub(super) fn is_full(&self) -> bool {
        self.must_grow() && self.grown().is_none()
    }

    /// Notes a record. Offsets must not fall.
    pub(super) fn put(&mut self, key: &[u8], offset: Offset) {
        if self.must_grow() {
            let slots = vec![FREE; self.grown().unwrap_or(self.slots.len() * 2)];
            for slot in std::mem::replace(&mut self.slots, slots)
                .into_iter()
                .filter(|slot| slot.offset >= 0)
            {
                let at = self.place(slot.hash);
                self.slots[at] = slot;
            }
        }

        let hash = hash(key);
        let at = self.place(hash);
        self.used += usize::from(self.slots[at].offset < 0);
        self.slots[at] = Slot { hash, offset: offset.0 };
    }

    /// Returns the newest offset of a key.
    pub(super) fn newest(&self, key: &[u8]) -> Option<Offset> {
        let slot = self.slots[self.place(hash(key))];
        (slot.offset >= 0).then_some(Offset(slot.offset))
    }

    fn must_grow(&self) -> bool {
        self.used * 100 >= self.slots.len() * MAX_USED
    }

    /// Returns the next number of slots, or `None` if the memory is used up. The old slots are
    /// needed until all keys have moved to the new ones.
    fn grown(&self) -> Option<usize> {
        let now = self.slots.len();
        let most = self.limit_bytes / size_of::<Slot>();
        Some(most.saturating_sub(now).min(now * 2)).filter(|grown| *grown > now + now / 4)
    }

    /// Returns the slot of a hash, or the free one where it belongs.
    fn place(&self, hash: (u64, u64)) -> usize {
        let mut at = (hash.0 % self.slots.len() as u64) as usize;
        while self.slots[at].offset >= 0 && self.slots[at].hash != hash {
            at = (at + 1) % self.slots.len();
        }
        at
    }
}

fn hash(key: &[u8]) -> (u64, u64) {
    let half = |seed: u8| {
        let mut hasher = DefaultHasher::new();
        hasher.write_u8(seed);
        hasher.write(key);
        hasher.finish()
    };
    (half(0), half(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_has_its_newest_offset() {
        let mut keys = KeyOffsets::new(1 << 20);
        for offset in 0..30_000_i64 {
            keys.put(&(offset % 10_000).to_be_bytes(), Offset(offset));
        }

        assert!(
            (0..10_000_i64)
                .all(|key| keys.newest(&key.to_be_bytes()) == Some(Offset(20_000 + key)))
        );
        assert_eq!(keys.newest(&10_000_i64.to_be_bytes()), None);
    }

    #[test]
    fn memory_stays_within_the_limit() {
        let limit = 1 << 20;
        let mut keys = KeyOffsets::new(1 << 20);
        let mut most = 0;
        let mut offset = 0_i64;

        while !keys.is_full() {
            let before = keys.slots.len();
            keys.put(&offset.to_be_bytes(), Offset(offset));
            let during = if keys.slots.len() > before { before + keys.slots.len() } else { before };
            most = most.max(during * size_of::<Slot>());
            offset += 1;
        }

        assert!(offset > 20_000 && most <= limit, "{offset} keys in {most} bytes");
    }
}
