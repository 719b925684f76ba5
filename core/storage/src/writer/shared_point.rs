//! The one recovery point of a log directory, to which each lane contributes the entries of its
//! logs.
//!
//! A start ignores the entry of a log whose removal has a greater number than the recovery point.
//! Any lane may write the file at any time, so a removal takes its number, renames the directory
//! and corrects the entry under one lock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, RwLock};

use quipu_protocol::ids::{LaneId, LogId};

use crate::disk::{Disk, DiskResult};
use crate::files::recovery_point::{self, LogPoint, RecoveryPoint};
use crate::locks::{read, write};

/// A lane's handle of the recovery point. Clones share it.
#[derive(Clone)]
pub(crate) struct SharedPoint {
    parts: Arc<RwLock<Parts>>,
    /// The number of the last part that is on disk. It is locked while the file is written.
    saved: Arc<RwLock<u64>>,
}

/// The contents of the next recovery point.
#[derive(Default)]
struct Parts {
    /// The entries of each lane, sorted by log. A single lane keeps none here between writes.
    by_lane: BTreeMap<LaneId, RecoveryPoint>,
    /// The number of parts that lanes have handed in.
    handed_in: u64,
    /// The number of the last removal, by any lane or an earlier run.
    last_removal: u64,
    /// The lanes whose last removals may not be durable.
    renaming: BTreeSet<LaneId>,
}

impl SharedPoint {
    /// Continues after the last removal of an earlier run.
    pub(crate) fn new(last_removal: u64) -> SharedPoint {
        let parts = Parts { last_removal, ..Parts::default() };
        SharedPoint { parts: Arc::new(RwLock::new(parts)), saved: Arc::default() }
    }

    /// Adds one of several lanes, with the durable state of its logs.
    pub(crate) fn add_lane(&self, lane: LaneId, part: RecoveryPoint) {
        write(&self.parts).by_lane.insert(lane, part);
    }

    /// Writes the recovery point with a lane's new part. Lanes that wait for a write under way
    /// share the next one. After an error, no recovery point will have this part.
    pub(crate) fn save<D: Disk>(
        &self,
        disk: &D,
        lane: LaneId,
        part: RecoveryPoint,
    ) -> DiskResult<()> {
        let (number, previous) = write(&self.parts).hand_in(lane, part);

        let mut saved = write(&self.saved);
        let result = if *saved < number { self.write_file(disk, &mut saved) } else { Ok(()) };

        let by_lane = &mut write(&self.parts).by_lane;
        match previous {
            None => drop(by_lane.remove(&lane)),
            Some(previous) if result.is_err() => drop(by_lane.insert(lane, previous)),
            Some(_) => {}
        }
        result
    }

    fn write_file<D: Disk>(&self, disk: &D, saved: &mut u64) -> DiskResult<()> {
        let (file, number, has_renames) = {
            let parts = read(&self.parts);
            let all: Vec<&RecoveryPoint> = parts.by_lane.values().collect();
            let file = recovery_point::encode(&all, parts.last_removal);
            (file, parts.handed_in, !parts.renaming.is_empty())
        };

        // A power loss must not bring back a directory whose entry is gone.
        if has_renames {
            disk.sync(&[], &[""])?;
        }

        recovery_point::save(disk, file)?;
        *saved = number;
        Ok(())
    }

    /// Takes a log's directory out of use. `rename` gets the number of the removal, and returns a
    /// result and the entry that the log has from now on, if any.
    pub(crate) fn remove<T>(
        &self,
        lane: LaneId,
        log: LogId,
        rename: impl FnOnce(u64) -> DiskResult<(T, Option<LogPoint>)>,
    ) -> DiskResult<T> {
        let parts = &mut *write(&self.parts);
        let (result, entry) = rename(parts.last_removal + 1)?;
        parts.last_removal += 1;

        if let Some(part) = parts.by_lane.get_mut(&lane) {
            let from = part.logs.partition_point(|point| point.log < log);
            let to = part.logs.partition_point(|point| point.log <= log);
            part.logs.splice(from..to, entry);
            parts.renaming.insert(lane);
        }
        Ok(result)
    }
}

impl Parts {
    /// Replaces the part of a lane that has synced all its changes. Returns the number of the new
    /// part, and the previous one.
    fn hand_in(&mut self, lane: LaneId, part: RecoveryPoint) -> (u64, Option<RecoveryPoint>) {
        self.handed_in += 1;
        self.renaming.remove(&lane);
        (self.handed_in, self.by_lane.insert(lane, part))
    }
}
