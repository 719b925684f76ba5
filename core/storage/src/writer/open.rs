//! Opening a log directory, and splitting it into one store for each lane.
//!
//! Lanes share the caches, the recovery point and `synced-ends`, so the files do not depend on the
//! number of lanes. Each has an append journal of its own, which the next start replays and removes.
//! All other files of the directory have one lane that writes them.

use std::sync::Arc;

use quipu_protocol::ids::{LaneId, LogDirId, LogId};
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::StorageError;
use crate::files::meta_properties::FreshIdentity;
use crate::lanes::LaneLayout;
use crate::locks::{read, write};
use crate::ops::Recovered;
use crate::options::StoreOptions;
use crate::recovery::log_dir;
use crate::writer::append_journal::AppendJournal;
use crate::writer::store::{RunState, Store};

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

    /// Splits the store of a directory that was just opened into one for each of its lanes.
    pub(crate) fn into_lanes(mut self, layout: LaneLayout, dir: LogDirId) -> Vec<Store<D>> {
        let lanes = layout.lanes_per_dir;
        assert_eq!(lanes, self.options.lanes, "the store was opened for other lanes");

        // The lanes share the bounds of the directory.
        self.options.max_open_files = self.options.max_open_files.div_ceil(lanes as usize);
        self.options.journal_bytes /= u64::from(lanes);
        self.id = layout.first_of(dir);
        write(&self.synced_ends).divide(layout, dir);

        let others = layout.of_dir(dir).zip(0..).skip(1);
        let mut stores: Vec<Store<D>> =
            others.map(|(id, number)| self.split_off(layout, id, number)).collect();
        stores.insert(0, self);

        if stores.len() > 1 {
            for store in &stores {
                store.point.add_lane(store.id, store.own_point(RunState::Running));
            }
        }
        stores
    }

    fn split_off(&mut self, layout: LaneLayout, id: LaneId, number: u32) -> Store<D> {
        let is_its = |log: &LogId| layout.of_log(layout.dir_of(id), *log) == id;
        let has_metadata = layout.metadata() == id;
        let mut store = Store {
            id,
            is_first: false,
            point: self.point.clone(),
            logs: self.logs.extract_if(.., |log, _| is_its(log)).collect(),
            full: self.full.extract_if(.., is_its).collect(),
            election: self.election.take_if(|_| has_metadata),
            placements: self.placements.take_if(|_| has_metadata),
            failure: Arc::clone(&self.failure),
            journal: AppendJournal::new(number, self.journal.run),
            synced_ends: Arc::clone(&self.synced_ends),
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

    /// Returns the lane that this store belongs to.
    pub fn lane(&self) -> LaneId {
        self.id
    }
}
