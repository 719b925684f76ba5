//! The file `synced-ends`: up to where each log was synced. A log that a start finds shorter has
//! lost synced records, even if it looks complete or merely torn.
//!
//! An entry is written after the sync of its records and before their acknowledgement. It is not
//! synced itself, so a power loss may leave an older entry, which hides a loss but never invents
//! one. For the same reason, an entry is cleared durably before its log becomes shorter on purpose.
//!
//! Each slot belongs to one lane for a whole run. A lane's writes run later, and never cover a slot
//! of another lane, which may have changed by then.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use quipu_protocol::ids::{LaneId, LogDirId, LogId, Offset};

use crate::disk::{Disk, DiskResult};
use crate::files::checksummed_file::{self, FRAME_BYTES};
use crate::files::names;
use crate::lanes::{FIRST_LANE, LaneLayout};
use crate::ops::{RecoveredLog, SyncedEnd};

/// The version of an entry.
const VERSION: u32 = 1;
/// The size of an entry. It divides a sector, so a power loss tears none.
const SLOT_BYTES: usize = 64;
/// Changed entries that are at most so many slots apart share one write. With several lanes, each
/// takes so many slots at once.
const NEARBY_SLOTS: usize = 64;

/// The file and its contents.
pub(crate) struct SyncedEnds<D: Disk> {
    disk: D,
    /// `None` while there is no such file.
    file: Option<D::File>,
    contents: Vec<u8>,
    /// The slot of each log that has an entry.
    slots: BTreeMap<LogId, usize>,
    /// The lane that each slot belongs to.
    owners: Vec<LaneId>,
    free_slots: BTreeMap<LaneId, Vec<usize>>,
    /// The lanes that have not stopped.
    running: BTreeSet<LaneId>,
    /// The entries that the start has found beyond their logs. They stay until the logs have made
    /// up for the loss.
    lost: BTreeMap<LogId, SyncedEnd>,
}

/// New entries for neighbouring slots.
pub(crate) struct SlotWrite<D: Disk> {
    file: D::File,
    position: u64,
    bytes: Bytes,
}

impl<D: Disk> SlotWrite<D> {
    fn run(self, disk: &D) -> DiskResult<()> {
        disk.write_at(&self.file, self.position, &[self.bytes])
    }
}

/// Writes entries whose records are synced by now. A full disk keeps the older ones.
pub(crate) fn write<D: Disk>(disk: &D, writes: Vec<SlotWrite<D>>) -> DiskResult<()> {
    match writes.into_iter().try_for_each(|write| write.run(disk)) {
        Err(error) if error.is_shortage() => Ok(()),
        written => written,
    }
}

/// Reads up to where a log was synced, if the file says so.
pub(crate) fn stored_end<D: Disk>(disk: &D, log: LogId) -> DiskResult<Option<Offset>> {
    let entries = stored_entries(disk)?.into_iter();

    Ok(entries.filter(|(of, _)| *of == log).map(|(_, synced)| synced.end).max())
}

/// Reads the entries of the file, if there is one.
pub(crate) fn stored_entries<D: Disk>(disk: &D) -> DiskResult<Vec<(LogId, SyncedEnd)>> {
    let stored = checksummed_file::read_whole(disk, names::SYNCED_ENDS)?.unwrap_or_default();

    Ok((0..stored.len() / SLOT_BYTES).filter_map(|slot| decode(&stored, slot)).collect())
}

impl<D: Disk> SyncedEnds<D> {
    pub(crate) fn empty(disk: D) -> SyncedEnds<D> {
        SyncedEnds {
            disk,
            file: None,
            contents: Vec::new(),
            slots: BTreeMap::new(),
            owners: Vec::new(),
            free_slots: BTreeMap::new(),
            running: BTreeSet::new(),
            lost: BTreeMap::new(),
        }
    }

    /// Compares the recovered logs with their entries, and the salvaged ones also with their former
    /// ends. Returns the file, which the caller must sync: the last run may have ended between
    /// clearing an entry and syncing that.
    pub(crate) fn recover(
        &mut self,
        logs: &[RecoveredLog],
        has_crashed: bool,
        salvaged: impl Iterator<Item = (LogId, SyncedEnd)>,
    ) -> DiskResult<Option<D::File>> {
        let mut entries = self.load(has_crashed)?;
        entries.extend(salvaged);

        // Of two entries for one log, the later one counts. Their writes are covered by that of all
        // slots.
        entries.sort_by_key(|(_, synced)| synced.end);
        self.advance(FIRST_LANE, entries.iter().copied())?;
        self.overwrite((0..self.contents.len() / SLOT_BYTES).collect())?;

        let ends: BTreeMap<LogId, Offset> =
            logs.iter().map(|found| (found.log, found.end)).collect();
        entries.retain(|(log, synced)| ends.get(log).copied().unwrap_or_default() < synced.end);
        self.lost.extend(entries);

        Ok(self.file.clone())
    }

