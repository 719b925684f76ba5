//! Reads of records that are only in the remote storage.
//!
//! No caller blocks on the store. It asks for the records, which starts their download, and asks again
//! when it is woken. So a download outlasts a fetch that has stopped waiting, and serves the next one.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::time::Duration;

use quipu_core::broker::Location;
use quipu_core::broker::interface::Input;
use quipu_core::config::remote::RemoteConfig;
use quipu_core::ids::{LogRange, Offset};
use quipu_core::storage::error::ReadError;
use quipu_core::storage::reader::Chunks;
use quipu_core::storage::remote::object::{Block, BlockEntry, ObjectIndex, RemoteObject};
use quipu_core::storage::remote::read::skip;
use quipu_core::storage::remote::store::RemoteResult;

use crate::remote::block_cache::{BlockCache, Lookup, Need, Part, PartId};
use crate::remote::read_ahead::ReadAhead;
use crate::remote::storage::RemoteStorage;
use crate::rt::{self, Clock, Notify};

/// How often a caller asks again without being woken, as when it waits for room.
const ASK_EVERY: Duration = Duration::from_millis(20);

/// The error for remote records on a broker without a store.
pub(crate) const NO_STORE: &str = "this broker has no quipu.remote.storage.url";

/// The machine, as downloads need it.
pub(crate) trait Catalog: Send + Sync {
    /// Returns where the records of each range are, and the configs of the remote storage.
    fn locate(&self, ranges: &[LogRange]) -> (Vec<Location>, RemoteConfig);
    /// Passes the results of a download to the machine.
    fn report(self: Arc<Self>, inputs: Vec<Input>);
}

/// The downloads of one node.
pub(crate) struct Downloads {
    pub(crate) storage: Option<Arc<dyn RemoteStorage>>,
    pub(crate) catalog: OnceLock<Weak<dyn Catalog>>,
    cache: Mutex<BlockCache>,
    ahead: Mutex<ReadAhead>,
    clock: Clock,
}

/// A range that is not in the local log.
pub(crate) struct RemoteRange {
    pub(crate) range: LogRange,
    location: Location,
    most_downloads: usize,
}

/// The result for a range, before its batches are picked.
pub(crate) enum Arrived {
    Block { id: PartId, offsets: Range<Offset>, index: Arc<ObjectIndex>, block: Arc<Block> },
    Known(Result<Chunks, ReadError>),
}

impl Downloads {
    pub(crate) fn new(
        storage: Option<Arc<dyn RemoteStorage>>,
        memory_bytes: usize,
        clock: Clock,
    ) -> Downloads {
        let cache = Mutex::new(BlockCache::new(memory_bytes));
        Downloads { storage, catalog: OnceLock::new(), cache, ahead: Mutex::default(), clock }
    }

    /// Returns those of the ranges that are not in the local log, and how long a fetch may wait for
    /// them.
    pub(crate) fn remote_among(&self, ranges: &[LogRange]) -> (Vec<RemoteRange>, Duration) {
        let Some(catalog) = self.catalog() else { return (Vec::new(), Duration::ZERO) };
        let (locations, config) = catalog.locate(ranges);

        let most_downloads = config.downloads_at_once;
        let all = ranges.iter().copied().zip(locations);
        let remote = all.filter(|(_, location)| *location != Location::Local);
        let remote =
            remote.map(|(range, location)| RemoteRange { range, location, most_downloads });

        (remote.collect(), Duration::from_millis(config.fetch_wait_ms))
    }

    /// Waits until the records of any range have arrived, for `wait` at most. Returns the result for
    /// each range.
    pub(crate) async fn any(
        self: &Arc<Downloads>,
        ranges: &[RemoteRange],
        wait: Duration,
    ) -> Vec<Option<Arrived>> {
        let waiter = Arc::new(Notify::new());
        let deadline = self.clock.mono() + wait;

        loop {
            let all: Vec<_> = ranges.iter().map(|range| self.ask(range, &waiter)).collect();
            ranges.iter().for_each(|range| self.read_ahead(range));

            let left = deadline.since(self.clock.mono());
            if left.is_zero() || all.iter().any(Option::is_some) {
                return all;
            }
            rt::timeout(left.min(ASK_EVERY), waiter.notified()).await;
        }
    }

