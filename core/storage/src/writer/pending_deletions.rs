//! Files that are no longer needed, but must not be removed yet.
//!
//! A trimmed segment or a removed log is renamed first, emptied once its new name is durable, and
//! removed once a recovery point no longer names it.

use crate::disk::{Disk, DiskResult};
use crate::files::checksummed_file::{remove_dir_if_there, remove_if_there};
use crate::options::StoreOptions;

/// The number of removed files that a round empties at most. Freeing a large file can take the file
/// system many milliseconds.
pub(crate) const EMPTIED_PER_ROUND: usize = 8;

/// The files of one lane that wait for their removal.
#[derive(Default)]
pub(crate) struct PendingDeletions {
    /// Files and directories that were renamed for removal and are not empty yet.
    renamed: Vec<Deleted>,
    /// Files and directories that were renamed and emptied. They stay until a new recovery point no
    /// longer names them.
    emptied: Vec<Deleted>,
    /// Files that are no longer needed once everything written so far is synced.
    superseded: Vec<String>,
}

/// A file or directory that was renamed for removal and still uses disk space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Deleted {
    /// A segment file, and the directory that contains it.
    Segment { path: String, dir: String },
    /// The directory of a removed log.
    Directory(String),
}

impl PendingDeletions {
    /// Adds a file or directory that has been renamed for removal.
    pub(crate) fn push(&mut self, deleted: Deleted) {
        self.renamed.push(deleted);
    }

    /// Returns the number of files and directories that still use disk space.
    pub(crate) fn left_to_empty(&self) -> usize {
        self.renamed.len()
    }

    /// Empties up to `limit` files and directories. Returns whether it has emptied any.
    ///
    /// Their new names must be durable first. If rounds are not synced, they are synced here.
    pub(crate) fn empty_some<D: Disk>(
        &mut self,
        disk: &D,
        options: &StoreOptions,
        limit: usize,
    ) -> DiskResult<bool> {
        let due: Vec<Deleted> = self.renamed.drain(..limit.min(self.renamed.len())).collect();
        let emptied_before = self.emptied.len();

        for deleted in due {
            if !options.synced {
                disk.sync(&[], &[deleted.parent()])?;
            }

            match deleted.empty(disk) {
                Ok(()) => self.emptied.push(deleted),
                Err(e) if e.is_shortage() => self.renamed.push(deleted),
                Err(e) => return Err(e),
            }
        }
        Ok(self.emptied.len() > emptied_before)
    }

    /// Removes the emptied files and directories, after a new recovery point was written.
    pub(crate) fn remove_emptied<D: Disk>(&mut self, disk: &D) -> DiskResult<()> {
        self.emptied.drain(..).try_for_each(|deleted| match deleted {
            Deleted::Segment { path, .. } => remove_if_there(disk, &path),
            Deleted::Directory(path) => remove_dir_if_there(disk, &path),
        })
    }

    /// Takes the trimmed segments in a directory that are still to be emptied or removed.
    pub(crate) fn take_segments(&mut self, dir: &str) -> Vec<Deleted> {
        let is_inside = |deleted: &mut Deleted| deleted.is_segment_in(dir);

        self.renamed
            .extract_if(.., is_inside)
            .chain(self.emptied.extract_if(.., is_inside))
            .collect()
    }

    /// Leaves the segments in a directory that are not empty yet to another lane.
    pub(crate) fn hand_over(&mut self, dir: &str, other: &mut PendingDeletions) {
        other.renamed.extend(self.renamed.extract_if(.., |deleted| deleted.is_segment_in(dir)));
    }

    /// Adds files that newer ones replace, once those are synced.
    pub(crate) fn supersede(&mut self, paths: impl IntoIterator<Item = String>) {
        self.superseded.extend(paths);
    }

    /// Removes the superseded files. Everything written so far must be synced.
    pub(crate) fn remove_superseded<D: Disk>(&mut self, disk: &D) -> DiskResult<()> {
        self.superseded.drain(..).try_for_each(|path| remove_if_there(disk, &path))
    }

    /// Forgets the superseded files in a directory that is about to be renamed.
    pub(crate) fn forget_superseded(&mut self, dir: &str) {
        let inside = format!("{dir}/");
        self.superseded.retain(|path| !path.starts_with(&inside));
    }
}

impl Deleted {
    fn parent(&self) -> &str {
        match self {
            Deleted::Segment { dir, .. } => dir,
            Deleted::Directory(_) => "",
        }
    }

    fn is_segment_in(&self, log_dir: &str) -> bool {
        matches!(self, Deleted::Segment { dir, .. } if dir == log_dir)
    }

    fn empty<D: Disk>(&self, disk: &D) -> DiskResult<()> {
        match self {
            Deleted::Segment { path, .. } => disk.empty_file(path),
            Deleted::Directory(path) => disk.empty_dir(path),
        }
    }
}