    /// Opens the file if there is one, and returns its entries. Each log keeps its slot.
    fn load(&mut self, has_crashed: bool) -> DiskResult<Vec<(LogId, SyncedEnd)>> {
        let mut entries = Vec::new();
        let Some(stored) = checksummed_file::read_whole(&self.disk, names::SYNCED_ENDS)? else {
            return Ok(entries);
        };
        self.file = Some(self.disk.open(names::SYNCED_ENDS)?);
        self.contents = vec![0; stored.len().next_multiple_of(SLOT_BYTES)];
        self.owners = vec![FIRST_LANE; self.contents.len() / SLOT_BYTES];

        for slot in 0..self.contents.len() / SLOT_BYTES {
            // Without a crash, the file belongs to another run than the logs, as after restoring a
            // backup over it.
            match decode(&stored, slot)
                .filter(|(log, _)| has_crashed && !self.slots.contains_key(log))
            {
                Some((log, synced)) => {
                    self.slots.insert(log, slot);
                    entries.push((log, synced));
                }
                None => self.free_slots.entry(FIRST_LANE).or_default().push(slot),
            }
        }

        Ok(entries)
    }

    /// Gives each slot to a lane of the directory: that of its log, or else that of the slot before.
    pub(crate) fn divide(&mut self, layout: LaneLayout, dir: LogDirId) {
        let used: BTreeMap<usize, LaneId> =
            self.slots.iter().map(|(log, slot)| (*slot, layout.of_log(dir, *log))).collect();
        self.running = layout.of_dir(dir).collect();
        self.free_slots.clear();

        let mut lane = layout.first_of(dir);
        for (slot, owner) in self.owners.iter_mut().enumerate() {
            match used.get(&slot) {
                Some(of_log) => lane = *of_log,
                None => self.free_slots.entry(lane).or_default().push(slot),
            }
            *owner = lane;
        }
    }

    /// Returns the logs of a lane that no longer reach their synced ends.
    pub(crate) fn lost_in(&self, lane: LaneId) -> impl Iterator<Item = LogId> {
        let is_its =
            move |log: &LogId| self.slots.get(log).is_none_or(|at| self.owners[*at] == lane);
        self.lost.keys().copied().filter(is_its)
    }

    /// Returns the synced ends that the logs no longer reach.
    pub(crate) fn lost(&self) -> &BTreeMap<LogId, SyncedEnd> {
        &self.lost
    }

    /// Moves the entries of logs to these ends. Returns what to [`write()`] once the logs are
    /// synced, in the order of these calls.
    pub(crate) fn advance(
        &mut self,
        lane: LaneId,
        ends: impl Iterator<Item = (LogId, SyncedEnd)>,
    ) -> DiskResult<Vec<SlotWrite<D>>> {
        let mut changed = Vec::new();

        for (log, synced) in ends {
            if self
                .lost
                .get(&log)
                .is_some_and(|lost| synced.end < lost.end && synced.epoch <= lost.epoch)
            {
                continue;
            }
            self.lost.remove(&log);

            let slot = self.slot_for(lane, log);
            self.contents[bytes_of(slot)].copy_from_slice(&encode(log, synced));
            changed.push(slot);
        }

        if self.file.is_none() && !changed.is_empty() {
            match self.disk.create(names::SYNCED_ENDS) {
                Err(error) if error.is_shortage() => {}
                created => self.file = Some(created?),
            }
        }
        Ok(self.writes(changed))
    }

    /// Removes the entries of these logs. Returns the file if the caller must sync it.
    pub(crate) fn clear(&mut self, logs: &BTreeSet<LogId>) -> DiskResult<Option<D::File>> {
        let cleared: Vec<usize> = logs.iter().filter_map(|log| self.slots.remove(log)).collect();
        for slot in &cleared {
            self.contents[bytes_of(*slot)].fill(0);
            self.free_slots.entry(self.owners[*slot]).or_default().push(*slot);
        }
        self.lost.retain(|log, _| !logs.contains(log));

        if cleared.is_empty() || self.file.is_none() {
            return Ok(None);
        }
        self.overwrite(cleared)?;
        Ok(self.file.clone())
    }

