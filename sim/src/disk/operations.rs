//! The operations that a broker calls on a simulated disk.

use bytes::Bytes;
use quipu_protocol::time::Timestamp;
use quipu_storage::disk::{Disk, DiskErrorKind, DiskResult};

use super::files::{DirNode, FileNode};
use super::state::{Trouble, error};
use super::{SimDisk, SimFile};

/// The capacity that an unlimited disk reports, in bytes.
const UNLIMITED: u64 = 1 << 40;

impl Disk for SimDisk {
    type File = SimFile;

    fn open(&self, path: &str) -> DiskResult<SimFile> {
        self.check_volume()?;
        let path = &*self.on_volume(path);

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
        self.check_volume()?;
        let path = &*self.on_volume(path);
        let is_full = self.has_trouble(Trouble::Full);

        let mut world = self.lock();
        world.change()?;
        world.can_open(path)?;
        if is_full || world.room.is_some_and(|room| world.used() >= room) {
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
        self.check_volume()?;
        let is_full = self.has_trouble(Trouble::Full);

        let mut world = self.lock();
        world.change()?;
        let whole = Bytes::from(parts.concat());
        let (filled, end) = (world.file(file)?.filled, at + whole.len() as u64);
        let growth = if is_full { 0 } else { world.room_for(filled, end) };
        if growth < end.saturating_sub(filled) {
            let most = (filled + growth).saturating_sub(at).min(whole.len() as u64);
            let part = world.rng.below(most + 1) as usize;
            world.file(file)?.write(at, whole.slice(..part));
            return Err(error(DiskErrorKind::Full, "no space left on device"));
        }
        world.work.bytes += whole.len() as u64;
        let now = world.clock;
        world.file(file)?.written_at = now;
        world.moved.remove(&file.handle.node);
        if !world.betray(file.handle.node, at, &whole) {
            world.file(file)?.write(at, whole);
        }
        world.done()
    }

    fn read_at(&self, file: &SimFile, at: u64, len: usize) -> DiskResult<Bytes> {
        self.check_volume()?;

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
        self.check_volume()?;

        let mut world = self.lock();
        world.change()?;
        world.file(file)?.set_len(len);
        world.done()
    }

    fn len(&self, file: &SimFile) -> DiskResult<u64> {
        self.check_volume()?;

        let mut world = self.lock();
        world.up()?;
        Ok(world.file(file)?.now.len() as u64)
    }

    fn written_at(&self, path: &str) -> DiskResult<Timestamp> {
        self.check_volume()?;
        let path = &*self.on_volume(path);

        let world = self.lock();
        world.up()?;
        let file = world.files.get(&world.find(path)?);
        file.map(|file| file.written_at)
            .ok_or_else(|| error(DiskErrorKind::Io, &format!("{path} is a directory")))
    }

    fn moved_at(&self, path: &str) -> Option<Timestamp> {
        let world = self.lock();
        let node = world.find(&self.on_volume(path)).ok()?;

        world.moved.get(&node).copied()
    }

    fn file_identity(&self, path: &str) -> Option<u128> {
        let world = self.lock();
        let node = world.find(&self.on_volume(path)).ok()?;

        Some(u128::from(world.copies?) << 64 | u128::from(node))
    }

    fn sync_on_device(&self, files: &[SimFile], dirs: &[&str]) -> DiskResult<()> {
        self.check_volume()?;

        if files.is_empty() && dirs.is_empty() {
            return Ok(());
        }
        if let Some(before_sync) = &self.before_sync {
            before_sync();
        }

        let mut world = self.lock();
        let stops = world.sync_begins()?;
        let fails = std::mem::take(&mut world.fail_sync);
        for file in files {
            let mut rng = world.fork();
            let keeps_power = world.keeps_power;
            let node = world.file(file)?;
            if keeps_power {
                node.unsynced.clear();
            } else if fails {
                node.fail_sync(&mut rng);
            } else if !stops || rng.percent(50) {
                node.sync();
            }
        }
        for path in dirs {
            let some = world.rng.percent(50);
            let dir = world.dir(&self.on_volume(path))?;
            if !(stops || fails) || some {
                dir.sync();
            }
        }
        if !fails {
            return world.done();
        }

        let kind = world.rng.pick(&[DiskErrorKind::Io, DiskErrorKind::Full]);
        Err(error(kind, "the sync failed"))
    }

    fn create_dir(&self, path: &str) -> DiskResult<()> {
        self.check_volume()?;
        let path = &*self.on_volume(path);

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
        self.check_volume()?;
        let from = &*self.on_volume(from);
        let to = &*self.on_volume(to);

        let mut world = self.lock();
        world.change()?;
        let node = world.find(from)?;
        if world.refused_ending.is_some_and(|ending| to.ends_with(ending)) {
            return Err(error(DiskErrorKind::Full, &format!("{to}: no space left on device")));
        }

        let (from_dir, to_dir) =
            (from.rsplit_once('/').map(|s| s.0), to.rsplit_once('/').map(|s| s.0));
        assert_eq!(from_dir, to_dir, "nothing is ever renamed into another directory");
        let name = to.rsplit_once('/').map_or(to, |s| s.1);
        let (dir, old) = world.parent(from)?;
        dir.rename(old, name, node);
        world.done()
    }

    fn remove(&self, path: &str) -> DiskResult<()> {
        self.check_volume()?;
        let path = &*self.on_volume(path);

        let mut world = self.lock();
        world.change()?;
        world.find(path)?;
        let (dir, name) = world.parent(path)?;
        dir.unlink(name);
        world.done()
    }

    fn remove_dir(&self, path: &str) -> DiskResult<()> {
        self.check_volume()?;
        let path = &*self.on_volume(path);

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
        self.check_volume()?;
        let path = &*self.on_volume(path);

        let world = self.lock();
        world.up()?;
        let node = world.find(path)?;
        let dir =
            world.dirs.get(&node).ok_or_else(|| error(DiskErrorKind::Io, "not a directory"))?;
        let length = |node| world.files.get(node).map(|f| f.now.len() as u64);
        Ok(dir.now.iter().map(|(name, node)| (name.clone(), length(node))).collect())
    }

    fn space(&self) -> DiskResult<(u64, u64)> {
        self.check_volume()?;
        let is_full = self.has_trouble(Trouble::Full);

        let world = self.lock();
        world.up()?;
        if let (Some(size), None) = (world.reported_size, world.room) {
            return Ok((size.saturating_sub(world.used()).max(size / 20), size));
        }

        // The used space is counted only if there is a limit.
        let free = world.room.map_or(UNLIMITED, |room| room.saturating_sub(world.used()));
        Ok((if is_full { 0 } else { free }, world.room.unwrap_or(UNLIMITED)))
    }
}
