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
//! - **Failed sync** ([`SimDisk::fail_next_sync`]): the sync returns an error. Afterwards the pages
//!   count as clean, though only some sectors and some directories reached the disk. The next sync
//!   succeeds, and a power loss shows what was lost.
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
//! - **Wiped** ([`SimDisk::wipe`]): the machine comes back with an empty disk.
//!
//! Slow and stalled disks are a matter of time, so the world simulates them: `Fault::SlowDisk`,
//! `Fault::Stall`.

mod durable_view;
mod files;
mod power_loss;
mod silent_faults;
mod state;
mod work;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use quipu_core::disk::{Disk, DiskErrorKind, DiskResult};
use quipu_core::time::Timestamp;

use crate::rng::Rng;
pub use durable_view::Loss;
use files::{DirNode, FileNode, NodeId};
pub use silent_faults::SYNCED_ENDS;
pub use state::SilentFault;
use state::{DiskState, ROOT, error};

/// The capacity that an unlimited disk reports, in bytes.
const UNLIMITED: u64 = 1 << 40;

/// A simulated disk. Clones are the same disk.
#[derive(Clone)]
pub struct SimDisk {
    world: Arc<Mutex<DiskState>>,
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
            is_unsynced: false,
            room: None,
            refuses_opens: false,
            betray_at: None,
            betrayed: Vec::new(),
            fail_reads: 0,
            failed_reads: 0,
            image: None,
            open: 0,
            most_open: 0,
        };
        SimDisk { world: Arc::new(Mutex::new(world)) }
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

    /// Limits the total size of all files to this many bytes; `None` removes the limit.
    pub fn set_room(&self, bytes: Option<u64>) {
        self.lock().room = bytes;
    }

    /// Cancels all planned failures and stops of the machine.
    pub fn calm(&self) {
        let mut world = self.lock();
        (world.crash_at, world.syncs_left, world.fail_at, world.fail_sync) =
            (None, None, None, false);
        (world.betray_at, world.fail_reads, world.refuses_opens) = (None, 0, false);
    }

    /// Returns whether hardly any room is left.
    pub fn is_full(&self) -> bool {
        let world = self.lock();
        world.room.is_some_and(|room| world.used() + 8192 > room)
    }

    /// Sets whether opening a file fails, as it does when a process has reached its limit of open
    /// files.
    pub fn refuse_opens(&self, refuse: bool) {
        self.lock().refuses_opens = refuse;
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

    /// Returns the length of every file, by path.
    pub fn paths(&self) -> BTreeMap<String, u64> {
        let world = self.lock();
        let mut out = BTreeMap::new();
        world.collect(ROOT, "", &mut out);
        out
    }

    /// Returns the length of a file in the directory whose name has this ending, if both exist.
    pub fn length_in(&self, dir_ending: &str, name: &str) -> Option<usize> {
        let world = self.lock();
        let (_, dir) = world.dirs[&ROOT].now.iter().find(|(name, _)| name.ends_with(dir_ending))?;
        let file = world.dirs.get(dir)?.now.get(name)?;
        world.files.get(file).map(|file| file.now.len())
    }

    /// Returns another disk with the same contents and the same future random faults.
    pub fn fork(&self) -> SimDisk {
        let world = self.lock();
        let mut copy = DiskState {
            files: world.files.clone(),
            dirs: world.dirs.clone(),
            rng: world.rng.clone(),
            betrayed: Vec::new(),
            image: None,
            open: 0,
            most_open: 0,
            ..*world
        };
        copy.revive();
        SimDisk { world: Arc::new(Mutex::new(copy)) }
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

impl Disk for SimDisk {
    type File = SimFile;

    fn open(&self, path: &str) -> DiskResult<SimFile> {
        let world = self.lock();
        world.up()?;
        world.can_open(path)?;
        let node = world.find(path)?;
        if !world.files.contains_key(&node) {
            return Err(error(DiskErrorKind::Io, &format!("{path} is a directory")));
        }
        Ok(self.handle(world, node))
    }

    fn create(&self, path: &str) -> DiskResult<SimFile> {
        let mut world = self.lock();
        world.change()?;
        world.can_open(path)?;
        if world.room.is_some_and(|room| world.used() >= room) {
            return Err(error(DiskErrorKind::Full, &format!("{path}: no space left on device")));
        }
        let node = match world.find(path) {
            Ok(node) => node,
            Err(_) => {
                let node = world.new_node();
                let (dir, name) = world.parent(path)?;
                dir.link(name, node);
                world.files.insert(node, FileNode::default());
                node
            }
        };
        world
            .files
            .get_mut(&node)
            .ok_or_else(|| error(DiskErrorKind::Io, "a directory"))?
            .set_len(0);
        world.done()?;
        Ok(self.handle(world, node))
    }

    fn write_at(&self, file: &SimFile, at: u64, parts: &[Bytes]) -> DiskResult<()> {
        let mut world = self.lock();
        world.change()?;
        let whole = Bytes::from(parts.concat());
        let (filled, end) = (world.file(file)?.filled, at + whole.len() as u64);
        let growth = world.room_for(filled, end);
        if growth < end.saturating_sub(filled) {
            let most = (filled + growth).saturating_sub(at).min(whole.len() as u64);
            let part = world.rng.below(most + 1) as usize;
            world.file(file)?.write(at, whole.slice(..part));
            return Err(error(DiskErrorKind::Full, "no space left on device"));
        }
        world.work.bytes += whole.len() as u64;
        let now = world.clock;
        world.file(file)?.written_at = now;
        if !world.betray(file.handle.node, at, &whole) {
            world.file(file)?.write(at, whole);
        }
        world.done()
    }

    fn read_at(&self, file: &SimFile, at: u64, len: usize) -> DiskResult<Bytes> {
        let mut world = self.lock();
        world.up()?;
        if world.read_fails() {
            return Err(error(DiskErrorKind::Io, "the read failed"));
        }
        let now = &world.file(file)?.now;
        let from = (at as usize).min(now.len());
        let to = from.saturating_add(len).min(now.len());
        Ok(Bytes::copy_from_slice(&now[from..to]))
    }

    fn set_len(&self, file: &SimFile, len: u64) -> DiskResult<()> {
        let mut world = self.lock();
        world.change()?;
        world.file(file)?.set_len(len);
        world.done()
    }

    fn len(&self, file: &SimFile) -> DiskResult<u64> {
        let mut world = self.lock();
        world.up()?;
        Ok(world.file(file)?.now.len() as u64)
    }

    fn written_at(&self, path: &str) -> DiskResult<Timestamp> {
        let world = self.lock();
        world.up()?;
        let file = world.files.get(&world.find(path)?);
        file.map(|file| file.written_at)
            .ok_or_else(|| error(DiskErrorKind::Io, &format!("{path} is a directory")))
    }

    fn sync(&self, files: &[SimFile], dirs: &[&str]) -> DiskResult<()> {
        if files.is_empty() && dirs.is_empty() {
            return Ok(());
        }
        let mut world = self.lock();
        let stops = world.sync_begins()?;
        let fails = std::mem::take(&mut world.fail_sync);
        for file in files {
            let mut rng = world.fork();
            let node = world.file(file)?;
            if fails {
                node.fail_sync(&mut rng);
            } else if !stops || rng.percent(50) {
                node.sync();
            }
        }
        for path in dirs {
            let some = world.rng.percent(50);
            let dir = world.dir(path)?;
            if !(stops || fails) || some {
                dir.sync();
            }
        }
        if fails { Err(error(DiskErrorKind::Io, "the sync failed")) } else { world.done() }
    }

    fn create_dir(&self, path: &str) -> DiskResult<()> {
        let mut world = self.lock();
        world.change()?;
        if world.find(path).is_ok() {
            return world.done();
        }
        let node = world.new_node();
        let (dir, name) = world.parent(path)?;
        dir.link(name, node);
        world.dirs.insert(node, DirNode::default());
        world.done()
    }

    fn rename(&self, from: &str, to: &str) -> DiskResult<()> {
        let mut world = self.lock();
        world.change()?;
        let node = world.find(from)?;
        let (from_dir, to_dir) =
            (from.rsplit_once('/').map(|s| s.0), to.rsplit_once('/').map(|s| s.0));
        assert_eq!(from_dir, to_dir, "nothing is ever renamed into another directory");
        let name = to.rsplit_once('/').map_or(to, |s| s.1);
        let (dir, old) = world.parent(from)?;
        dir.rename(old, name, node);
        world.done()
    }

    fn remove(&self, path: &str) -> DiskResult<()> {
        let mut world = self.lock();
        world.change()?;
        world.find(path)?;
        let (dir, name) = world.parent(path)?;
        dir.unlink(name);
        world.done()
    }

    fn remove_dir(&self, path: &str) -> DiskResult<()> {
        let mut world = self.lock();
        world.change()?;
        let inside = world.dir(path)?;
        let names: Vec<String> = inside.now.keys().cloned().collect();
        names.iter().for_each(|name| inside.unlink(name));
        let (dir, name) = world.parent(path)?;
        dir.unlink(name);
        world.done()
    }

    fn list(&self, path: &str) -> DiskResult<Vec<(String, Option<u64>)>> {
        let world = self.lock();
        world.up()?;
        let node = world.find(path)?;
        let dir =
            world.dirs.get(&node).ok_or_else(|| error(DiskErrorKind::Io, "not a directory"))?;
        let length = |node| world.files.get(node).map(|f| f.now.len() as u64);
        Ok(dir.now.iter().map(|(name, node)| (name.clone(), length(node))).collect())
    }

    fn space(&self) -> DiskResult<(u64, u64)> {
        let world = self.lock();
        world.up()?;
        // The used space is counted only if there is a limit.
        let free = world.room.map_or(UNLIMITED, |room| room.saturating_sub(world.used()));
        Ok((free, world.room.unwrap_or(UNLIMITED)))
    }
}
