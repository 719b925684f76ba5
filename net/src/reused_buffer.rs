//! Bounds the memory of the lists that are emptied and filled again.
//!
//! A follower that catches up has an effect and a disk operation for each of thousands of batches.
//! Each list on their way would otherwise keep the size of the largest such burst.

/// The number of items for which an empty list keeps room.
const KEPT_ITEMS: usize = 512;

/// Frees what a burst has added to a list, once that is empty.
pub(crate) fn shrink<T>(list: &mut Vec<T>) {
    if list.is_empty() {
        list.shrink_to(KEPT_ITEMS);
    }
}
