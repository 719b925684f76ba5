//! Opening a log directory, and splitting it into one store for each lane.
//!
//! Lanes share the caches, the recovery point and `synced-ends`, so the files do not depend on the
//! number of lanes. All other files of the directory have one lane that writes them.

use std::sync::Arc;

use quipu_protocol::ids::LaneId;
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::files::meta_properties::FreshIdentity;
use crate::lanes::LaneLayout;
use crate::locks::read;
use crate::ops::Recovered;
use crate::options::StoreOptions;
use crate::recovery::log_dir;
use crate::writer::store::Store;

impl<D: Disk> Store<D> {
    /// Opens the log directory and recovers its logs. A new directory is created.
    ///
    /// After an orderly shutdown, only file lengths are checked. Otherwise each log is read from
    /// its recovery point on and truncated at the first invalid batch. Damage below the recovery
    /// point is reported in [`damage`](crate::ops::RecoveredLog::damage), and the files are left as
    /// they are. The result is durable: a crash during `open` or right after it leads to the same
    /// result.
    ///
    /// With `options.rescan`, a missing or damaged recovery point is ignored. Each log is then read
    /// completely. It is truncated at an invalid batch in its last segment, and taken offline if
    /// there is one in an earlier segment.
    ///
    /// # Errors
    /// The directory belongs to another broker or cluster, has another format, or has no usable
    /// recovery point, or the disk failed.
    pub fn open(
        disk: D,
        options: StoreOptions,
        fresh: &FreshIdentity,
        now: Timestamp,
    ) -> Result<(Store<D>, Recovered), StorageError> {
        log_dir::open(disk, options, fresh, now)
    }

    /// Splits a store that was just opened into one for each lane, in the order of their ids.
    pub fn into_lanes(mut self, layout: LaneLayout) -> Vec<Store<D>> {
        self.layout = layout;
        let others: Vec<Store<D>> = layout.lanes().skip(1).map(|id| self.split_off(id)).collect();
        let stores: Vec<Store<D>> = std::iter::once(self).chain(others).collect();

        if stores.len() > 1 {
            stores.iter().for_each(Store::share_point);
        }
        stores
    }

    fn split_off(&mut self, id: LaneId) -> Store<D> {
        let layout = self.layout;
        let mut store = Store {
            id,
            layout,
            logs: self.logs.extract_if(.., |log, _| layout.of_log(*log) == id).collect(),
            full: self.full.extract_if(.., |log| layout.of_log(*log) == id).collect(),
            election: self.election.take_if(|_| layout.metadata() == id),
            failure: Arc::clone(&self.failure),
            points: Arc::clone(&self.points),
            synced_ends: Arc::clone(&self.synced_ends),
            removals: self.removals.clone(),
            last_generation: self.last_generation,
            lost_tail: self.lost_tail,
            space: self.space,
            ..Store::new(self.shared.clone(), self.options.clone())
        };

        for log in store.logs.values() {
            self.deletions.hand_over(&read(&log.state).dir, &mut store.deletions);
        }
        store
    }
}
