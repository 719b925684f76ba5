//! An upload: reads batches from the local log, stores them as one object, and reads that back.

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::crc32c;
use quipu_protocol::record::commit_link::CommitLink;
use quipu_protocol::record::control::{AbortedTransaction, Marker, Outcome};
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::ReadError;
use crate::log_dirs::Readers;
use crate::remote::keys::Owner;
use crate::remote::object::{BlockEntry, Commit, ObjectIndex};
use crate::remote::segment::{RemoteSegment, SegmentId};
use crate::remote::store::{ObjectRange, ObjectStore, RemoteError, RemoteResult};

/// The size of a block: what a consumer fetches of a partition by default.
pub(crate) const BLOCK_BYTES: usize = 1 << 20;
/// The most markers after which an object takes another block. They bound the size of its index.
const MOST_MARKERS: usize = 16 << 10;
/// The blocks that one request reads back, and the requests that are sent together.
const VERIFIED_BLOCKS: usize = 4;
const VERIFIED_AT_ONCE: usize = 4;

/// The local logs, as an upload reads them.
pub trait LocalLogs {
    /// Returns the batches of a range as they are stored.
    fn stored_batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError>;
    /// Returns the aborted transactions with records in a range.
    fn aborted(&self, range: LogRange) -> Result<Vec<AbortedTransaction>, ReadError>;
}

impl<D: Disk> LocalLogs for Readers<D> {
    fn stored_batches(&self, range: LogRange) -> Result<Vec<Batch>, ReadError> {
        self.of(range.log, |reader| reader.batches(range))
    }

    fn aborted(&self, range: LogRange) -> Result<Vec<AbortedTransaction>, ReadError> {
        self.of(range.log, |reader| reader.aborted(range.log, range.from, range.below))
    }
}

/// The order to upload records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Upload {
    /// The partition.
    pub log: LogId,
    /// The id of the object, with the first offset.
    pub id: SegmentId,
    /// The end of the records, at most the last stable offset.
    pub below: Offset,
    /// The size at which the object ends before that.
    pub max_bytes: usize,
    /// Whether compaction may have removed the last batches of the range.
    pub may_end_in_gap: bool,
    /// The time now.
    pub now: Timestamp,
}

/// An object that was stored and verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Uploaded {
    /// Its description.
    pub segment: RemoteSegment,
    /// The leader epoch of its last batch, if it has any.
    pub last_epoch: Option<LeaderEpoch>,
}

/// An object that is being put together.
struct Draft {
    index: ObjectIndex,
    blocks: Vec<Bytes>,
    bytes: usize,
    end: Offset,
    markers: usize,
    last_epoch: Option<LeaderEpoch>,
}

impl Upload {
    pub(crate) fn run(
        &self,
        owner: Owner,
        store: &dyn ObjectStore,
        local: &dyn LocalLogs,
    ) -> RemoteResult<Uploaded> {
        let draft = self.read(local).map_err(|why| RemoteError::Local(why.to_string()))?;
        let index = draft.index.encode();
        let timestamps = draft.index.blocks.iter().map(|block| block.max_timestamp);
        let segment = RemoteSegment {
            id: self.id,
            end: draft.end,
            bytes: draft.bytes as u32,
            index_bytes: index.len() as u32,
            max_timestamp: timestamps.max().unwrap_or(Timestamp(-1)),
            uploaded_at: self.now,
        };

        let key = owner.segment_key(self.log, segment.name());
        let mut parts = draft.blocks;
        parts.push(index);
        put_verified(store, &key, &parts)?;

        Ok(Uploaded { segment, last_epoch: draft.last_epoch })
    }

    fn read(&self, local: &dyn LocalLogs) -> Result<Draft, ReadError> {
        let mut draft = Draft::new(self.log, self.id);
        let range = LogRange {
            log: self.log,
            from: self.id.base,
            below: self.below,
            max_bytes: BLOCK_BYTES.min(self.max_bytes / 4),
            at_least_one: true,
        };

        while draft.end < self.below && draft.bytes < self.max_bytes && draft.markers < MOST_MARKERS
        {
            match &local.stored_batches(LogRange { from: draft.end, ..range })?[..] {
                [] if self.may_end_in_gap => draft.end = self.below,
                [] if draft.blocks.is_empty() => {
                    return Err(ReadError::Gone(format!("it has no batch at {}", draft.end)));
                }
                [] => break,
                batches => draft.add_block(batches),
            }
        }

        draft.index.aborted = local.aborted(LogRange { below: draft.end, ..range })?;
        Ok(draft)
    }
}

impl Draft {
    fn new(log: LogId, id: SegmentId) -> Draft {
        let index = ObjectIndex {
            of: (log, id),
            blocks: Vec::new(),
            aborted: Vec::new(),
            commits: Vec::new(),
            has_transactions: false,
        };

        Draft { index, blocks: Vec::new(), bytes: 0, end: id.base, markers: 0, last_epoch: None }
    }

    fn add_block(&mut self, batches: &[Batch]) {
        let mut block = Vec::with_capacity(batches.iter().map(Batch::size).sum());
        let mut max_timestamp = Timestamp(-1);

        for batch in batches {
            let header = batch.header();
            batch.write_to(&mut block);
            max_timestamp = max_timestamp.max(header.max_timestamp);

            self.end = header.next_offset();
            self.last_epoch = Some(header.leader_epoch);
            self.markers += usize::from(header.is_control());
            self.index.has_transactions |= header.is_transactional();
            self.index.commits.extend(commit_in(batch));
        }

        self.index.blocks.push(BlockEntry {
            end: self.end,
            position: self.bytes as u32,
            bytes: block.len() as u32,
            max_timestamp,
            crc: crc32c(&block),
        });
        self.bytes += block.len();
        self.blocks.push(block.into());
    }
}

fn commit_in(batch: &Batch) -> Option<Commit> {
    let marker = Marker::read(batch).filter(|marker| marker.outcome == Outcome::Commit)?;

    Some(Commit {
        offset: batch.header().base_offset,
        producer: (marker.producer_id, marker.producer_epoch),
        at: batch.header().max_timestamp,
        link: CommitLink::read(batch),
    })
}

/// Stores an object, and compares all of it with what the store then returns.
pub(crate) fn put_verified(
    store: &dyn ObjectStore,
    key: &str,
    parts: &[Bytes],
) -> RemoteResult<()> {
    store.put(key, parts)?;

    let mut position = 0;
    for together in parts.chunks(VERIFIED_BLOCKS * VERIFIED_AT_ONCE) {
        let request = |parts: &[Bytes]| -> ObjectRange {
            let from = position;
            position += parts.iter().map(|part| part.len() as u64).sum::<u64>();
            (key.to_owned(), Some(from..position))
        };
        let wanted: Vec<ObjectRange> = together.chunks(VERIFIED_BLOCKS).map(request).collect();

        for (found, parts) in
            store.get_all(&wanted).into_iter().zip(together.chunks(VERIFIED_BLOCKS))
        {
            let found = found?;
            let rest = parts.iter().try_fold(&found[..], |rest, part| rest.strip_prefix(&part[..]));

            if rest.is_none_or(|rest| !rest.is_empty()) {
                return Err(RemoteError::damaged(key, "the store returns other bytes than it got"));
            }
        }
    }
    Ok(())
}
