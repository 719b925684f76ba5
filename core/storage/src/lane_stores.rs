//! Splitting a log directory into one store for each lane.
//!
//! Lanes share the caches, the recovery point and `synced-ends`, so the files do not depend on the
//! number of lanes. All other files of the directory have one lane that writes them.

use std::sync::Arc;

use quipu_protocol::ids::LaneId;

use crate::disk::Disk;
use crate::lanes::LaneLayout;
use crate::recover::empty_store;
use crate::shared_state::{read, write};
use crate::store::{Reclaim, Store};

impl<D: Disk> Store<D> {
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
            dead: Arc::clone(&self.dead),
            points: Arc::clone(&self.points),
            synced_ends: Arc::clone(&self.synced_ends),
            last_removal: Arc::clone(&self.last_removal),
            removals: self.removals,
            births: self.births,
            lost_tail: self.lost_tail,
            space: self.space,
            ..empty_store(self.shelf.clone(), self.options.clone())
        };

        for log in store.logs.values() {
            let own = &read(&log.state).dir;
            let is_own =
                |item: &mut Reclaim| matches!(item, Reclaim::Segment { dir, .. } if **dir == **own);

            store.reclaim.extend(self.reclaim.extract_if(.., is_own));
        }
        store
    }

    /// Lets the recovery points that other lanes write describe this lane's logs as they are now.
    /// They must be durable.
    pub(crate) fn share_point(&self) {
        let point = self.own_point(false);

        write(&self.points).insert(self.id, point);
    }

    /// Returns the number of the next removal of a log. The lanes count together.
    pub(crate) fn next_removal(&mut self) -> u64 {
        let mut last = write(&self.last_removal);
        *last = self.removals.max(*last) + 1;

        self.removals = *last;
        self.removals
    }
}
