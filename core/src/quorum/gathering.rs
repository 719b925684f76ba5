//! A snapshot that a follower fetches piece by piece.

use crate::quorum::messages::{Piece, SnapshotFetch};
use crate::quorum::voters::Voter;
use crate::record::batch::crc32c;
use crate::replica::divergence::OffsetAndEpoch;

/// The largest snapshot that is accepted from another node, in bytes. It is held in memory until it
/// is complete.
pub(super) const LARGEST: u64 = 256 << 20;

/// A snapshot that a follower is fetching.
#[derive(Debug)]
pub(super) struct Gathering {
    pub(super) of: OffsetAndEpoch,
    /// The bytes so far. Once the snapshot is complete, they are handed over to be stored.
    pub(super) bytes: Vec<u8>,
    pub(super) whole: bool,
}

impl Gathering {
    /// Returns whether it is complete and was handed over.
    pub(super) fn is_whole(&self) -> bool {
        self.whole
    }

    /// Returns the request for the next piece.
    pub(super) fn wants(&self, by: Voter) -> SnapshotFetch {
        SnapshotFetch { by, of: self.of, from: self.bytes.len() as u64 }
    }

    /// Adds the next piece. Returns whether the snapshot is complete.
    pub(super) fn take(&mut self, piece: &Piece) -> Result<bool, String> {
        let OffsetAndEpoch { epoch, end } = self.of;
        let wrong =
            |why: &str| format!("the snapshot of the metadata up to {end} (epoch {epoch}) {why}");
        if piece.whole > LARGEST {
            let why = format!("has {} bytes, the limit is {LARGEST}", piece.whole);
            return Err(wrong(&why));
        }
        if piece.of != self.of || piece.from != self.bytes.len() as u64 || piece.bytes.is_empty() {
            return Err(wrong("has an unexpected piece"));
        }
        self.bytes.extend_from_slice(&piece.bytes);
        if (self.bytes.len() as u64) < piece.whole {
            return Ok(false);
        }
        if self.bytes.len() as u64 > piece.whole || crc32c(&self.bytes) != piece.crc {
            return Err(wrong("is damaged: its checksum does not match its contents"));
        }
        Ok(true)
    }
}
