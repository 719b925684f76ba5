//! How much one response may read from disk, and which of its partitions get that.
//!
//! A response keeps its memory until its client has read it, and clients ask for 50 MiB. A few slow
//! ones would take the whole budget. So responses get smaller as the budget fills, and their
//! partitions take turns.

use quipu_protocol::ids::{LogId, LogRange};

use crate::budget::Budget;
use crate::connection::read_ahead::CONNECTION_BYTES;

/// The smallest allowance. It has room for two partitions with the clients' default limit.
const LEAST_BYTES: usize = 2 << 20;
/// The allowance is the bytes that are left until half of the budget is taken, divided by this.
const PART: usize = 3;

/// Returns the most bytes that the next response may read.
pub(super) fn bytes(budget: &Budget) -> usize {
    ((budget.size() / 2).saturating_sub(budget.taken()) / PART).max(LEAST_BYTES)
}

/// Returns the bytes for each of so many partitions in a response. More than can be read ahead would
/// make the disk and the client wait for each other.
pub(super) fn share_bytes(partitions: usize) -> usize {
    (CONNECTION_BYTES / partitions.max(1)).max(LEAST_BYTES / 2)
}

/// Returns the indexes of the ranges in the order in which they are read: by log, beginning after
/// the one that was read last. The order of the request may be the same each time.
pub(super) fn in_turn(ranges: &[LogRange], last: Option<LogId>) -> Vec<usize> {
    let mut order: Vec<usize> = (0..ranges.len()).collect();

    order.sort_by_key(|index| (Some(ranges[*index].log) <= last, ranges[*index].log));
    order
}

#[test]
fn dozens_of_unread_responses_leave_room_for_another() {
    let budget = Budget::new(192 << 20);
    assert_eq!(bytes(&budget), 32 << 20);

    let unread = std::iter::from_fn(|| budget.try_take(bytes(&budget))).count();
    assert!(unread > 50, "{unread}");
}
