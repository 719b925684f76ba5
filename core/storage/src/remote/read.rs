//! Reads from a segment's object, with the same results as from a local log.

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogRange, Offset};
use quipu_protocol::record::{Batch, search};
use quipu_protocol::time::Timestamp;

use crate::ops::{Found, Lookup};
use crate::reader::{Chunks, consumer_view};
use crate::remote::object::{Block, ObjectIndex, RemoteObject};
use crate::remote::store::{ObjectStore, RemoteError, RemoteResult};

/// A search by timestamp in one object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoteLookup {
    /// The object.
    pub object: RemoteObject,
    /// The kind of search.
    pub what: Lookup,
    /// The first offset that may be returned.
    pub from: Offset,
}

/// Returns a batch without records, which moves a consumer over offsets that have none.
pub fn skip(from: Offset, to: Offset) -> Chunks {
    let to = to.min(from + i64::from(i32::MAX));

    vec![Batch::filler(from, to, LeaderEpoch(-1)).to_bytes()].into()
}

impl Block {
    /// Returns the batches of a range as they are sent to a consumer, and whether the block has no
    /// more after them.
    pub fn read(&self, index: &ObjectIndex, range: &LogRange) -> (Chunks, bool) {
        let first = self.batches.partition_point(|it| it.header().next_offset() <= range.from);
        let mut bytes = 0;
        let fits = |batch: &&Batch| {
            let is_allowed = bytes == 0 && range.at_least_one;
            bytes += batch.size();
            batch.header().last_offset() < range.below && (bytes <= range.max_bytes || is_allowed)
        };

        let count = self.batches[first..].iter().take_while(fits).count();
        let batches = &self.batches[first..first + count];
        let Some(last) = batches.last() else { return (Chunks::default(), false) };

        let size = |batches: &[Batch]| batches.iter().map(Batch::size).sum::<usize>();
        let position = size(&self.batches[..first]);
        let mut run = self.bytes.slice(position..position + size(batches));

        // A slice keeps its whole block in memory until the client has read it.
        if run.len() < self.bytes.len() / 2 {
            run = Bytes::copy_from_slice(&run);
        }

        let only_position = || (vec![last.to_bytes()], last.header().next_offset());
        let (bytes, next) =
            consumer_view::sent(batches, &[run], range.from).unwrap_or_else(only_position);
        let aborted = index.aborted.iter().copied();
        let aborted = aborted.filter(|it| it.last_offset >= range.from && it.first_offset < next);

        (Chunks { bytes, aborted: aborted.collect() }, first + count == self.batches.len())
    }
}

impl RemoteLookup {
    /// Searches the object. Returns `None` if no record matches.
    ///
    /// # Errors
    /// The object is missing or damaged, or the store has failed.
    pub fn run(&self, store: &dyn ObjectStore) -> RemoteResult<Option<Found>> {
        let index = self.object.read_index(store)?;
        let first = index.block_after(self.from).unwrap_or(index.blocks.len());
        let mut blocks = index.blocks[first..].to_vec();

        // The first block may have its largest timestamp in a deleted record. The others then need
        // to be read only until one cannot do better.
        if self.what == Lookup::MaxTimestamp && !blocks.is_empty() {
            blocks[1..].sort_by_key(|block| std::cmp::Reverse(block.max_timestamp));
        }

        let mut best: Option<Found> = None;
        for entry in &blocks {
            if !self.may_improve(best, entry.max_timestamp) {
                continue;
            }

            for batch in &self.object.read_block(store, entry)?.batches {
                if self.may_improve(best, batch.header().max_timestamp) {
                    let found = self.search(batch)?;
                    best = found.filter(|it| self.may_improve(best, it.timestamp)).or(best);
                }
            }
        }
        Ok(best)
    }

    fn may_improve(&self, best: Option<Found>, timestamp: Timestamp) -> bool {
        match self.what {
            Lookup::AtOrAfter(time) => best.is_none() && timestamp >= time,
            Lookup::MaxTimestamp => timestamp > best.map_or(Timestamp(-1), |best| best.timestamp),
        }
    }

    fn search(&self, batch: &Batch) -> RemoteResult<Option<Found>> {
        let found = match self.what {
            _ if batch.header().last_offset() < self.from => Ok(None),
            Lookup::AtOrAfter(time) => search::first_at_or_after(batch, time, self.from),
            Lookup::MaxTimestamp => search::of_max_timestamp_from(batch, self.from),
        };
        let found = found.map_err(|why| RemoteError::damaged(&self.object.key(), why))?;
        let epoch = batch.header().leader_epoch;

        Ok(found.map(|(offset, timestamp)| Found { offset, timestamp, epoch }))
    }
}
