//! A disk in memory that loses, refuses and corrupts data as a real one may.
//!
//! The fault model:
//! - **Power loss** ([`SimDisk::lose_power`]): of the data written to a file since its last sync,
//!   any subset of the 512-byte sectors survives, in whatever order they were written.
//!   Independently of that, the file gets any length that it had since then, filled up with zeros.
//!   Of the entries created, renamed or removed in a directory since its last sync, any subset of
//!   the changes survives.
//! - **Process kill** ([`SimDisk::restart`]): all written data survives, synced or not.
//! - **Crash during an operation** ([`SimDisk::crash_after`]): the n-th operation that changes
//!   something fails, and so do all after it. The n-th may be done in part: a sync of many files
//!   and directories may have synced some of them.
//! - **Failed sync** ([`SimDisk::fail_next_sync`]): the sync returns an I/O error, or says that the
//!   disk is full. Afterwards the pages count as clean, though only some sectors and some
//!   directories reached the disk. The next sync succeeds, and a power loss shows what was lost.
//! - **I/O error** ([`SimDisk::fail_after`]): one operation fails and changes nothing.
//! - **Full disk** ([`SimDisk::set_room`]): a write that exceeds the room fails after any part of
//!   it was written. Room may become available again.
//! - **No descriptors** ([`SimDisk::refuse_opens`]): no file can be opened or created until the
//!   fault ends.
//! - **Bit rot** ([`SimDisk::flip`]): a bit of stored data flips.
//! - **Lost write** ([`SimDisk::betray_after`], [`SilentFault::Lost`]): a write and its sync
//!   succeed, but the data never reaches the disk. The file has the new length, with the previous
//!   data or zeros in it. Until the power is lost, programs read the written data from memory. A
//!   sync that succeeds without effect is this fault for each of its writes.
//! - **Misdirected write** ([`SilentFault::Misdirected`]): a lost write whose bytes overwrite
//!   durable data in another file or place, sector by sector. This, too, shows only after a power
//!   loss.
//! - **Failing reads** ([`SimDisk::fail_reads`]): one in so many reads fails, though the stored
//!   data is intact.
//! - **Older image** ([`SimDisk::roll_back`]): the machine comes back with the data that was
//!   durable at an earlier time.
//! - **Failed or full volume** ([`SimDisk::set_trouble`]): one of several volumes fails every
//!   operation, or has no room.
//! - **Wiped** ([`SimDisk::wipe`]): the machine comes back with an empty disk.
//!
//! Slow and stalled disks are a matter of time, so the world simulates them: `Fault::SlowDisk`,
//! `Fault::Stall`.

mod durable_view;
mod files;
mod operations;
mod power_loss;
mod silent_faults;
mod state;
mod volumes;
mod work;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quipu_protocol::ids::LogId;
use quipu_protocol::time::Timestamp;
use quipu_storage::disk::Disk;

use crate::rng::Rng;
pub use durable_view::Loss;
use files::{DirNode, NodeId};
pub use silent_faults::SYNCED_ENDS;
use state::{DiskState, ROOT};
pub use state::{SilentFault, Trouble};

/// A simulated disk. Clones are the same disk.
#[derive(Clone)]
pub struct SimDisk {
    world: Arc<Mutex<DiskState>>,
    /// The volume that paths lead to. `None` stands for the whole machine.
    volume: Option<u32>,
    /// Called before each sync, without the lock.
    before_sync: Option<Arc<dyn Fn() + Send + Sync>>,
}

/// An open file of a simulated disk.
#[derive(Clone)]
pub struct SimFile {
    handle: Arc<Handle>,
}

struct Handle {
    node: NodeId,
    /// The life of the machine in which the file was opened.
    life: u64,
    world: Arc<Mutex<DiskState>>,
}

impl Drop for Handle {
    fn drop(&mut self) {
        lock(&self.world).open -= 1;
    }
}

impl SimDisk {
    /// Creates an empty disk whose faults are drawn from this seed.
    pub fn new(seed: u64) -> SimDisk {
        let world = DiskState {
            files: BTreeMap::new(),
            dirs: BTreeMap::from([(ROOT, DirNode::default())]),
            next_node: 1,
            clock: Timestamp(0),
            rng: Rng::new(seed),
            life: 0,
            down: false,
            changes: 0,
            work: work::Work::default(),
            crash_at: None,
            syncs_left: None,
            fail_at: None,
            fail_sync: false,
            fail_early_sync: false,
            is_unsynced: false,
            last_found: 0,
            keeps_power: false,
            room: None,
            reported_size: None,
            refuses_opens: false,
            shortages: 0,
            refused_ending: None,
            moved: BTreeMap::new(),
            betray_at: None,
            betrayed: Vec::new(),
            fail_reads: 0,
            failed_reads: 0,
            image: None,
            copies: None,
            open: 0,
            most_open: 0,
            trouble: None,
            homes: BTreeMap::new(),
        };
        SimDisk { world: Arc::new(Mutex::new(world)), volume: None, before_sync: None }
    }

