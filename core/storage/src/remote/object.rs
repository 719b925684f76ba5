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

use crate::files::checksummed_file::{length, seal, unseal};
use crate::migrate;
use crate::remote::keys::Owner;
use crate::remote::segment::{RemoteSegment, SegmentId, SegmentName};
use crate::remote::store::{ObjectRange, ObjectStore, RemoteError, RemoteResult};

/// The version of an index.
const VERSION: u32 = 2;
/// The most requests that are sent together.
const REQUESTS_AT_ONCE: usize = 32;
/// Segments of a shared object are read with one request if no more bytes than these lie between.
const MOST_SKIPPED_BYTES: u64 = 64 << 10;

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
    /// The offsets that have timestamps from after their first upload, with the time of that upload.
    /// Only a segment that has replaced others has them.
    pub early_uploads: Vec<(Range<Offset>, Timestamp)>,
}

/// A whole segment that was checked.
#[derive(Clone, Debug)]
pub struct Contents {
    /// What the metadata knows of it.
    pub segment: RemoteSegment,
    /// Its index.
    pub index: ObjectIndex,
    /// Its batches.
    pub batches: Vec<Batch>,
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

    /// Returns the largest timestamp of all batches, or -1.
    pub fn max_timestamp(&self) -> Timestamp {
        self.blocks.iter().map(|block| block.max_timestamp).max().unwrap_or(Timestamp(-1))
    }

    pub(crate) fn encode(&self) -> Bytes {
        seal(VERSION, &postcard::to_stdvec(self).expect("plain values always encode"))
    }

    pub(super) fn decode(bytes: &Bytes) -> Result<ObjectIndex, String> {
        let frame = migrate::object_index(bytes.clone());
        let contents = unseal(VERSION, &frame).map_err(|why| why.to_string())?;

        postcard::from_bytes(&contents).map_err(|why| why.to_string())
    }
}

impl RemoteObject {
    /// Returns its key.
    pub fn key(&self) -> String {
        match self.segment.shared() {
            Some(id) => self.owner.shared_key(id),
            None => self.owner.segment_key(self.log, self.segment.name()),
        }
    }

    /// Returns the request for some bytes of the segment.
    pub fn request(&self, range: Range<u64>) -> ObjectRange {
        (self.key(), Some(self.first_byte() + range.start..self.first_byte() + range.end))
    }

    fn first_byte(&self) -> u64 {
        self.segment.position.map_or(0, u64::from)
    }

    fn get(&self, store: &dyn ObjectStore, range: Range<u64>) -> RemoteResult<Bytes> {
        let (key, range) = self.request(range);
        store.get(&key, range)
    }

    /// Downloads and checks an object that the metadata does not name, and returns its description.
    /// The time of its upload is unknown, so `now` stands for it.
    ///
    /// # Errors
    /// The object is missing or damaged, or the store has failed.
    pub fn examine(
        store: &dyn ObjectStore,
        owner: Owner,
        log: LogId,
        name: SegmentName,
        now: Timestamp,
    ) -> RemoteResult<RemoteSegment> {
        let bytes = store.get(&owner.segment_key(log, name), None)?;
        let mut index = bytes.clone();
        while length(&index).is_none() && Batch::take(&mut index).is_ok() {}

        let segment = RemoteSegment {
            id: name.id,
            end: name.end,
            bytes: (bytes.len() - index.len()) as u32,
            index_bytes: index.len() as u32,
            uploaded_at: now,
            ..RemoteSegment::default()
        };
        let contents = RemoteObject { owner, log, segment }.check_whole(&bytes)?;

        Ok(RemoteSegment { max_timestamp: contents.index.max_timestamp(), ..segment })
    }

    /// Checks and decodes all bytes of the segment.
    ///
    /// # Errors
    /// They are damaged.
    pub fn check_whole(&self, bytes: &Bytes) -> RemoteResult<Contents> {
        let index = self.check_index(&slice(bytes, self.segment.index_range()))?;
        let mut batches = Vec::new();

        for entry in &index.blocks {
            batches.extend(self.check_block(entry, slice(bytes, entry.range()))?.batches);
        }
        Ok(Contents { segment: self.segment, index, batches })
    }

    /// Downloads and checks the index.
    ///
    /// # Errors
    /// The object is missing or damaged, or the store has failed.
    pub fn read_index(&self, store: &dyn ObjectStore) -> RemoteResult<ObjectIndex> {
        self.check_index(&self.get(store, self.segment.index_range())?)
    }

