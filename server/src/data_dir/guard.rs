//! Checks regularly that this process still owns a log directory, and stops writing there if it does
//! not.

use std::io::{self, Write};
use std::process;
use std::sync::OnceLock;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use quipu_core::disk::{Disk, DiskResult};
use quipu_core::disk::{DiskError, DiskErrorKind};
use quipu_core::time::Timestamp;

use super::DataDir;
use super::error::DataDirError;

/// The time between two checks.
const PAUSE: Duration = Duration::from_secs(1);
/// How long writing the error message may take. A full pipe at standard error must not keep the
/// process alive.
const LAST_WORDS: Duration = Duration::from_secs(1);

/// Whether this process may still write into its data directory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Guard {
    /// Set once the directory is lost.
    loss: Arc<OnceLock<(OnLoss, String)>>,
}

/// What follows when a directory is taken over, moved or unmounted.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OnLoss {
    /// The process ends: the directory has the metadata.
    EndProcess,
    /// Its writes fail, so that only this directory goes offline.
    FailWrites,
}

impl Guard {
    /// Starts the thread that checks the ownership once a second.
    ///
    /// Since the thread is separate, it also works during recovery and during a clean stop. If a
    /// network file system does not answer, only this thread is blocked.
    pub(crate) fn start(data_dir: &DataDir, on_loss: OnLoss) -> Result<Guard, DataDirError> {
        let failed =
            |cause: io::Error| DataDirError::Watch { path: data_dir.path.to_path_buf(), cause };
        let guard = Guard::default();
        let mut watched = data_dir.try_clone().map_err(failed)?;
        let loss = Arc::clone(&guard.loss);
        let watch = move || {
            loop {
                thread::sleep(PAUSE);
                if let Err(why) = watched.check() {
                    loss.get_or_init(|| (on_loss, why.to_string()));
                    match on_loss {
                        OnLoss::EndProcess => end(&why),
                        OnLoss::FailWrites => return,
                    }
                }
            }
        };

        thread::Builder::new().name("quipu-guard".to_string()).spawn(watch).map_err(failed)?;
        Ok(guard)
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

fn end(why: &DataDirError) -> ! {
    let line =
        format!("error: {why}; this broker stops at once. Let only one broker use the directory\n");
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let _ = io::stderr().write_all(line.as_bytes());
        let _ = sender.send(());
    });
    let _ = receiver.recv_timeout(LAST_WORDS);

    process::exit(1)
}

/// A disk that can be written only while this process owns the directory.
#[derive(Clone)]
pub(crate) struct GuardedDisk<D> {
    disk: D,
    guard: Guard,
}

impl<D: Disk> GuardedDisk<D> {
    pub(crate) fn new(disk: D, guard: Guard) -> GuardedDisk<D> {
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

    fn written_at(&self, path: &str) -> DiskResult<Timestamp> {
        self.disk.written_at(path)
    }

    fn sync(&self, files: &[D::File], dirs: &[&str]) -> DiskResult<()> {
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
