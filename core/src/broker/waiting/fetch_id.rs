//! The id of a parked fetch.

use crate::ids::ConnId;

/// The id of a parked fetch. Ids are ordered by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FetchId {
    pub(super) number: u64,
    pub(super) conn: ConnId,
}

impl FetchId {
    /// Returns a key by which the fetches of a connection are neighbours.
    pub(super) fn key(self) -> (ConnId, u64) {
        (self.conn, self.number)
    }
}
