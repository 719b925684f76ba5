//! The disk interface of the storage. The server implements it with real files, the simulator with
//! faulty ones.
//!
//! The contract is what POSIX guarantees after a power loss. Until `sync` has returned `Ok` for a
//! file, any part of what was written to it may be lost. Until it has for a directory, a file that
//! was created, renamed or removed there may or may not appear so. After a failed sync, the state
//! of these files is unknown, and a later `Ok` does not change that.

use bytes::Bytes;
use quipu_protocol::time::Timestamp;

/// The number of bytes that a disk writes whole or not at all.
pub(crate) const SECTOR: u64 = 512;

/// The error of a disk operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct DiskError {
    /// The kind of failure.
    pub kind: DiskErrorKind,
    /// A message for people: the operation, the path, and the error of the operating system.
    pub message: String,
}

/// The kinds of failures that the storage distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskErrorKind {
    /// The disk is full (ENOSPC, EDQUOT). There may be space again later.
    Full,
    /// Too many files are open (EMFILE, ENFILE). Nothing was done, and the operation may succeed
    /// later.
    TooManyOpen,
    /// The file or directory does not exist.
    NotFound,
    /// Any other error, and every failed sync. The disk can no longer be trusted.
    Io,
}

impl DiskError {
    /// Returns true if disk space or file descriptors ran out. Both may become available again, and
    /// the disk is intact.
    pub fn is_shortage(&self) -> bool {
        matches!(self.kind, DiskErrorKind::Full | DiskErrorKind::TooManyOpen)
    }
}

/// The result of a disk operation.
pub type DiskResult<T> = Result<T, DiskError>;

/// A log directory on a disk. Paths are relative to it and use `/` as separator. The empty path is
/// the directory itself.
pub trait Disk: Clone + Send + Sync + 'static {
    /// An open file. Clones share it, and dropping the last one closes it.
    type File: Clone + Send + Sync + 'static;

    /// Opens an existing file for reading and writing.
    fn open(&self, path: &str) -> DiskResult<Self::File>;
    /// Creates a file, or empties an existing one. Its directory entry is durable only after a
    /// `sync` of the directory.
    fn create(&self, path: &str) -> DiskResult<Self::File>;
    /// Writes the parts one after the other, beginning at byte `at`. After an error, any part of
    /// them may have been written.
    fn write_at(&self, file: &Self::File, at: u64, parts: &[Bytes]) -> DiskResult<()>;
    /// Reads up to `len` bytes from byte `at` on. It returns fewer only at the end of the file.
    fn read_at(&self, file: &Self::File, at: u64, len: usize) -> DiskResult<Bytes>;
    /// Sets the length of the file: truncates it, or extends it with zeros.
    fn set_len(&self, file: &Self::File, len: u64) -> DiskResult<()>;
    /// Returns the length of the file in bytes.
    fn len(&self, file: &Self::File) -> DiskResult<u64>;
    /// Returns the time of the last write to the file, according to the operating system.
    fn written_at(&self, path: &str) -> DiskResult<Timestamp>;
    /// Returns when a file or a directory was renamed, moved or given another owner, if that was after
    /// the last write to it. `None` also if the file system does not say.
    fn moved_at(&self, _path: &str) -> Option<Timestamp> {
        None
    }
    /// Returns a number that a file keeps for its life, and that a copy of it does not have. `None` if
    /// the file system has no such number.
    fn file_identity(&self, _path: &str) -> Option<u128> {
        None
    }

    /// Makes the contents and lengths of these files and the entries of these directories durable,
    /// all at once and in any order. Several threads may sync one open file. If one of them fails,
    /// so do all whose writes it may have lost.
    ///
    /// A failure is never a shortage. NFS and thin volumes report a lack of space only here, and
    /// Linux then marks the unwritten pages as clean, so a second sync would succeed without them.
    /// [`DiskErrorKind::NotFound`] says that a directory was gone, and that nothing else has failed.
    fn sync(&self, files: &[Self::File], dirs: &[&str]) -> DiskResult<()> {
        match self.sync_on_device(files, dirs) {
            Err(error) if error.is_shortage() => {
                Err(DiskError { kind: DiskErrorKind::Io, ..error })
            }
            synced => synced,
        }
    }
    /// Implements [`Disk::sync`], with the error as the device reports it.
    fn sync_on_device(&self, files: &[Self::File], dirs: &[&str]) -> DiskResult<()>;
    /// Creates a directory. An existing directory is not an error.
    fn create_dir(&self, path: &str) -> DiskResult<()>;
    /// Renames a file or a directory, replacing a file that has the new name.
    fn rename(&self, from: &str, to: &str) -> DiskResult<()>;
    /// Removes a file.
    fn remove(&self, path: &str) -> DiskResult<()>;
    /// Removes a directory and everything in it.
    fn remove_dir(&self, path: &str) -> DiskResult<()>;
    /// Frees the space of a file that is no longer needed, and keeps its name. A disk with links
    /// leaves the contents that another name leads to.
    fn empty_file(&self, path: &str) -> DiskResult<()> {
        self.set_len(&self.open(path)?, 0)
    }
    /// Removes everything in a directory that is no longer needed, and keeps its name. A disk with
    /// links follows none.
    fn empty_dir(&self, path: &str) -> DiskResult<()> {
        self.list(path)?.iter().try_for_each(|(name, bytes)| match bytes {
            Some(_) => self.remove(&format!("{path}/{name}")),
            None => self.remove_dir(&format!("{path}/{name}")),
        })
    }
    /// Lists the names in a directory, sorted, with the length of each file; `None` for a
    /// directory.
    fn list(&self, path: &str) -> DiskResult<Vec<(String, Option<u64>)>>;
    /// Returns the free and the total bytes of the volume, as `statvfs` reports them to an
    /// unprivileged user.
    fn space(&self) -> DiskResult<(u64, u64)>;
    /// Calls `work` with each item, all at the same time if the disk has threads. Returns the
    /// results in the order of the items.
    fn in_parallel<T: Send, R: Send>(&self, items: Vec<T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
        items.into_iter().map(work).collect()
    }
}
