//! The segments of a log: their state, their indexes, and scanning their batches.

pub(crate) mod batch_scanner;
pub(crate) mod file_cache;
pub(crate) mod index;
mod index_rebuild;
pub(crate) mod log_state;
pub(crate) mod shared_logs;
pub(crate) mod transaction_index;