    /// Returns the disk with a function that each sync calls first. A test with threads can delay syncs with it.
    pub fn with_before_sync(self, before_sync: impl Fn() + Send + Sync + 'static) -> SimDisk {
        SimDisk { before_sync: Some(Arc::new(before_sync)), ..self }
    }

    /// Sets the time at which the following writes happen.
    pub fn set_clock(&self, now: Timestamp) {
        self.lock().clock = now;
    }

    /// Simulates a power loss and a restart. Only synced data is certain to survive.
    pub fn lose_power(&self) {
        let mut world = self.lock();
        let DiskState { files, dirs, rng, .. } = &mut *world;
        files.values_mut().for_each(|f| f.lose_power(rng));
        dirs.values_mut().for_each(|d| d.lose_power(rng));
        world.revive();
    }

    /// Simulates a kill of the process and a restart. All written data survives.
    pub fn restart(&self) {
        self.lock().revive();
    }

    /// Stops the machine during the next changing operation after `changes` more.
    pub fn crash_after(&self, changes: u64) {
        let mut world = self.lock();
        world.crash_at = Some(world.changes + changes + 1);
    }

    /// Stops the machine during the next sync after `syncs` more.
    pub fn crash_in_sync(&self, syncs: u64) {
        self.lock().syncs_left = Some(syncs);
    }

    /// Returns whether the machine has stopped.
    pub fn is_down(&self) -> bool {
        self.lock().down
    }

    /// Fails the next changing operation after `changes` more with an I/O error.
    pub fn fail_after(&self, changes: u64) {
        let mut world = self.lock();
        world.fail_at = Some(world.changes + changes + 1);
    }

    /// Fails the next sync.
    pub fn fail_next_sync(&self) {
        self.lock().fail_sync = true;
    }

    /// Fails the next sync in [`SimDisk::run_early_sync`].
    pub(crate) fn fail_next_early_sync(&self) {
        self.lock().fail_early_sync = true;
    }

    /// Runs the syncs that no round waits for.
    pub(crate) fn run_early_sync(&self, run: impl FnOnce()) {
        let mut world = self.lock();
        world.fail_sync |= std::mem::take(&mut world.fail_early_sync);
        drop(world);

        run();
    }

    /// Limits the total size of all files to this many bytes; `None` removes the limit.
    pub fn set_room(&self, bytes: Option<u64>) {
        let mut world = self.lock();
        world.room = bytes;
        world.shortages += u64::from(bytes.is_some());
    }

    /// Returns the limit that [`SimDisk::set_room`] has set.
    pub fn room(&self) -> Option<u64> {
        self.lock().room
    }

    /// Cancels all planned failures and stops of the machine.
    pub fn calm(&self) {
        let mut world = self.lock();
        (world.crash_at, world.syncs_left, world.fail_at, world.fail_sync) =
            (None, None, None, false);
        (world.betray_at, world.fail_reads, world.refuses_opens) = (None, 0, false);
        world.trouble = None;
        world.fail_early_sync = false;
    }

    /// Halves the memory of its files. It must not lose power afterwards.
    pub(crate) fn keep_power(&self) {
        self.lock().keeps_power = true;
    }

    /// Lets the disk report this size. It reports a twentieth as free however much it holds.
    pub fn report_size(&self, bytes: u64) {
        self.lock().reported_size = Some(bytes);
    }

    /// Returns whether hardly any room is left.
    pub fn is_full(&self) -> bool {
        let world = self.lock();
        world.room.is_some_and(|room| world.used() + 8192 > room)
            || matches!(world.trouble, Some((_, Trouble::Full)))
    }

    /// Sets whether opening a file fails, as it does when a process has reached its limit of open
    /// files.
    pub fn refuse_opens(&self, refuse: bool) {
        let mut world = self.lock();
        world.refuses_opens = refuse;
        world.shortages += u64::from(refuse);
    }

    /// Returns how many faults have kept it from creating files, unless one does so now.
    pub(crate) fn past_shortages(&self) -> Option<u64> {
        let world = self.lock();
        let is_short = world.room.is_some() || world.refuses_opens || world.trouble.is_some();

        (!is_short).then_some(world.shortages)
    }

    /// Lets renaming fail if the new name has this ending, as if its directory had no room.
    pub fn refuse_names(&self, ending: &'static str) {
        self.lock().refused_ending = Some(ending);
    }

    /// Lets a file or a directory look as if an operator had moved it here at this time.
    ///
    /// # Panics
    /// If it does not exist.
    pub fn mark_moved(&self, path: &str, at: Timestamp) {
        let mut world = self.lock();
        let node = world.find(path).expect("the file that was moved");
        world.moved.insert(node, at);
    }

    /// Returns whether opening a file fails.
    pub fn refuses_opens(&self) -> bool {
        self.lock().refuses_opens
    }

