//! The indexes and blocks of objects that were downloaded for consumers, within a bound on their
//! memory.
//!
//! A block is dropped once a consumer has read to its end. Blocks that nobody has asked for yet take
//! at most half of the memory, so that many consumers share it without evicting each other.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use quipu_protocol::ids::LogId;
use quipu_protocol::time::Instant;
use quipu_storage::remote::object::{Block, ObjectIndex};
use quipu_storage::remote::segment::SegmentId;

/// The least memory that an entry counts. It bounds their number.
const LEAST_BYTES: usize = 16 << 10;
/// How long an entry stays without being used: when a consumer waits for its memory, when a download
/// in advance does, and otherwise.
const KEPT_WHEN_SHORT: Duration = Duration::from_secs(2);
const KEPT_FOR_LATER: Duration = Duration::from_secs(10);
const KEPT: Duration = Duration::from_secs(60);
/// How long a failure is repeated before the download is tried again.
const FAILURE_KEPT: Duration = Duration::from_secs(1);
/// The most consumers that one download wakes. Others look again by themselves.
const MOST_WAITERS: usize = 16;

/// An object, and the position of a block or of the index in it.
pub(super) type PartId = (LogId, SegmentId, u64);

/// A part that was downloaded and checked.
#[derive(Clone)]
pub(super) enum Part {
    Index(Arc<ObjectIndex>),
    Block(Arc<Block>),
}

/// Whether a consumer waits for a part, or may need it later.
pub(super) enum Need<'a, W> {
    Now(&'a W),
    Later,
}

/// The answer of the cache.
pub(super) enum Lookup {
    /// The part, or why its download has failed.
    Found(Result<Part, String>),
    /// It is on its way, or there is no room for it yet.
    Wait,
    /// Room is reserved, and the caller must download it.
    Download,
}

pub(super) struct BlockCache<W> {
    entries: BTreeMap<PartId, Entry<W>>,
    bytes: usize,
    limit_bytes: usize,
    downloads: usize,
}

struct Entry<W> {
    bytes: usize,
    used_at: Instant,
    state: State<W>,
}

enum State<W> {
    Downloading(Vec<W>),
    Done(Result<Part, String>),
}

impl<W: Clone + PartialEq> BlockCache<W> {
    pub(super) fn new(limit_bytes: usize) -> BlockCache<W> {
        BlockCache { entries: BTreeMap::new(), bytes: 0, limit_bytes, downloads: 0 }
    }

    /// Looks for a part of this size. At most `most_downloads` run at once.
    pub(super) fn look(
        &mut self,
        now: Instant,
        id: PartId,
        bytes: usize,
        need: &Need<'_, W>,
        most_downloads: usize,
    ) -> Lookup {
        if self.entries.get(&id).is_some_and(|entry| entry.is_old_failure(now)) {
            self.remove(&id);
        }
        if let Some(entry) = self.entries.get_mut(&id) {
            return entry.look(now, need);
        }

        let bytes = bytes.max(LEAST_BYTES);
        if self.downloads >= most_downloads || !self.make_room(now, bytes, need) {
            return Lookup::Wait;
        }

        self.reserve(now, id, bytes).look(now, need);
        self.downloads += 1;
        Lookup::Download
    }

    /// Reserves room for the first consecutive ones of these parts that are not there, for a single
    /// download in advance. Returns their places in the list, or `None` if nothing is to be done now.
    pub(super) fn reserve_ahead(
        &mut self,
        now: Instant,
        parts: &[(PartId, usize)],
        most_downloads: usize,
    ) -> Option<Range<usize>> {
        let is_absent = |(id, _): &(PartId, usize)| !self.entries.contains_key(id);
        let first = parts.iter().position(is_absent)?;
        let run = first..first + parts[first..].iter().take_while(|part| is_absent(part)).count();

        let bytes = parts[run.clone()].iter().map(|(_, bytes)| *bytes.max(&LEAST_BYTES)).sum();
        if self.downloads >= most_downloads || !self.make_room(now, bytes, &Need::Later) {
            return None;
        }

        for (id, bytes) in &parts[run.clone()] {
            self.reserve(now, *id, *bytes.max(&LEAST_BYTES));
        }
        self.downloads += 1;
        Some(run)
    }

    /// Stores the results of a download, and returns those who wait for them.
    pub(super) fn arrived(
        &mut self,
        now: Instant,
        parts: impl IntoIterator<Item = (PartId, Result<Part, String>)>,
    ) -> Vec<W> {
        let mut all = Vec::new();
        self.downloads -= 1;

        for (id, result) in parts {
            let entry = self.entries.get_mut(&id).expect("an entry stays during its download");
            entry.used_at = now;

            if let State::Downloading(waiters) =
                std::mem::replace(&mut entry.state, State::Done(result))
            {
                all.extend(waiters);
            }
        }
        all
    }

    /// Drops a part that a consumer has finished.
    pub(super) fn remove(&mut self, id: &PartId) {
        if self.entries.get(id).is_some_and(Entry::is_done) {
            self.bytes -= self.entries.remove(id).map_or(0, |entry| entry.bytes);
        }
    }

    /// Drops the parts that nobody has used for a while.
    pub(super) fn drop_unused(&mut self, now: Instant) {
        self.drop_older(now, KEPT);
    }

