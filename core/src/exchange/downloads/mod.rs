//! Reads of records that are only in the remote storage: what to download, and what to keep.
//!
//! No caller blocks on the store. It asks for the records, starts the downloads that it is given, and
//! asks again when it is woken. So a download outlasts a fetch that has stopped waiting, and serves the
//! next one.

mod block_cache;
mod read_ahead;

use std::ops::Range;
use std::sync::Arc;

use quipu_protocol::ids::{LogRange, Offset};
use quipu_protocol::time::Instant;
use quipu_replicas::Location;
use quipu_step::interface::Input;
use quipu_storage::error::ReadError;
use quipu_storage::reader::Chunks;
use quipu_storage::remote::object::{Block, BlockEntry, ObjectIndex, RemoteObject};
use quipu_storage::remote::read::skip;
use quipu_storage::remote::store::{ObjectStore, RemoteResult};

use crate::exchange::downloads::block_cache::{BlockCache, Lookup, Need, Part, PartId};
use crate::exchange::downloads::read_ahead::ReadAhead;

/// The downloads of one broker. `W` is what wakes a caller.
pub struct DownloadCache<W> {
    blocks: BlockCache<W>,
    ahead: ReadAhead,
    /// The downloads that have room, until the caller takes them.
    due: Vec<Download>,
}

/// A range that is not in the local log.
#[derive(Clone, Debug)]
pub struct RemoteRange {
    /// The range.
    pub range: LogRange,
    /// Where its records are.
    pub location: Location,
    /// `remote.log.reader.threads`.
    pub most_downloads: usize,
}

/// The order to download consecutive blocks of an object, or without any its index.
#[derive(Debug)]
pub struct Download {
    object: RemoteObject,
    blocks: Vec<BlockEntry>,
}

/// The result of a download.
pub struct Downloaded {
    object: RemoteObject,
    parts: Vec<(Option<BlockEntry>, RemoteResult<Part>)>,
}

/// The result for a range, before its batches are picked.
pub struct Arrived(Arrival);

enum Arrival {
    Block { finished: FinishedBlock, index: Arc<ObjectIndex>, block: Arc<Block> },
    Known(Result<Chunks, ReadError>),
}

/// A block that a consumer has read to its end.
pub struct FinishedBlock {
    id: PartId,
    offsets: Range<Offset>,
}

impl<W: Clone + PartialEq> DownloadCache<W> {
    /// Returns an empty cache with a bound on its memory.
    pub fn new(memory_bytes: usize) -> DownloadCache<W> {
        DownloadCache {
            blocks: BlockCache::new(memory_bytes),
            ahead: ReadAhead::default(),
            due: Vec::new(),
        }
    }

    /// Returns the result for each range that has one, and the downloads to start. A caller without any
    /// asks again when it is woken, and after a short time in any case.
    pub fn ask(
        &mut self,
        now: Instant,
        ranges: &[RemoteRange],
        waiter: &W,
    ) -> (Vec<Option<Arrived>>, Vec<Download>) {
        let all = ranges.iter().map(|range| self.look(now, range, waiter).map(Arrived)).collect();
        ranges.iter().for_each(|range| self.read_ahead(now, range));

        (all, std::mem::take(&mut self.due))
    }

    /// Stores the result of a download. Returns the callers to wake, and the inputs for the machine.
    pub fn arrived(&mut self, now: Instant, downloaded: Downloaded) -> (Vec<W>, Vec<Input>) {
        let Downloaded { object, parts } = downloaded;
        let mut reports = Vec::new();
        let mut results = Vec::new();

        for (block, part) in parts {
            let (id, bytes) = part_of(&object, block);
            let result = part.as_ref().map(|_| bytes).map_err(Clone::clone);

            reports.push(Input::Downloaded { object: object.into(), position: id.2, result });
            results.push((id, part.map_err(|why| why.to_string())));
        }
        (self.blocks.arrived(now, results), reports)
    }

    /// Frees the memory of a block, and lets downloads run further ahead of its consumer.
    pub fn finished(&mut self, now: Instant, block: FinishedBlock) {
        self.blocks.remove(&block.id);
        self.ahead.finished(now, block.id.0, block.offsets);
    }

    /// Frees the memory of consumers that have gone.
    pub fn drop_unused(&mut self, now: Instant) {
        self.blocks.drop_unused(now);
    }

