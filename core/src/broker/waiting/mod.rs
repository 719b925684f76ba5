//! Answers that wait for a commit, for more records, or for a new leader.

pub(super) mod completion;
pub(super) mod delayed_answers;
pub(super) mod delayed_fetches;
pub(super) mod delayed_metadata;
pub(super) mod fetch_id;
pub(super) mod fetch_sessions;
pub(super) mod held_request;
pub(super) mod leader_doubts;
pub(super) mod offset_lookups;
pub(super) mod parked_fetch_table;
pub(super) mod state;
pub(super) mod timeouts;
pub(super) mod unverified_writes;
