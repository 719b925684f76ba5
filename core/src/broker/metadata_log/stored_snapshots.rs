//! The snapshots of the metadata that are on disk, or on their way there.

use bytes::Bytes;

use crate::cluster::image::MetadataImage;
use crate::record::batch::crc32c;
use crate::replica::divergence::OffsetAndEpoch;

/// A snapshot that other nodes can fetch.
#[derive(Debug)]
pub(crate) struct Kept {
    pub(super) of: OffsetAndEpoch,
    pub(super) bytes: Bytes,
    pub(super) crc: u32,
}

impl Kept {
    pub(super) fn new(of: OffsetAndEpoch, bytes: Bytes) -> Kept {
        Kept { of, crc: crc32c(&bytes), bytes }
    }
}

/// The snapshots of a broker in a cluster. Nobody fetches those of a standalone broker.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    /// The newest durable snapshot that this broker's log continues from.
    pub(super) newest: Option<Kept>,
    /// The snapshot that is being written, with its image if another broker made it.
    pub(super) on_its_way: Option<(Kept, Option<MetadataImage>)>,
    /// A durable snapshot that this broker's log does not continue from yet.
    pub(super) taken: Option<(Kept, MetadataImage)>,
}

impl Snapshots {
    /// Sets the snapshot that a start has found.
    pub(crate) fn found(&mut self, of: OffsetAndEpoch, bytes: Bytes) {
        self.newest = Some(Kept::new(of, bytes));
    }

    /// Returns the end of the newest snapshot.
    pub(crate) fn newest(&self) -> Option<OffsetAndEpoch> {
        self.newest.as_ref().map(|kept| kept.of)
    }
}
