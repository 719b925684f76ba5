//! The remote storage: the store that a node is given, and the downloads for its clients.

pub(crate) mod downloads;
pub(crate) mod storage;
