//! What a replica does differently if its older records are in the remote storage.

pub(crate) mod deleted_logs;
pub(crate) mod lost_history;
pub(crate) mod producers;
pub mod purpose;
pub(crate) mod reads;
pub(crate) mod time_search;
