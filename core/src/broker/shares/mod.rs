//! The broker's work for share groups: it delivers the records of the partitions that it leads, and
//! serves operators.

pub(super) mod acquire;
pub(super) mod admin_offsets;
pub(crate) mod auto_offset_reset;
pub(super) mod dead_letter_reminders;
pub(super) mod dead_letter_topic;
pub(super) mod dead_letter_writes;
pub(super) mod offset_requests;
pub(super) mod partitions;
pub(super) mod reads;
pub(super) mod requests;
pub(super) mod responses;
pub(super) mod state;
