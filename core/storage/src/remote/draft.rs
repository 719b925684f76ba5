//! A segment that is put together in memory, and then stored and read back.

use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::record::Batch;
use quipu_protocol::record::batch::crc32c;
use quipu_protocol::record::commit_link::CommitLink;
use quipu_protocol::record::control::{Marker, Outcome};
use quipu_protocol::time::Timestamp;

use crate::remote::keys::Owner;
use crate::remote::object::{BlockEntry, Commit, Contents, ObjectIndex};
use crate::remote::segment::{Part, RemoteSegment, SegmentId};
use crate::remote::store::{ObjectRange, ObjectStore, RemoteError, RemoteResult};

/// The size of a block: what a consumer fetches of a partition by default.
pub(crate) const BLOCK_BYTES: usize = 1 << 20;
/// The bytes after which a request that reads an object back ends, and the requests that are sent
/// together.
const VERIFIED_BYTES: usize = 3 << 20;
const VERIFIED_AT_ONCE: usize = 4;

/// A segment that is not stored yet.
pub struct Draft {
    pub(super) index: ObjectIndex,
    blocks: Vec<Bytes>,
    pub(super) bytes: usize,
    pub(super) end: Offset,
    pub(super) markers: usize,
    last_epoch: Option<LeaderEpoch>,
    uploaded_at: Timestamp,
}

/// A segment that was stored and verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Uploaded {
    /// Its description.
    pub segment: RemoteSegment,
    /// The leader epoch of its last batch, if it has any.
    pub last_epoch: Option<LeaderEpoch>,
    /// Its place, if it is in a shared object.
    pub part: Option<Part>,
}

impl Draft {
    pub(super) fn new(log: LogId, id: SegmentId, uploaded_at: Timestamp) -> Draft {
        let index = ObjectIndex {
            of: (log, id),
            blocks: Vec::new(),
            aborted: Vec::new(),
            commits: Vec::new(),
            has_transactions: false,
            early_uploads: Vec::new(),
        };

        Draft {
            index,
            blocks: Vec::new(),
            bytes: 0,
            end: id.base,
            markers: 0,
            last_epoch: None,
            uploaded_at,
        }
    }

    /// Returns a segment with the records of consecutive ones, from the base of `id` up to `end`.
    pub fn join(log: LogId, id: SegmentId, end: Offset, sources: &[Contents]) -> Draft {
        let newest = sources.iter().map(|source| source.segment.uploaded_at).max();
        let mut draft = Draft::new(log, id, newest.unwrap_or_default());
        let mut block = Vec::new();
        let mut bytes = 0;
        let mut next = id.base;

        for batch in sources.iter().flat_map(|source| &source.batches) {
            if batch.header().next_offset() <= next || batch.header().base_offset >= end {
                continue;
            }
            if bytes > 0 && bytes + batch.size() > BLOCK_BYTES {
                draft.add_block(&std::mem::take(&mut block));
                bytes = 0;
            }

            next = batch.header().next_offset();
            bytes += batch.size();
            block.push(batch.clone());
        }
        if bytes > 0 {
            draft.add_block(&block);
        }

        draft.end = end;
        draft.take_indexes(sources, id.base..end);
        draft
    }

    /// Returns the bytes of its batches.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Stores it as an object of its own.
    ///
    /// # Errors
    /// The store has failed, or returns other bytes than it got.
    pub fn put(self, store: &dyn ObjectStore, owner: Owner) -> RemoteResult<Uploaded> {
        let log = self.index.of.0;
        let (uploaded, pieces) = self.finish();

        put_verified(store, &owner.segment_key(log, uploaded.segment.name()), &pieces)?;
        Ok(uploaded)
    }

    /// Returns its description, and its blocks and index.
    pub(super) fn finish(self) -> (Uploaded, Vec<Bytes>) {
        let index = self.index.encode();
        let segment = RemoteSegment {
            id: self.index.of.1,
            end: self.end,
            bytes: self.bytes as u32,
            index_bytes: index.len() as u32,
            max_timestamp: self.index.max_timestamp(),
            uploaded_at: self.uploaded_at,
            position: None,
        };

        let mut pieces = self.blocks;
        pieces.push(index);
        (Uploaded { segment, last_epoch: self.last_epoch, part: None }, pieces)
    }

    pub(super) fn add_block(&mut self, batches: &[Batch]) {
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

    /// Takes over what the batches do not show. The commit markers of deleted offsets stay in the
    /// index, so that a restore does not take their transactions for partial ones.
    fn take_indexes(&mut self, sources: &[Contents], offsets: Range<Offset>) {
        let index = &mut self.index;
        index.commits.clear();

        for Contents { segment, index: old, .. } in sources {
            let last = index.commits.last().map(|commit| commit.offset);
            let is_new = |it: &&Commit| Some(it.offset) > last && it.offset < offsets.end;
            index.commits.extend(old.commits.iter().filter(is_new));

            index.aborted.extend(&old.aborted);
            index.early_uploads.extend(old.early_uploads.iter().cloned());
            if segment.max_timestamp > segment.uploaded_at {
                index.early_uploads.push((segment.id.base..segment.end, segment.uploaded_at));
            }
        }

        index.aborted.retain(|it| it.last_offset >= offsets.start && it.first_offset < offsets.end);
        index.aborted.sort_by_key(|it| (it.first_offset, it.last_offset));
        index.aborted.dedup();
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
pub(super) fn put_verified(
    store: &dyn ObjectStore,
    key: &str,
    pieces: &[Bytes],
) -> RemoteResult<()> {
    store.put(key, pieces)?;

    let mut bytes = 0;
    let runs = pieces.chunk_by(|piece, _| {
        let has_room = bytes + piece.len() < VERIFIED_BYTES;

        bytes = if has_room { bytes + piece.len() } else { 0 };
        has_room
    });
    let runs: Vec<&[Bytes]> = runs.collect();
    let mut position = 0;

    for together in runs.chunks(VERIFIED_AT_ONCE) {
        let request = |run: &&[Bytes]| -> ObjectRange {
            let from = position;
            position += run.iter().map(|piece| piece.len() as u64).sum::<u64>();
            (key.to_owned(), Some(from..position))
        };
        let wanted: Vec<ObjectRange> = together.iter().map(request).collect();

        for (found, run) in store.get_all(&wanted).into_iter().zip(together) {
            let found = found?;
            let rest = run.iter().try_fold(&found[..], |rest, piece| rest.strip_prefix(&piece[..]));

            if rest.is_none_or(|rest| !rest.is_empty()) {
                return Err(RemoteError::damaged(key, "the store returns other bytes than it got"));
            }
        }
    }
    Ok(())
}
