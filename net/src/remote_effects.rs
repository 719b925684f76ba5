//! Carries out the machine's orders and lookups in the remote storage.

use std::sync::Arc;
use std::time::Duration;

use quipu_base::config::remote::RemoteConfig;
use quipu_core::broker::Broker;
use quipu_protocol::ids::{LoadId, LogRange, LookupId};
use quipu_remote::{ends, sweep};
use quipu_replicas::Location;
use quipu_step::ends_order::EndsOrder;
use quipu_step::interface::Input;
use quipu_step::sweep_order::SweepOrder;
use quipu_storage::error::ReadError;
use quipu_storage::ops::Found;
use quipu_storage::remote::orders::RemoteOrder;
use quipu_storage::remote::read::RemoteLookup;
use quipu_storage::remote::store::{RemoteError, RemoteResult};
use quipu_transport::rt::{self, oneshot};

use crate::driver::Driver;
use crate::remote::downloads::{Catalog, NO_STORE};

impl Driver {
    /// Runs an order on a thread of the store. The machine bounds their number.
    pub(crate) fn run_remote(self: &Arc<Driver>, job: LoadId, order: RemoteOrder) {
        let Some(storage) = &self.shell.downloads.storage else {
            let result = Err(RemoteError::Unavailable(NO_STORE.into()));
            return self.drive([Input::RemoteDone { job, result }]);
        };

        let driver = Arc::clone(self);
        let store = Arc::clone(storage);
        storage.spawn(Box::new(move || {
            let result = order.run(&*store, &*driver.shell.reader);
            driver.report(vec![Input::RemoteDone { job, result }]);
        }));
    }

    /// Sweeps the store on one of its threads. The machine orders that only if it has one.
    pub(crate) fn sweep(self: &Arc<Driver>, order: SweepOrder) {
        let Some(storage) = &self.shell.downloads.storage else { return };

        let driver = Arc::clone(self);
        let store = Arc::clone(storage);
        storage.spawn(Box::new(move || {
            driver.report(vec![Input::Swept(sweep::run(&*store, &order).into())]);
        }));
    }

    /// Uploads the ends of deleted logs, in the same way.
    pub(crate) fn save_ends(self: &Arc<Driver>, order: EndsOrder) {
        let Some(storage) = &self.shell.downloads.storage else { return };

        let driver = Arc::clone(self);
        let store = Arc::clone(storage);
        storage.spawn(Box::new(move || {
            let saved = ends::save(&*store, &*driver.shell.reader, &order);
            driver.report(vec![Input::EndsSaved(saved.into())]);
        }));
    }

    /// Searches an object by time, within `remote.list.offsets.request.timeout.ms`.
    pub(crate) fn look_remote(self: &Arc<Driver>, lookup: LookupId, search: RemoteLookup) {
        let driver = Arc::clone(self);

        self.shell.spawner.spawn(async move {
            let limit = Duration::from_millis(driver.read(Broker::remote_config).lookup_timeout_ms);
            let late = || Err(RemoteError::Unavailable("a search by time has timed out".into()));
            let found = rt::timeout(limit, driver.search(search)).await.unwrap_or_else(late);

            let object = Box::new(search.object);
            let position = object.segment.index_range().start;
            let result = found.clone().map(|_| object.segment.index_bytes as usize);
            let downloaded = Input::Downloaded { object, position, result };

            let result = found.map_err(|why| ReadError::Remote(why.to_string()));
            driver.drive([downloaded, Input::Looked { lookup, result }]);
        });
    }

    async fn search(&self, search: RemoteLookup) -> RemoteResult<Option<Found>> {
        let unavailable = |why: &str| RemoteError::Unavailable(why.into());
        let storage = self.shell.downloads.storage.as_ref().ok_or_else(|| unavailable(NO_STORE))?;

        // The permit stays with the thread, which may outlast this task.
        let permit = Arc::clone(&self.remote_lookups).acquire_owned().await;
        let (sender, receiver) = oneshot::channel();
        let store = Arc::clone(storage);
        storage.spawn(Box::new(move || {
            // Nobody waits for a search that has timed out.
            let _ = sender.send(search.run(&*store));
            drop(permit);
        }));

        receiver.await.map_err(|_| unavailable("the broker is stopping"))?
    }
}

impl Catalog for Driver {
    fn locate(&self, ranges: &[LogRange]) -> (Vec<Location>, RemoteConfig) {
        self.read(|broker| {
            let locations = ranges.iter().map(|range| broker.locate(range.log, range.from));
            (locations.collect(), broker.remote_config())
        })
    }

    /// The threads of a store yield to all others, so they must not hold the machine's lock.
    fn report(self: Arc<Self>, inputs: Vec<Input>) {
        self.shell.spawner.clone().spawn(async move { self.drive(inputs) });
    }
}
