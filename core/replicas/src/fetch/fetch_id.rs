//! The id by which partitions and fetch sessions refer to a parked fetch.

use quipu_protocol::ids::ConnId;

/// The id of a parked fetch. Ids are ordered by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FetchId {
    pub(crate) number: u64,
    pub(crate) conn: ConnId,
}

impl FetchId {
    /// Returns a key by which the fetches of a connection are neighbours.
    pub(super) fn key(self) -> (ConnId, u64) {
        (self.conn, self.number)
    }
}
