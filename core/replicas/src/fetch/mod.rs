//! Consumers' fetches: their plans and sessions, and those that wait for records.

pub(crate) mod delayed_fetches;
pub(crate) mod fetch_id;
pub(crate) mod fetch_reads;
pub(crate) mod fetch_sessions;
pub(crate) mod parked_fetch_table;
pub(crate) mod preferred_read_replica;