    fn look(&mut self, now: Instant, asked: &RemoteRange, waiter: &W) -> Option<Arrival> {
        let from = asked.range.from;
        let failed = |why| Some(Arrival::Known(Err(ReadError::Remote(why))));
        let object = match &asked.location {
            Location::Remote { object, .. } => object,
            Location::Gap { to } => return Some(Arrival::Known(Ok(skip(from, *to)))),
            Location::Unavailable(why) => return failed((*why).to_owned()),
            Location::Local => return None,
        };
        let mut part =
            |block| self.part(now, object, block, &Need::Now(waiter), asked.most_downloads);

        let index = match part(None)? {
            Ok(Part::Index(index)) => index,
            Ok(Part::Block(_)) => return failed("a block has the position of the index".into()),
            Err(why) => return failed(why),
        };
        let Some(number) = index.block_after(from) else {
            return Some(Arrival::Known(Ok(skip(from, object.segment.end))));
        };

        let entry = index.blocks[number];
        match part(Some(entry))? {
            Ok(Part::Block(block)) => {
                let offsets = start_of(object, &index, number)..entry.end;
                let finished = FinishedBlock { id: part_of(object, Some(entry)).0, offsets };
                Some(Arrival::Block { finished, index, block })
            }
            Ok(Part::Index(_)) => failed("a block has the position of the index".into()),
            Err(why) => failed(why),
        }
    }

    /// Orders the downloads of the blocks after a range. One download stays free for consumers that
    /// wait.
    fn read_ahead(&mut self, now: Instant, asked: &RemoteRange) {
        let Location::Remote { object, next } = &asked.location else { return };
        let most = asked.most_downloads - 1;
        let mut wanted = None;

        for object in std::iter::once(object).chain(next) {
            let Some(Ok(Part::Index(index))) = self.part(now, object, None, &Need::Later, most)
            else {
                return;
            };
            let first = index.block_after(asked.range.from).unwrap_or(index.blocks.len());
            let (window, left) = wanted.get_or_insert_with(|| {
                let window = self.ahead.window(now, object.log, start_of(object, &index, first));
                (window, window.0 + 1)
            });

            // Requests have fixed bounds, so that the window moves on by whole ones.
            let size = window.blocks_in_a_request();
            let mut from = first;
            while from < index.blocks.len() {
                let below = (from + 1).next_multiple_of(size).min(index.blocks.len());
                let Some(rest) = left.checked_sub(below - from) else { return };

                self.download_ahead(now, object, &index.blocks[from..below], most);
                *left = rest;
                from = below;
            }
        }
    }

    /// Orders the download of consecutive blocks, unless they are there or there is no room.
    fn download_ahead(
        &mut self,
        now: Instant,
        object: &RemoteObject,
        blocks: &[BlockEntry],
        most_downloads: usize,
    ) {
        let parts: Vec<_> = blocks.iter().map(|block| part_of(object, Some(*block))).collect();

        if let Some(run) = self.blocks.reserve_ahead(now, &parts, most_downloads) {
            self.due.push(Download { object: *object, blocks: blocks[run].to_vec() });
        }
    }

    /// Returns a block, or without one the index. Orders its download if it is not there.
    fn part(
        &mut self,
        now: Instant,
        object: &RemoteObject,
        block: Option<BlockEntry>,
        need: &Need<'_, W>,
        most_downloads: usize,
    ) -> Option<Result<Part, String>> {
        let (id, bytes) = part_of(object, block);

        match self.blocks.look(now, id, bytes, need, most_downloads) {
            Lookup::Found(result) => return Some(result),
            Lookup::Wait => {}
            Lookup::Download => {
                self.due.push(Download { object: *object, blocks: block.into_iter().collect() })
            }
        }
        None
    }
}

impl Download {
    /// Does the work. This blocks.
    pub fn run(self, store: &dyn ObjectStore) -> Downloaded {
        let Download { object, blocks } = self;
        if blocks.is_empty() {
            let index = object.read_index(store).map(Arc::new).map(Part::Index);
            return Downloaded { object, parts: vec![(None, index)] };
        }

        let read = object.read_blocks(store, &blocks).into_iter();
        let parts = read.map(|block| block.map(Arc::new).map(Part::Block));
        Downloaded { object, parts: blocks.into_iter().map(Some).zip(parts).collect() }
    }
}

impl Arrived {
    /// Picks the batches of a range. The block is for [`DownloadCache::finished`].
    pub fn take(self, range: &LogRange) -> (Result<Chunks, ReadError>, Option<FinishedBlock>) {
        match self.0 {
            Arrival::Known(result) => (result, None),
            Arrival::Block { finished, index, block } => {
                let (chunks, is_finished) = block.read(&index, range);
                (Ok(chunks), is_finished.then_some(finished))
            }
        }
    }
}

/// Returns the offset at which the block with this number begins.
fn start_of(object: &RemoteObject, index: &ObjectIndex, number: usize) -> Offset {
    index.blocks[..number].last().map_or(object.segment.id.base, |before| before.end)
}

/// Returns the id and the size of a block, or without one of the index.
fn part_of(object: &RemoteObject, block: Option<BlockEntry>) -> (PartId, usize) {
    let segment = object.segment;
    let position = block.map_or(segment.bytes, |block| block.position);
    let bytes = block.map_or(segment.index_bytes, |block| block.bytes);

    ((object.log, segment.id, position.into()), bytes as usize)
}
