//! A disk that takes no more writes once this process has lost its directory.

use std::sync::{Arc, OnceLock};
use std::thread;

use bytes::Bytes;
use quipu_protocol::time::Timestamp;
use quipu_storage::disk::{Disk, DiskError, DiskErrorKind, DiskResult};

/// Whether this process may still write into its data directory.
#[derive(Clone, Debug, Default)]
pub struct Guard {
    /// Set once the directory is lost.
    loss: Arc<OnceLock<(OnLoss, String)>>,
}

/// What follows when a directory is taken over, moved or unmounted.
#[derive(Clone, Copy, Debug)]
pub enum OnLoss {
    /// The process ends: the directory has the metadata.
    EndProcess,
    /// Its writes fail, so that only this directory goes offline.
    FailWrites,
}

impl Guard {
    /// Stops all writes to the disks that have this guard.
    pub fn lose(&self, on_loss: OnLoss, why: String) {
        self.loss.get_or_init(|| (on_loss, why));
    }

    /// Returns at once while this process owns the directory. If the process is about to end, it never
    /// returns, so that nothing that waits here is written or acknowledged.
    fn pass(&self) -> DiskResult<()> {
        match self.loss.get() {
            None => Ok(()),
            Some((OnLoss::FailWrites, why)) => {
                Err(DiskError { kind: DiskErrorKind::Io, message: why.clone() })
            }
            Some((OnLoss::EndProcess, _)) => loop {
                thread::park();
            },
        }
    }
}

/// A disk that can be written only while this process owns the directory.
#[derive(Clone)]
pub struct GuardedDisk<D> {
    disk: D,
    guard: Guard,
}

impl<D: Disk> GuardedDisk<D> {
    /// Puts a disk under a guard.
    pub fn new(disk: D, guard: Guard) -> GuardedDisk<D> {
        GuardedDisk { disk, guard }
    }

    fn writable(&self) -> DiskResult<&D> {
        self.guard.pass().map(|()| &self.disk)
    }
}

impl<D: Disk> Disk for GuardedDisk<D> {
    type File = D::File;

    fn open(&self, path: &str) -> DiskResult<D::File> {
        self.disk.open(path)
    }

    fn create(&self, path: &str) -> DiskResult<D::File> {
        self.writable()?.create(path)
    }

    fn write_at(&self, file: &D::File, at: u64, parts: &[Bytes]) -> DiskResult<()> {
        self.writable()?.write_at(file, at, parts)?;
        // A write during which the directory was lost must not be acknowledged.
        self.guard.pass()
    }

    fn read_at(&self, file: &D::File, at: u64, len: usize) -> DiskResult<Bytes> {
        self.disk.read_at(file, at, len)
    }

    fn set_len(&self, file: &D::File, len: u64) -> DiskResult<()> {
        self.writable()?.set_len(file, len)
    }

    fn len(&self, file: &D::File) -> DiskResult<u64> {
        self.disk.len(file)
    }

    fn file_identity(&self, path: &str) -> Option<u128> {
        self.disk.file_identity(path)
    }

    fn written_at(&self, path: &str) -> DiskResult<Timestamp> {
        self.disk.written_at(path)
    }

    fn moved_at(&self, path: &str) -> Option<Timestamp> {
        self.disk.moved_at(path)
    }

    fn sync_on_device(&self, files: &[D::File], dirs: &[&str]) -> DiskResult<()> {
        self.writable()?.sync(files, dirs)?;
        // Nor may a sync during which it was lost.
        self.guard.pass()
    }

    fn create_dir(&self, path: &str) -> DiskResult<()> {
        self.writable()?.create_dir(path)
    }

    fn rename(&self, from: &str, to: &str) -> DiskResult<()> {
        self.writable()?.rename(from, to)
    }

    fn remove(&self, path: &str) -> DiskResult<()> {
        self.writable()?.remove(path)
    }

    fn remove_dir(&self, path: &str) -> DiskResult<()> {
        self.writable()?.remove_dir(path)
    }

    fn empty_file(&self, path: &str) -> DiskResult<()> {
        self.writable()?.empty_file(path)
    }

    fn empty_dir(&self, path: &str) -> DiskResult<()> {
        self.writable()?.empty_dir(path)
    }

    fn list(&self, path: &str) -> DiskResult<Vec<(String, Option<u64>)>> {
        self.disk.list(path)
    }

    fn space(&self) -> DiskResult<(u64, u64)> {
        self.disk.space()
    }

    fn in_parallel<T: Send, R: Send>(&self, items: Vec<T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
        self.disk.in_parallel(items, work)
    }
}
