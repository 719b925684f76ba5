//! Consumer groups: membership, assignments and committed offsets, as a state machine
//! without I/O. `classic/` has the classic protocol, and `consumer/` that of KIP-848, which
//! `streams/` and the members of share groups build on. The files here have what they share.
//!
//! A request handler decides records for `__consumer_offsets`, and answers that wait until these
//! records are committed. Hard state changes only when a record is applied: this is the stored
//! generation of each group and its committed offsets. Soft state is lost when the coordinator
//! changes: waiting requests, sessions, unused member ids and a rebalance in progress. It is
//! rebuilt as in Kafka: after loading, every group is in its last stored state, and all its members
//! get a new session.
//!
//! Deadlines use the monotonic clock, so a jump of the wall clock does not end a session. Only
//! offset retention uses the wall clock, because it lasts longer than any process.

mod classic;
mod config;
mod consumer;
mod context;
mod coordinator_shard;
mod describe_list_delete;
mod error_responses;
mod groups;
mod heartbeat_requests;
mod history;
mod member_ids;
mod metrics;
mod offset_reads;
mod offset_rules;
mod offsets;
mod records;
mod requests;
mod share_heartbeat;
mod state;
mod streams;
mod timers;
mod view;

#[cfg(test)]
mod tests;

pub use config::GroupConfig;
pub(crate) use consumer::heartbeat::MAX_ID_BYTES;
pub use error_responses::taken_back;
pub use groups::Groups;
pub(crate) use heartbeat_requests::group_of;
pub use metrics::{GroupCursor, GroupOffsets};
pub use offsets::OffsetClamp;
pub(crate) use share_heartbeat::MAX_SHARE_ID_BYTES;
pub use view::{GroupView, MemberView};
