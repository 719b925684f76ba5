//! The log directory on a real file system: implements `Disk` with `std::fs` and a few system calls
//! that it lacks.

mod parallel;
mod removal;
mod replaced_files;
mod shared_sync;
mod sync;

use std::fs::{self, DirEntry, File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use quipu_protocol::time::Timestamp;
use quipu_storage::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use replaced_files::ReplacedFiles;
use rustix::buffer::spare_capacity;
use rustix::fs::{StatVfs, statvfs};
use rustix::io::{Errno, pread, pwritev};
use shared_sync::SharedSync;
use sync::{SyncPool, Target};

use crate::{descriptors, platform, test_mode};

/// The most parts of one vectored write: the limit of Linux and macOS (`IOV_MAX`).
const PARTS_A_WRITE: usize = 1024;
/// The number of attempts to get a file descriptor for a directory sync, and the pause between
/// them: ten seconds in all.
const DESCRIPTOR_TRIES: usize = 1000;
const DESCRIPTOR_PAUSE: Duration = Duration::from_millis(10);
/// The free bytes and the size of a file system that reports no size, as ramfs and many FUSE
/// drivers do. Only a failed write shows that it is full.
const WITHOUT_SIZE: (u64, u64) = (i64::MAX as u64, 0);

/// A directory of a real file system. Clones share it and its sync threads.
#[derive(Clone)]
pub struct RealDisk {
    root: Arc<PathBuf>,
    pool: Arc<SyncPool>,
    replaced: ReplacedFiles,
    /// The first failed sync. Linux may not report it again to a file that is opened later.
    failed_sync: Arc<OnceLock<DiskError>>,
}

/// An open file, with its path for error messages.
#[derive(Clone)]
pub struct RealFile(Arc<Open>);

struct Open {
    file: File,
    path: PathBuf,
    syncs: SharedSync,
}

impl RealDisk {
    /// Uses an existing directory. Its syncs may open so many files at once.
    pub fn new(root: PathBuf, sync_descriptors: usize) -> RealDisk {
        let pool = Arc::new(SyncPool::new(sync_descriptors));
        let replaced = ReplacedFiles::default();

        RealDisk { root: Arc::new(root), pool, replaced, failed_sync: Arc::default() }
    }

    /// Returns the full path of a file. Paths come from the storage, never directly from a client.
    fn at(&self, path: &str) -> PathBuf {
        let inside = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
        assert!(inside, "the storage asked for {path:?}, which is not inside its directory");
        self.root.join(path)
    }

    fn empty(&self, path: &str) -> DiskResult<()> {
        assert!(!path.is_empty(), "the log directory itself is never emptied");
        let path = self.at(path);
        removal::empty(&path, &self.replaced).map_err(|e| failed("empty", &path, &e))
    }

    fn open_with(&self, path: &str, options: &OpenOptions, doing: &str) -> DiskResult<RealFile> {
        let path = self.at(path);
        match options.open(&path) {
            Ok(file) => Ok(RealFile(Arc::new(Open { file, path, syncs: SharedSync::default() }))),
            Err(e) => Err(failed(doing, &path, &e)),
        }
    }
}

impl RealFile {
    fn failed(&self, doing: &str, e: impl Into<io::Error>) -> DiskError {
        failed(doing, &self.0.path, &e.into())
    }

    /// Makes the contents and the length of the file durable.
    fn sync(&self) -> DiskResult<()> {
        let failed = |e| DiskError { kind: DiskErrorKind::Io, ..self.failed("sync", e) };

        self.0.syncs.run(|| platform::sync_data(&self.0.file).map_err(failed))
    }
}

impl Disk for RealDisk {
    type File = RealFile;

    fn open(&self, path: &str) -> DiskResult<RealFile> {
        self.open_with(path, OpenOptions::new().read(true).write(true), "open")
    }

    fn create(&self, path: &str) -> DiskResult<RealFile> {
        self.open_with(
            path,
            OpenOptions::new().read(true).write(true).create(true).truncate(true),
            "create",
        )
    }

    fn write_at(&self, file: &RealFile, at: u64, parts: &[Bytes]) -> DiskResult<()> {
        write_all(&file.0.file, at, parts)
            .map_err(|e| file.failed(&format!("write at byte {at} of"), e))
    }

    fn read_at(&self, file: &RealFile, at: u64, len: usize) -> DiskResult<Bytes> {
        read_up_to(&file.0.file, at, len)
            .map_err(|e| file.failed(&format!("read {len} bytes at byte {at} of"), e))
    }

    fn set_len(&self, file: &RealFile, len: u64) -> DiskResult<()> {
        file.0.file.set_len(len).map_err(|e| file.failed(&format!("set the length to {len} of"), e))
    }

    fn len(&self, file: &RealFile) -> DiskResult<u64> {
        file.0.file.metadata().map(|m| m.len()).map_err(|e| file.failed("look at", e))
    }

    fn file_identity(&self, path: &str) -> Option<u128> {
        platform::file_identity(&fs::metadata(self.at(path)).ok()?)
    }

    fn written_at(&self, path: &str) -> DiskResult<Timestamp> {
        let path = self.at(path);
        let modified = fs::metadata(&path).and_then(|found| found.modified());
        let modified = modified.map_err(|e| failed("look at", &path, &e))?;
        // A file from before 1970 counts as one from 1970.
        let since = modified.duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX)))
    }

    fn moved_at(&self, path: &str) -> Option<Timestamp> {
        let found = fs::metadata(self.at(path)).ok()?;
        let millis = |seconds: i64, nanos: i64| {
            Timestamp(seconds.saturating_mul(1_000).saturating_add(nanos / 1_000_000))
        };

        // A write sets both times, and any other change only the first.
        let changed = millis(found.ctime(), found.ctime_nsec());
        let written = millis(found.mtime(), found.mtime_nsec());
        (changed != written).then_some(changed)
    }

    fn sync_on_device(&self, files: &[RealFile], dirs: &[&str]) -> DiskResult<()> {
        if test_mode::skips_syncs() {
            return Ok(());
        }

        let files = files.iter().map(|file| Target::File(file.clone()));
        let dirs = dirs.iter().map(|dir| Target::Directory(self.at(dir)));
        // Files first: on ext4, the commit that a file's sync causes also contains the entries of
        // the directories.
        let synced = self.pool.sync_all(files.chain(dirs));

        // The cleaner may find that a lane has just removed the directory of its log.
        if let Some(error) = synced.as_ref().err().filter(|it| it.kind != DiskErrorKind::NotFound) {
            self.failed_sync.get_or_init(|| error.clone());
        }
        self.failed_sync.get().cloned().map_or(synced, Err)
    }

    fn create_dir(&self, path: &str) -> DiskResult<()> {
        let path = self.at(path);
        match fs::create_dir(&path) {
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
            Err(e) => Err(failed("create the directory", &path, &e)),
            Ok(()) => Ok(()),
        }
    }

    fn rename(&self, from: &str, to: &str) -> DiskResult<()> {
        let from = self.at(from);
        let to = self.at(to);
        let renamed = self.replaced.after(&to, || fs::rename(&from, &to));
        renamed.map_err(|e| failed(&format!("rename to {}", to.display()), &from, &e))
    }

    fn remove(&self, path: &str) -> DiskResult<()> {
        let path = self.at(path);
        let removed = self.replaced.after(&path, || fs::remove_file(&path));
        removed.map_err(|e| failed("remove", &path, &e))
    }

    fn remove_dir(&self, path: &str) -> DiskResult<()> {
        assert!(!path.is_empty(), "the log directory itself is never removed");
        let path = self.at(path);
        removal::remove_tree(&path, &self.replaced)
            .map_err(|e| failed("remove the directory", &path, &e))
    }

    fn empty_file(&self, path: &str) -> DiskResult<()> {
        self.empty(path)
    }

    fn empty_dir(&self, path: &str) -> DiskResult<()> {
        self.empty(path)
    }

    fn list(&self, path: &str) -> DiskResult<Vec<(String, Option<u64>)>> {
        let path = self.at(path);
        names(&path).map_err(|e| failed("list", &path, &e))
    }

    fn space(&self) -> DiskResult<(u64, u64)> {
        let (free, size) = space_of(statvfs(&*self.root))
            .map_err(|e| failed("ask for free space at", &self.root, &e.into()))?;

        Ok((if test_mode::is_full() { 0 } else { free }, size))
    }

    fn in_parallel<T: Send, R: Send>(&self, items: Vec<T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
        parallel::map(items, work)
    }
}