    fn reserve(&mut self, now: Instant, id: PartId, bytes: usize) -> &mut Entry<W> {
        self.bytes += bytes;

        let entry = Entry { bytes, used_at: now, state: State::Downloading(Vec::new()) };
        self.entries.entry(id).insert_entry(entry).into_mut()
    }

    fn make_room(&mut self, now: Instant, bytes: usize, need: &Need<'_, W>) -> bool {
        if matches!(need, Need::Later) {
            if self.bytes + bytes > self.limit_bytes / 2 {
                self.drop_older(now, KEPT_FOR_LATER);
            }
            return self.bytes + bytes <= self.limit_bytes / 2;
        }
        if self.bytes + bytes > self.limit_bytes {
            self.drop_older(now, KEPT_WHEN_SHORT);
        }

        // Indexes that are in use could otherwise keep out every block, as could a large batch.
        let is_block = |entry: &Entry<W>| !matches!(entry.state, State::Done(Ok(Part::Index(_))));
        self.bytes + bytes <= self.limit_bytes || !self.entries.values().any(is_block)
    }

    fn drop_older(&mut self, now: Instant, age: Duration) {
        self.entries.retain(|_, entry| !entry.is_done() || now.since(entry.used_at) < age);
        self.bytes = self.entries.values().map(|entry| entry.bytes).sum();
    }
}

impl<W: Clone + PartialEq> Entry<W> {
    fn look(&mut self, now: Instant, need: &Need<'_, W>) -> Lookup {
        match (&mut self.state, need) {
            (State::Done(result), _) => {
                self.used_at = if result.is_ok() { now } else { self.used_at };
                Lookup::Found(result.clone())
            }
            (State::Downloading(waiters), Need::Now(waiter)) => {
                if !waiters.contains(waiter) && waiters.len() < MOST_WAITERS {
                    waiters.push((*waiter).clone());
                }
                Lookup::Wait
            }
            (State::Downloading(_), Need::Later) => Lookup::Wait,
        }
    }

    fn is_done(&self) -> bool {
        matches!(self.state, State::Done(_))
    }

    fn is_old_failure(&self, now: Instant) -> bool {
        matches!(self.state, State::Done(Err(_))) && now.since(self.used_at) >= FAILURE_KEPT
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const MIB: usize = 1 << 20;

    fn id(position: u64) -> PartId {
        (LogId::METADATA, SegmentId::default(), position)
    }

    fn block() -> Result<Part, String> {
        Ok(Part::Block(Arc::new(Block { bytes: Bytes::new(), batches: Vec::new() })))
    }

    /// Asks for blocks of 1 MiB from a position on, and returns how many are to be downloaded.
    fn admitted(cache: &mut BlockCache<u8>, now: Instant, from: u64, need: &Need<'_, u8>) -> usize {
        let mut fetch = |at| {
            let is_new = matches!(cache.look(now, id(at), MIB, need, 100), Lookup::Download);
            is_new.then(|| cache.arrived(now, [(id(at), block())]))
        };

        (from..from + 20).filter_map(&mut fetch).count()
    }

    #[test]
    fn read_ahead_takes_half_and_waiting_consumers_the_rest() {
        let mut cache = BlockCache::<u8>::new(8 * MIB);

        assert_eq!(admitted(&mut cache, Instant(0), 0, &Need::Later), 4);
        assert_eq!(admitted(&mut cache, Instant(0), 100, &Need::Now(&1)), 4);
        assert_eq!(admitted(&mut cache, Instant(0).after_ms(2_000), 200, &Need::Now(&1)), 8);
    }

    #[test]
    fn one_download_takes_consecutive_absent_blocks() {
        let mut cache = BlockCache::<u8>::new(100 * MIB);
        let parts: Vec<_> = (0..6).map(|at| (id(at), MIB)).collect();
        cache.look(Instant(0), id(0), MIB, &Need::Later, 9);
        cache.look(Instant(0), id(4), MIB, &Need::Later, 9);

        assert_eq!(cache.reserve_ahead(Instant(0), &parts, 3), Some(1..4));
        assert_eq!(cache.reserve_ahead(Instant(0), &parts, 3), None);
        assert_eq!(cache.reserve_ahead(Instant(0), &parts, 4), Some(5..6));
    }

    #[test]
    fn failure_is_repeated_for_a_second() {
        let mut cache = BlockCache::<u8>::new(MIB);
        cache.look(Instant(0), id(0), 1, &Need::Later, 1);
        cache.arrived(Instant(0), [(id(0), Err("down".into()))]);

        let mut look = |ms| cache.look(Instant(0).after_ms(ms), id(0), 1, &Need::Later, 1);
        assert!(matches!(look(999), Lookup::Found(Err(_))));
        assert!(matches!(look(1_000), Lookup::Download));
    }

    #[test]
    fn downloads_are_bounded_and_not_evicted() {
        let mut cache = BlockCache::<u8>::new(8 * MIB);
        let later = Instant(0).after_ms(100_000);

        assert!(matches!(cache.look(Instant(0), id(0), 1, &Need::Later, 1), Lookup::Download));
        cache.drop_unused(later);
        assert!(matches!(cache.look(later, id(1), 1, &Need::Later, 1), Lookup::Wait));

        cache.arrived(later, [(id(0), block())]);
        assert!(matches!(cache.look(later, id(1), 1, &Need::Later, 1), Lookup::Download));
    }
}
