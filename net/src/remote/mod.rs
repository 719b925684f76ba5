//! The remote storage: the store that a node is given, and the downloads for its clients.

mod block_cache;
pub(crate) mod downloads;
mod read_ahead;
pub(crate) mod storage;