/// Returns the free bytes and the size of a file system.
fn space_of(reported: Result<StatVfs, Errno>) -> Result<(u64, u64), Errno> {
    let found = match reported {
        Err(Errno::NOSYS) => return Ok(WITHOUT_SIZE),
        other => other?,
    };

    let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
    match bytes(found.f_blocks) {
        0 => Ok(WITHOUT_SIZE),
        size => Ok((bytes(found.f_bavail), size)),
    }
}

/// Makes the entries of a directory durable. If there is no free file descriptor, waits for one,
/// because a failed sync would stop the log directory for good.
pub fn sync_directory(path: &Path) -> DiskResult<()> {
    if test_mode::skips_syncs() {
        return Ok(());
    }

    for _ in 0..DESCRIPTOR_TRIES {
        match File::open(path) {
            Err(e) if is_too_many_open(&e) => thread::sleep(DESCRIPTOR_PAUSE),
            other => return synced(path, other),
        }
    }
    synced(path, File::open(path))
}

fn synced(path: &Path, directory: io::Result<File>) -> DiskResult<()> {
    directory
        .and_then(|d| platform::sync_all(&d))
        .map_err(|e| failed("sync the directory", path, &e))
}

fn failed(doing: &str, path: &Path, e: &io::Error) -> DiskError {
    let kind = match e.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => DiskErrorKind::Full,
        io::ErrorKind::NotFound => DiskErrorKind::NotFound,
        _ if is_too_many_open(e) => DiskErrorKind::TooManyOpen,
        _ => DiskErrorKind::Io,
    };

    let what_to_do =
        if kind == DiskErrorKind::TooManyOpen { descriptors::hint(e) } else { String::new() };
    DiskError { kind, message: format!("cannot {doing} {}: {e}{what_to_do}", path.display()) }
}