    /// Removes the file when the last lane stops in order, unless it shows a loss: the recovery
    /// point then has all ends. The caller syncs the directory.
    pub(crate) fn lane_stops(&mut self, lane: LaneId) -> DiskResult<()> {
        self.running.remove(&lane);
        if self.running.is_empty() && self.lost.is_empty() { self.remove() } else { Ok(()) }
    }

    fn remove(&mut self) -> DiskResult<()> {
        *self = SyncedEnds {
            lost: std::mem::take(&mut self.lost),
            running: std::mem::take(&mut self.running),
            ..SyncedEnds::empty(self.disk.clone())
        };
        checksummed_file::remove_if_there(&self.disk, names::SYNCED_ENDS)
    }

    fn slot_for(&mut self, lane: LaneId, log: LogId) -> usize {
        *self.slots.entry(log).or_insert_with(|| {
            let free = self.free_slots.entry(lane).or_default();
            if free.is_empty() {
                let is_alone = self.running.len() < 2 || log == LogId::METADATA;
                let first = self.owners.len();
                let end = first + if is_alone { 1 } else { NEARBY_SLOTS };
                self.owners.resize(end, lane);
                self.contents.resize(end * SLOT_BYTES, 0);
                free.extend((first..end).rev());
            }
            free.pop().expect("there is a free slot")
        })
    }

    /// Writes slots whose old contents must not stay. If the disk has no room for that, the file is
    /// removed durably.
    fn overwrite(&mut self, slots: Vec<usize>) -> DiskResult<()> {
        match self.writes(slots).into_iter().try_for_each(|write| write.run(&self.disk)) {
            Err(error) if error.is_shortage() => {
                self.remove()?;
                self.disk.sync(&[], &[""])
            }
            written => written,
        }
    }

    fn writes(&self, mut slots: Vec<usize>) -> Vec<SlotWrite<D>> {
        let Some(file) = &self.file else { return Vec::new() };
        slots.sort_unstable();

        let write = |nearby: &[usize]| {
            let from = bytes_of(nearby[0]).start;
            let to = bytes_of(nearby[nearby.len() - 1]).end;
            let bytes = Bytes::copy_from_slice(&self.contents[from..to]);

            SlotWrite { file: file.clone(), position: from as u64, bytes }
        };

        let share_a_write = |slot: &usize, next: &usize| {
            let is_same_lane = |owner: &LaneId| *owner == self.owners[*slot];
            next - slot <= NEARBY_SLOTS && self.owners[*slot..=*next].iter().all(is_same_lane)
        };

        slots.chunk_by(share_a_write).map(write).collect()
    }
}

fn bytes_of(slot: usize) -> Range<usize> {
    slot * SLOT_BYTES..(slot + 1) * SLOT_BYTES
}

fn encode(log: LogId, synced: SyncedEnd) -> [u8; SLOT_BYTES] {
    let mut frame = [0; SLOT_BYTES];
    postcard::to_slice(&(log, synced), &mut frame[FRAME_BYTES..])
        .expect("an entry fits into its slot");

    checksummed_file::seal_in_place(VERSION, &mut frame);
    frame
}

/// Returns the entry in a slot, unless it is empty or damaged.
fn decode(file: &Bytes, slot: usize) -> Option<(LogId, SyncedEnd)> {
    let frame = file.slice_ref(file.get(bytes_of(slot))?);

    postcard::from_bytes(&checksummed_file::unseal(VERSION, &frame).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{LeaderEpoch, TopicId};

    use super::*;

    #[test]
    fn largest_entry_fits_into_a_slot() {
        let log = LogId { topic: TopicId([255; 16]), partition: i32::MAX };
        let synced = SyncedEnd { epoch: LeaderEpoch(i32::MAX), end: Offset(i64::MAX) };

        assert_eq!(decode(&Bytes::from_owner(encode(log, synced)), 0), Some((log, synced)));
    }

    #[test]
    fn version_1_has_these_bytes() {
        let log = LogId { topic: TopicId([7; 16]), partition: 3 };
        let synced = SyncedEnd { epoch: LeaderEpoch(2), end: Offset(100) };
        let contents = [&[7; 16][..], &[6, 4, 200, 1], &[0; 24]].concat();

        assert_eq!(encode(log, synced)[..], checksummed_file::seal(1, &contents));
    }
}
