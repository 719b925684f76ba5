//! Runs the downloads that the [`DownloadCache`] orders, and wakes those who wait for them.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::time::Duration;

use quipu_base::config::remote::RemoteConfig;
use quipu_core::exchange::downloads::{Arrived, Download, DownloadCache, RemoteRange};
use quipu_protocol::ids::LogRange;
use quipu_replicas::Location;
use quipu_step::interface::Input;
use quipu_storage::error::ReadError;
use quipu_storage::reader::Chunks;
use quipu_transport::rt::{self, Clock, Notify};

use crate::remote::storage::RemoteStorage;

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
    cache: Mutex<DownloadCache<Waiter>>,
    clock: Clock,
}

#[derive(Clone, Default)]
struct Waiter(Arc<Notify>);

impl PartialEq for Waiter {
    fn eq(&self, other: &Waiter) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Downloads {
    pub(crate) fn new(
        storage: Option<Arc<dyn RemoteStorage>>,
        memory_bytes: usize,
        clock: Clock,
    ) -> Downloads {
        let cache = Mutex::new(DownloadCache::new(memory_bytes));
        Downloads { storage, catalog: OnceLock::new(), cache, clock }
    }

    /// Returns those of the ranges that are not in the local log, and how long a fetch may wait for
    /// them.
    pub(crate) fn remote_among(&self, ranges: &[LogRange]) -> (Vec<RemoteRange>, Duration) {
        let Some(catalog) = self.catalog() else { return (Vec::new(), Duration::ZERO) };
        let (locations, config) = catalog.locate(ranges);

        let most_downloads = config.downloads_at_once;
        let all = ranges.iter().copied().zip(locations);
        let remote = all.filter(|(_, location)| *location != Location::Local);
        let remote = remote.map(|(range, location)| {
            let location =
                if self.storage.is_some() { location } else { Location::Unavailable(NO_STORE) };
            RemoteRange { range, location, most_downloads }
        });

        (remote.collect(), Duration::from_millis(config.fetch_wait_ms))
    }

    /// Waits until the records of any range have arrived, for `wait` at most. Returns the result for
    /// each range.
    pub(crate) async fn any(
        self: &Arc<Downloads>,
        ranges: &[RemoteRange],
        wait: Duration,
    ) -> Vec<Option<Arrived>> {
        let waiter = Waiter::default();
        let deadline = self.clock.mono() + wait;

        loop {
            let (all, due) = self.cache().ask(self.clock.mono(), ranges, &waiter);
            due.into_iter().for_each(|download| self.start(download));

            let left = deadline.since(self.clock.mono());
            if left.is_zero() || all.iter().any(Option::is_some) {
                return all;
            }
            rt::timeout(left.min(ASK_EVERY), waiter.0.notified()).await;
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
        let (result, finished) = arrived.take(range);

        if let Some(block) = finished {
            self.cache().finished(self.clock.mono(), block);
        }
        result
    }

    /// Frees the memory of consumers that have gone.
    pub(crate) fn drop_unused(&self) {
        self.cache().drop_unused(self.clock.mono());
    }

    fn start(self: &Arc<Downloads>, download: Download) {
        let Some(storage) = &self.storage else { return };
        let downloads = Arc::clone(self);
        let store = Arc::clone(storage);

        storage.spawn(Box::new(move || {
            let downloaded = download.run(&*store);
            let (waiters, reports) = downloads.cache().arrived(downloads.clock.mono(), downloaded);

            waiters.iter().for_each(|waiter| waiter.0.notify_one());
            if let Some(catalog) = downloads.catalog() {
                catalog.report(reports);
            }
        }));
    }

    fn catalog(&self) -> Option<Arc<dyn Catalog>> {
        self.catalog.get()?.upgrade()
    }

    fn cache(&self) -> MutexGuard<'_, DownloadCache<Waiter>> {
        self.cache.lock().expect("no panic under this lock")
    }
}
