//! The broker's work for share groups: it delivers the records of the partitions that it leads, and
//! serves operators.

mod acquire;
pub(super) mod offset_requests;
mod offsets;
mod partitions;
mod reads;
mod requests;
mod responses;
pub(super) mod state;
