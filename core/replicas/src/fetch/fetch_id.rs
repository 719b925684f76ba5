//! The id of a parked fetch, which its session and its partitions have.

use quipu_protocol::ids::ConnId;

/// The id of a parked fetch. Ids are ordered by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FetchId {
    pub(crate) number: u64,
    pub(crate) conn: ConnId,
}

impl FetchId {
    /// Returns a key by which the fetches of a connection are neighbours.
    pub(crate) fn key(self) -> (ConnId, u64) {
        (self.conn, self.number)
    }
}