    /// Returns the records of a range for a share group, or `None` if the local log has them.
    pub(crate) async fn read(
        self: &Arc<Downloads>,
        range: LogRange,
    ) -> Option<Result<Chunks, ReadError>> {
        let (remote, wait) = self.remote_among(&[range]);
        if remote.is_empty() {
            return None;
        }

        let slow = || Err(ReadError::Remote("the download takes longer".into()));
        let arrived = self.any(&remote, wait).await.pop().flatten();
        Some(arrived.map_or_else(slow, |arrived| self.take(arrived, &range)))
    }

    /// Picks the batches of a range.
    pub(crate) fn take(&self, arrived: Arrived, range: &LogRange) -> Result<Chunks, ReadError> {
        match arrived {
            Arrived::Known(result) => result,
            Arrived::Block { id, offsets, index, block } => {
                let (chunks, is_finished) = block.read(&index, range);
                if is_finished {
                    self.cache().remove(&id);
                    self.ahead().finished(self.clock.mono(), range.log, offsets);
                }
                Ok(chunks)
            }
        }
    }

    /// Frees the memory of consumers that have gone.
    pub(crate) fn drop_unused(&self) {
        self.cache().drop_unused(self.clock.mono());
    }

    fn ask(self: &Arc<Downloads>, asked: &RemoteRange, waiter: &Arc<Notify>) -> Option<Arrived> {
        let failed = |why| Some(Arrived::Known(Err(ReadError::Remote(why))));
        let object = match &asked.location {
            Location::Remote { object, .. } => object,
            Location::Unavailable(why) => return failed((*why).to_owned()),
            Location::Local => return None,
        };
        let part = |block| self.part(object, block, Need::Now(waiter), asked.most_downloads);

        let index = match part(None)? {
            Ok(Part::Index(index)) => index,
            Ok(Part::Block(_)) => unreachable!("the index has its own position"),
            Err(why) => return failed(why),
        };
        let Some(number) = index.block_after(asked.range.from) else {
            return Some(Arrived::Known(Ok(skip(asked.range.from, object.segment.end))));
        };

        let entry = index.blocks[number];
        match part(Some(entry))? {
            Ok(Part::Block(block)) => {
                let offsets = start_of(object, &index, number)..entry.end;
                Some(Arrived::Block { id: id_of(object, Some(entry)), offsets, index, block })
            }
            Ok(Part::Index(_)) => unreachable!("a block has its own position"),
            Err(why) => failed(why),
        }
    }

    /// Starts the downloads of the blocks after a range. One download stays free for consumers that
    /// wait.
    fn read_ahead(self: &Arc<Downloads>, asked: &RemoteRange) {
        let Location::Remote { object, next } = &asked.location else { return };
        let most = asked.most_downloads - 1;
        let mut wanted = None;

        for object in std::iter::once(object).chain(next) {
            let Some(Ok(Part::Index(index))) = self.part(object, None, Need::Later, most) else {
                return;
            };
            let first = index.block_after(asked.range.from).unwrap_or(index.blocks.len());
            let (window, left) = wanted.get_or_insert_with(|| {
                let start = start_of(object, &index, first);
                let window = self.ahead().window(self.clock.mono(), object.log, start);
                (window, window.0 + 1)
            });

            // Requests have fixed bounds, so that the window moves on by whole ones.
            let size = window.blocks_in_a_request();
            let mut from = first;
            while from < index.blocks.len() {
                let below = (from + 1).next_multiple_of(size).min(index.blocks.len());
                let Some(rest) = left.checked_sub(below - from) else { return };

                self.download_ahead(object, &index.blocks[from..below], most);
                *left = rest;
                from = below;
            }
        }
    }

