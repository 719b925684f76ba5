//! A snapshot that a follower fetches piece by piece.

use quipu_log::replica::divergence::OffsetAndEpoch;
use quipu_protocol::record::batch::crc32c;

use crate::quorum::messages::{Piece, SnapshotFetch};
use crate::quorum::voter_set::Voter;

/// The largest snapshot that is accepted from another node, in bytes. It is held in memory until it
/// is complete.
pub(crate) const LARGEST: u64 = 256 << 20;

/// The reason why a follower gives up fetching a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the snapshot of the metadata up to {} (epoch {}) {cause}", .of.end, .of.epoch)]
pub struct SnapshotFetchError {
    of: OffsetAndEpoch,
    cause: PieceError,
}

/// What a piece has shown to be wrong with its snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum PieceError {
    #[error("has {0} bytes, the limit is {LARGEST}")]
    TooLarge(u64),
    #[error("has an unexpected piece")]
    Unexpected,
    #[error("is damaged: its checksum does not match its contents")]
    Damaged,
}

/// A snapshot that a follower is fetching.
#[derive(Clone, Debug)]
pub struct Gathering {
    /// The end of the snapshot.
    pub of: OffsetAndEpoch,
    /// The bytes so far. Once the snapshot is complete, they are handed over to be stored.
    pub bytes: Vec<u8>,
    /// Whether all pieces have arrived.
    pub whole: bool,
}

impl Gathering {
    /// Returns the request for the next piece.
    pub(crate) fn wants(&self, by: Voter) -> SnapshotFetch {
        SnapshotFetch { by, of: self.of, from: self.bytes.len() as u64 }
    }

    /// Adds the next piece. Returns whether the snapshot is complete.
    pub fn take(&mut self, piece: &Piece) -> Result<bool, SnapshotFetchError> {
        let wrong = |cause| SnapshotFetchError { of: self.of, cause };
        if piece.whole > LARGEST {
            return Err(wrong(PieceError::TooLarge(piece.whole)));
        }
        if piece.of != self.of || piece.from != self.bytes.len() as u64 || piece.bytes.is_empty() {
            return Err(wrong(PieceError::Unexpected));
        }

        self.bytes.extend_from_slice(&piece.bytes);
        if (self.bytes.len() as u64) < piece.whole {
            return Ok(false);
        }
        if self.bytes.len() as u64 > piece.whole || crc32c(&self.bytes) != piece.crc {
            return Err(wrong(PieceError::Damaged));
        }

        Ok(true)
    }
}