    /// Returns the total size of all files in bytes.
    pub fn used(&self) -> u64 {
        self.lock().used()
    }

    /// Returns the number of changing operations so far.
    pub fn changes(&self) -> u64 {
        self.lock().changes
    }

    /// Returns the number of open files, now and at the peak.
    pub fn open_files(&self) -> (usize, usize) {
        let world = self.lock();
        (world.open, world.most_open)
    }

    /// Flips a bit of a stored file.
    ///
    /// # Panics
    /// Panics if there is no such file or byte.
    pub fn flip(&self, path: &str, at: u64, bit: u8) {
        let mut world = self.lock();
        let node = world.find(path).expect("the file to damage");
        world.files.get_mut(&node).expect("a file").flip(at, bit);
    }

    /// Writes a file durably, as an operator does while the broker is down.
    pub(crate) fn put(&self, path: &str, bytes: &[u8]) {
        let dir = path.rsplit_once('/').map_or("", |(dir, _)| dir);
        let written = self.create(path).and_then(|file| {
            self.write_at(&file, 0, &[Bytes::copy_from_slice(bytes)])?;
            self.sync(&[file], &[dir])
        });

        written.expect("the disk has no fault");
    }

    /// Returns a copy of a file's contents, if the file exists.
    pub fn contents(&self, path: &str) -> Option<Vec<u8>> {
        let world = self.lock();
        world.find(path).ok().and_then(|node| world.files.get(&node)).map(|f| f.now.to_vec())
    }

    /// Returns a file's current contents without copying them.
    pub fn held(&self, path: &str) -> Option<Arc<Vec<u8>>> {
        let world = self.lock();
        world.find(path).ok().and_then(|node| world.files.get(&node)).map(|f| Arc::clone(&f.now))
    }

    /// Returns the contents of all files, on all volumes.
    pub(crate) fn all_files(&self) -> Vec<(String, Arc<Vec<u8>>)> {
        let world = self.lock();
        let mut paths = BTreeMap::new();

        for (volume, _) in world.roots() {
            world.collect(&format!("@{volume}"), state::root_of(volume), &mut paths);
        }

        drop(world);

        paths.into_keys().filter_map(|path| self.held(&path).map(|bytes| (path, bytes))).collect()
    }

    /// Gives all files new identities, as a copy does. Before the first call they have none.
    pub fn renew_identities(&self) {
        *self.lock().copies.get_or_insert(0) += 1;
    }

    /// Returns the length of every file, by path.
    pub fn paths(&self) -> BTreeMap<String, u64> {
        self.paths_in(|_| true)
    }

    /// Returns the paths and lengths of the files of one log.
    pub(crate) fn paths_of(&self, log: LogId) -> BTreeMap<String, u64> {
        let ending = format!("-{}-{}", log.partition, log.topic);

        self.paths_in(|dir| dir.ends_with(&ending))
    }

    /// Returns the paths and lengths of the files in some of the top directories.
    pub(crate) fn paths_in(&self, is_wanted: impl Fn(&str) -> bool) -> BTreeMap<String, u64> {
        let world = self.lock();
        let mut out = BTreeMap::new();
        for (name, node) in world.shown(|dir| &dir.now).filter(|(name, _)| is_wanted(name)) {
            world.collect(name, node, &mut out);
        }
        out
    }

    /// Returns the length of a file in the directory whose name has this ending, if both exist.
    pub fn length_in(&self, dir_ending: &str, name: &str) -> Option<usize> {
        let world = self.lock();
        let (_, dir) = world.shown(|dir| &dir.now).find(|(name, _)| name.ends_with(dir_ending))?;
        let file = world.dirs.get(&dir)?.now.get(name)?;
        world.files.get(file).map(|file| file.now.len())
    }

    /// Returns another disk with the same contents and the same future random faults.
    pub fn fork(&self) -> SimDisk {
        let world = self.lock();
        let mut copy = DiskState {
            files: world.files.clone(),
            dirs: world.dirs.clone(),
            moved: world.moved.clone(),
            rng: world.rng.clone(),
            homes: world.homes.clone(),
            betrayed: Vec::new(),
            image: None,
            open: 0,
            most_open: 0,
            ..*world
        };
        copy.revive();
        SimDisk { world: Arc::new(Mutex::new(copy)), ..self.clone() }
    }

    fn lock(&self) -> MutexGuard<'_, DiskState> {
        lock(&self.world)
    }

    fn handle(&self, mut world: MutexGuard<'_, DiskState>, node: NodeId) -> SimFile {
        world.open += 1;
        world.most_open = world.most_open.max(world.open);
        let life = world.life;
        SimFile { handle: Arc::new(Handle { node, life, world: Arc::clone(&self.world) }) }
    }
}

fn lock(world: &Mutex<DiskState>) -> MutexGuard<'_, DiskState> {
    world.lock().unwrap_or_else(PoisonError::into_inner)
}
