//! Frees the room that a burst has left in a queue.
//!
//! A partition has several queues with an entry for each batch. They are short, except while its
//! replica catches up. Thousands of partitions must not each keep the room of that moment.

use std::collections::VecDeque;

/// The entries for which a queue may keep room however few it has.
pub const SPARE_ENTRIES: usize = 16;

/// Shrinks a queue that is less than a quarter full, in amortized constant time.
#[inline]
pub fn shrink<T>(queue: &mut VecDeque<T>) {
    let enough = (2 * queue.len()).max(SPARE_ENTRIES);

    if queue.capacity() > 2 * enough {
        queue.shrink_to(enough);
    }
}