    /// Downloads and checks a block.
    ///
    /// # Errors
    /// The object is missing or damaged, or the store has failed.
    pub fn read_block(&self, store: &dyn ObjectStore, entry: &BlockEntry) -> RemoteResult<Block> {
        self.check_block(entry, self.get(store, entry.range())?)
    }

    /// Downloads consecutive blocks with one request, and checks each.
    pub fn read_blocks(
        &self,
        store: &dyn ObjectStore,
        entries: &[BlockEntry],
    ) -> Vec<RemoteResult<Block>> {
        let position = self.first_byte() + entries.first().map_or(0, |first| first.range().start);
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
        let damaged = |why: &str| RemoteError::damaged(&self.key(), format!("its index: {why}"));
        let index = ObjectIndex::decode(bytes).map_err(|why| damaged(&why))?;

        if index.of != (self.log, self.segment.id) {
            return Err(damaged("it belongs to another object"));
        }

        let mut position = 0;
        for block in &index.blocks {
            if block.range().start != position || block.range().end > self.segment.bytes.into() {
                return Err(damaged("its blocks do not fit the object"));
            }
            position = block.range().end;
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

/// Downloads whole segments, without checking them. Neighbours in a shared object take one request.
pub fn download(store: &dyn ObjectStore, objects: &[RemoteObject]) -> Vec<RemoteResult<Bytes>> {
    let end_of = |object: &RemoteObject| object.first_byte() + object.segment.size();
    let are_neighbours = |one: &usize, next: &usize| {
        let shared = objects[*one].segment.shared();

        shared.is_some()
            && shared == objects[*next].segment.shared()
            && objects[*next].first_byte() <= end_of(&objects[*one]) + MOST_SKIPPED_BYTES
    };

    let mut order: Vec<usize> = (0..objects.len()).collect();
    order.sort_by_key(|index| (objects[*index].segment.shared(), objects[*index].first_byte()));
    let runs: Vec<&[usize]> = order.chunk_by(are_neighbours).collect();
    let mut results = vec![Ok(Bytes::new()); objects.len()];

    for runs in runs.chunks(REQUESTS_AT_ONCE) {
        let request = |run: &&[usize]| {
            let first = &objects[run[0]];
            let end = run.iter().map(|index| end_of(&objects[*index])).max().unwrap_or(0);

            first.request(0..end - first.first_byte())
        };
        let wanted: Vec<ObjectRange> = runs.iter().map(request).collect();

        for (run, found) in runs.iter().zip(store.get_all(&wanted)) {
            let start = objects[run[0]].first_byte();

            for index in *run {
                let range = objects[*index].first_byte() - start..end_of(&objects[*index]) - start;
                results[*index] = found.clone().map(|bytes| slice(&bytes, range));
            }
        }
    }
    results
}

/// Returns as much of a range as the bytes have.
pub(crate) fn slice(bytes: &Bytes, range: Range<u64>) -> Bytes {
    let within = |position: u64| position.min(bytes.len() as u64) as usize;

    bytes.slice(within(range.start)..within(range.end))
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::TopicId;

    use super::*;

    #[test]
    fn versions_of_an_index_have_these_bytes() {
        let block = BlockEntry {
            end: Offset(4),
            position: 0,
            bytes: 70,
            max_timestamp: Timestamp(5),
            crc: 9,
        };
        let mut index = ObjectIndex {
            of: (LogId { topic: TopicId([7; 16]), partition: 3 }, SegmentId::default()),
            blocks: vec![block],
            aborted: Vec::new(),
            commits: Vec::new(),
            has_transactions: true,
            early_uploads: Vec::new(),
        };
        let fields = [&[7; 16][..], &[6], &[0; 5], &[1, 8, 0, 70, 10, 9], &[0, 0, 1]].concat();

        assert_eq!(ObjectIndex::decode(&seal(1, &fields)).as_ref(), Ok(&index));
        assert_eq!(index.encode(), seal(2, &[&fields[..], &[0]].concat()));

        index.early_uploads.push((Offset(1)..Offset(2), Timestamp(3)));
        let second = seal(2, &[&fields[..], &[1, 2, 4, 6]].concat());
        assert_eq!(index.encode(), second);
        assert_eq!(ObjectIndex::decode(&second), Ok(index));
    }
}