fn is_too_many_open(e: &io::Error) -> bool {
    matches!(Errno::from_io_error(e), Some(Errno::MFILE | Errno::NFILE))
}

fn write_all(file: &File, mut at: u64, parts: &[Bytes]) -> Result<(), Errno> {
    let mut slices: Vec<IoSlice<'_>> =
        parts.iter().filter(|p| !p.is_empty()).map(|p| IoSlice::new(p)).collect();
    let mut rest: &mut [IoSlice<'_>] = &mut slices;

    while !rest.is_empty() {
        match pwritev(file, &rest[..rest.len().min(PARTS_A_WRITE)], at) {
            // If a write of a nonempty buffer writes nothing, this loop would never end.
            Ok(0) => return Err(Errno::IO),
            Ok(written) => {
                at += written as u64;
                IoSlice::advance_slices(&mut rest, written);
            }
            Err(Errno::INTR) => {}
            Err(e) => return Err(e),
        }
    }

    Ok(())
}

/// Reads `len` bytes, or up to the end of the file. The buffer is not zeroed first: that costs half
/// as much as the read.
fn read_up_to(file: &File, at: u64, len: usize) -> Result<Bytes, Errno> {
    let mut buffer = Vec::with_capacity(len);
    while buffer.len() < len {
        let position = at + buffer.len() as u64;
        match pread(file, spare_capacity(&mut buffer), position) {
            Ok(0) => break,
            Ok(_) | Err(Errno::INTR) => {}
            Err(e) => return Err(e),
        }
    }

    buffer.truncate(len);
    Ok(Bytes::from(buffer))
}

/// Lists a directory. Skips names that are not UTF-8, which the storage never creates, files that
/// disappear meanwhile, and links that lead nowhere.
fn names(path: &Path) -> io::Result<Vec<(String, Option<u64>)>> {
    let mut out = Vec::new();
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        match length(&entry) {
            Ok(bytes) => out.push((name, bytes)),
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            Err(e) if leads_nowhere(&e) && entry.file_type()?.is_symlink() => {}
            Err(e) => return Err(e),
        }
    }

    out.sort();
    Ok(out)
}

/// Returns the length of a file, or `None` for a directory. Only a link needs a lookup of the whole
/// path.
fn length(entry: &DirEntry) -> io::Result<Option<u64>> {
    let found = match entry.file_type()? {
        kind if kind.is_dir() => return Ok(None),
        kind if kind.is_symlink() => fs::metadata(entry.path())?,
        _ => entry.metadata()?,
    };

    Ok((!found.is_dir()).then_some(found.len()))
}

/// Returns true if following a link failed because of the link, not because of a disk.
fn leads_nowhere(e: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(e),
        Some(Errno::LOOP | Errno::NOTDIR | Errno::ACCESS | Errno::NAMETOOLONG)
    )
}

#[cfg(test)]
mod storage_tests;
#[cfg(test)]
mod tests;
