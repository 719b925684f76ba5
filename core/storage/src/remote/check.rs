//! The check of objects before the disk gives up their records.

use std::ops::Range;

use quipu_protocol::ids::Offset;

use crate::remote::object::{RemoteObject, download};
use crate::remote::store::{ObjectStore, RemoteResult};

/// The blocks that one request reads.
const BLOCKS_AT_ONCE: usize = 8;

/// Some offsets of a segment, whose bytes are to be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// The segment.
    pub object: RemoteObject,
    /// The offsets.
    pub offsets: Range<Offset>,
}

/// Returns the result of each check. Segments in shared objects are small, and are read whole.
pub(super) fn run(store: &dyn ObjectStore, checks: &[Check]) -> Vec<RemoteResult<()>> {
    let objects = checks.iter().map(|check| check.object);
    let shared: Vec<RemoteObject> = objects.filter(|it| it.segment.shared().is_some()).collect();
    let mut of_shared = download(store, &shared).into_iter();

    let run = |check: &Check| match check.object.segment.shared().and_then(|_| of_shared.next()) {
        Some(bytes) => check.object.check_whole(&bytes?).map(drop),
        None => check.read_blocks(store),
    };
    checks.iter().map(run).collect()
}

impl Check {
    fn read_blocks(&self, store: &dyn ObjectStore) -> RemoteResult<()> {
        let index = self.object.read_index(store)?;
        let first = index.block_after(self.offsets.start).unwrap_or(index.blocks.len());
        let last = index.blocks.partition_point(|block| block.end < self.offsets.end);
        let blocks = index.blocks.get(first..index.blocks.len().min(last + 1)).unwrap_or_default();

        let read = |entries| self.object.read_blocks(store, entries);
        blocks.chunks(BLOCKS_AT_ONCE).flat_map(read).try_for_each(|block| block.map(drop))
    }
}