    /// Starts the download of consecutive blocks, unless they are there or there is no room.
    fn download_ahead(
        self: &Arc<Downloads>,
        object: &RemoteObject,
        blocks: &[BlockEntry],
        most_downloads: usize,
    ) {
        let sized = |block: &BlockEntry| (id_of(object, Some(*block)), block.bytes as usize);
        let parts: Vec<_> = blocks.iter().map(sized).collect();

        let run = self.cache().reserve_ahead(self.clock.mono(), &parts, most_downloads);
        if let Some(run) = run {
            self.download(*object, blocks[run].to_vec());
        }
    }

    /// Returns a block, or without one the index. Starts its download if it is not there.
    fn part(
        self: &Arc<Downloads>,
        object: &RemoteObject,
        block: Option<BlockEntry>,
        need: Need<'_>,
        most_downloads: usize,
    ) -> Option<Result<Part, String>> {
        if self.storage.is_none() {
            return Some(Err(NO_STORE.into()));
        }
        let bytes = block.map_or(object.segment.index_bytes, |block| block.bytes) as usize;
        let id = id_of(object, block);

        let found = self.cache().look(self.clock.mono(), id, bytes, need, most_downloads);
        match found {
            Lookup::Found(result) => return Some(result),
            Lookup::Wait => {}
            Lookup::Download => self.download(*object, block.into_iter().collect()),
        }
        None
    }

    /// Downloads consecutive blocks, or without any the index. The cache has room for them.
    fn download(self: &Arc<Downloads>, object: RemoteObject, blocks: Vec<BlockEntry>) {
        let Some(storage) = &self.storage else { return };
        let downloads = Arc::clone(self);
        let store = Arc::clone(storage);

        storage.spawn(Box::new(move || {
            let parts = if blocks.is_empty() {
                vec![(None, object.read_index(&*store).map(Arc::new).map(Part::Index))]
            } else {
                let read = object.read_blocks(&*store, &blocks).into_iter();
                let parts = read.map(|block| block.map(Arc::new).map(Part::Block));
                blocks.into_iter().map(Some).zip(parts).collect()
            };

            downloads.arrived(object, parts);
        }));
    }

    fn arrived(&self, object: RemoteObject, parts: Vec<(Option<BlockEntry>, RemoteResult<Part>)>) {
        let mut reports = Vec::new();
        let mut results = Vec::new();

        for (block, part) in parts {
            let id = id_of(&object, block);
            let bytes = block.map_or(object.segment.index_bytes, |block| block.bytes) as usize;
            let result = part.as_ref().map(|_| bytes).map_err(Clone::clone);

            reports.push(Input::Downloaded { object: object.into(), position: id.2, result });
            results.push((id, part.map_err(|why| why.to_string())));
        }

        self.cache().arrived(self.clock.mono(), results);
        if let Some(catalog) = self.catalog() {
            catalog.report(reports);
        }
    }

    fn catalog(&self) -> Option<Arc<dyn Catalog>> {
        self.catalog.get()?.upgrade()
    }

    fn cache(&self) -> MutexGuard<'_, BlockCache> {
        self.cache.lock().expect("no panic under this lock")
    }

    fn ahead(&self) -> MutexGuard<'_, ReadAhead> {
        self.ahead.lock().expect("no panic under this lock")
    }
}

/// Returns the offset at which the block with this number begins.
fn start_of(object: &RemoteObject, index: &ObjectIndex, number: usize) -> Offset {
    index.blocks[..number].last().map_or(object.segment.id.base, |before| before.end)
}

fn id_of(object: &RemoteObject, block: Option<BlockEntry>) -> PartId {
    let position = block.map_or(object.segment.bytes, |block| block.position);
    (object.log, object.segment.id, position.into())
}
