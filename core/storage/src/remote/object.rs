//! The format of a segment's object: blocks of whole batches, and then an index.
//!
//! The index has all that a reader needs besides the batches, so no object depends on another one or
//! on the local log.

use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::{LogId, Offset, ProducerId};
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::crc32c;
use quipu_protocol::record::commit_link::CommitLink;
use quipu_protocol::record::control::AbortedTransaction;
use quipu_protocol::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::files::checksummed_file::{seal, unseal};
use crate::remote::keys::Owner;
use crate::remote::segment::{RemoteSegment, SegmentId};
use crate::remote::store::{ObjectStore, RemoteError, RemoteResult};

const VERSION: u32 = 1;

/// A segment, and where it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoteObject {
    /// The owner of the prefix.
    pub owner: Owner,
    /// Its partition.
    pub log: LogId,
    /// What the metadata knows of it.
    pub segment: RemoteSegment,
}

/// The index at the end of an object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectIndex {
    /// The partition and the id, by which an object under the wrong key is noticed.
    pub of: (LogId, SegmentId),
    /// The blocks, in order.
    pub blocks: Vec<BlockEntry>,
    /// The aborted transactions with records in this object, wherever their markers are.
    pub aborted: Vec<AbortedTransaction>,
    /// Its commit markers, in order.
    pub commits: Vec<Commit>,
    /// Whether any batch is transactional.
    pub has_transactions: bool,
}

/// A block in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockEntry {
    /// The offset after its last batch.
    pub end: Offset,
    /// Its place in the object.
    pub position: u32,
    /// Its size.
    pub bytes: u32,
    /// The largest timestamp of its batches.
    pub max_timestamp: Timestamp,
    /// The CRC32C of its bytes. Unlike that of a batch, it covers offsets and leader epochs.
    pub crc: u32,
}

/// A commit marker in the index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// Its offset.
    pub offset: Offset,
    /// Its producer, with the epoch.
    pub producer: (ProducerId, i16),
    /// Its timestamp.
    pub at: Timestamp,
    /// Its place among the partitions of its transaction, if it names one.
    pub link: Option<CommitLink>,
}

/// A block that was checked.
#[derive(Clone, Debug)]
pub struct Block {
    /// Its bytes.
    pub bytes: Bytes,
    /// The same bytes as batches.
    pub batches: Vec<Batch>,
}

impl BlockEntry {
    /// Returns its place in the object.
    pub fn range(&self) -> Range<u64> {
        u64::from(self.position)..u64::from(self.position) + u64::from(self.bytes)
    }
}

impl ObjectIndex {
    /// Returns the number of the first block that ends beyond an offset.
    pub fn block_after(&self, offset: Offset) -> Option<usize> {
        Some(self.blocks.partition_point(|block| block.end <= offset))
            .filter(|number| *number < self.blocks.len())
    }

    pub(crate) fn encode(&self) -> Bytes {
        seal(VERSION, &postcard::to_stdvec(self).expect("plain values always encode"))
    }
}

impl RemoteObject {
    /// Returns its key.
    pub fn key(&self) -> String {
        self.owner.segment_key(self.log, self.segment.name())
    }

    /// Downloads and checks the index.
    ///
    /// # Errors
    /// The object is missing or damaged, or the store has failed.
    pub fn read_index(&self, store: &dyn ObjectStore) -> RemoteResult<ObjectIndex> {
        self.check_index(&store.get(&self.key(), Some(self.segment.index_range()))?)
    }

    /// Downloads and checks a block.
    ///
    /// # Errors
    /// The object is missing or damaged, or the store has failed.
    pub fn read_block(&self, store: &dyn ObjectStore, entry: &BlockEntry) -> RemoteResult<Block> {
        self.check_block(entry, store.get(&self.key(), Some(entry.range()))?)
    }

    /// Downloads consecutive blocks with one request, and checks each.
    pub fn read_blocks(
        &self,
        store: &dyn ObjectStore,
        entries: &[BlockEntry],
    ) -> Vec<RemoteResult<Block>> {
        let position = entries.first().map_or(0, |first| first.position.into());
        let sizes: Vec<usize> = entries.iter().map(|entry| entry.bytes as usize).collect();
        let check = |(entry, bytes)| self.check_block(entry, bytes);

        match store.get_pieces(&self.key(), position, &sizes) {
            Ok(pieces) => entries.iter().zip(pieces).map(check).collect(),
            Err(error) => vec![Err(error); entries.len()],
        }
    }

    /// Checks and decodes the bytes of the index.
    ///
    /// # Errors
    /// They are damaged, or belong to another object.
    pub fn check_index(&self, bytes: &Bytes) -> RemoteResult<ObjectIndex> {
        let damaged = |why: &dyn ToString| {
            RemoteError::damaged(&self.key(), format!("its index: {}", why.to_string()))
        };
        let contents = unseal(VERSION, bytes).map_err(|why| damaged(&why))?;
        let index: ObjectIndex = postcard::from_bytes(&contents).map_err(|why| damaged(&why))?;

        if index.of != (self.log, self.segment.id) {
            return Err(damaged(&"it belongs to another object"));
        }
        Ok(index)
    }

    /// Checks and decodes the bytes of a block.
    ///
    /// # Errors
    /// They are damaged.
    pub fn check_block(&self, entry: &BlockEntry, bytes: Bytes) -> RemoteResult<Block> {
        if bytes.len() != entry.bytes as usize || crc32c(&bytes) != entry.crc {
            let why = format!("the block at byte {} has the wrong checksum", entry.position);
            return Err(RemoteError::damaged(&self.key(), why));
        }

        let mut rest = bytes.clone();
        let mut batches = Vec::new();
        while !rest.is_empty() {
            let batch = Batch::take(&mut rest);
            batches.push(batch.map_err(|why| RemoteError::damaged(&self.key(), why))?);
        }
        Ok(Block { bytes, batches })
    }
}
