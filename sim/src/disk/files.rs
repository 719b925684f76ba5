//! The files and directories of a simulated disk: the durable state of each, and all changes since
//! then, in order.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quipu_protocol::time::Timestamp;

use super::Loss;
use crate::rng::Rng;

/// The size of a sector in bytes. A disk writes a sector completely or not at all.
pub(crate) const SECTOR: u64 = 512;

/// Identifies a file or directory for its whole life.
pub(crate) type NodeId = u64;

/// A file. Its current and its durable contents, and copies of the disk, share memory until one of
/// them changes.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileNode {
    /// The contents as programs see them.
    pub(crate) now: Arc<Vec<u8>>,
    /// The end of the part that takes up room. If only the length was extended, the rest is a hole.
    pub(crate) filled: u64,
    /// When it was last written to.
    pub(crate) written_at: Timestamp,
    pub(super) durable: Arc<Vec<u8>>,
    pub(super) unsynced: Vec<Change>,
}

#[derive(Clone, Debug)]
pub(super) enum Change {
    Write(u64, Bytes),
    Length(u64),
}

impl FileNode {
    /// Writes without syncing.
    pub(crate) fn write(&mut self, at: u64, bytes: Bytes) {
        put(Arc::make_mut(&mut self.now), at, &bytes);
        self.filled = self.filled.max(at + bytes.len() as u64);
        self.unsynced.push(Change::Write(at, bytes));
    }

    /// Writes data that no sync will make durable. Only the new length becomes durable.
    pub(crate) fn write_nowhere(&mut self, at: u64, bytes: &Bytes) {
        put(Arc::make_mut(&mut self.now), at, bytes);
        self.unsynced.push(Change::Length(self.now.len() as u64));
    }

    /// Overwrites durable data, as far as there is any, and returns the number of bytes. Programs
    /// see the change only after a power loss.
    pub(crate) fn scribble(&mut self, at: u64, bytes: &Bytes) -> u64 {
        let covers = (self.durable.len() as u64).saturating_sub(at).min(bytes.len() as u64);
        if covers > 0 {
            put(Arc::make_mut(&mut self.durable), at, &bytes[..covers as usize]);
        }
        covers
    }

    /// Returns the file as it certainly is after a power loss.
    pub(crate) fn image(&self) -> FileNode {
        FileNode {
            now: Arc::clone(&self.durable),
            filled: self.durable.len() as u64,
            written_at: self.written_at,
            durable: Arc::clone(&self.durable),
            unsynced: Vec::new(),
        }
    }

    /// Sets the length without syncing.
    pub(crate) fn set_len(&mut self, len: u64) {
        Arc::make_mut(&mut self.now).resize(len as usize, 0);
        self.filled = self.filled.min(len);
        self.unsynced.push(Change::Length(len));
    }

    /// Makes everything written since the last sync durable. Data that a failed sync has dropped
    /// stays lost.
    pub(crate) fn sync(&mut self) {
        if self.unsynced.is_empty() {
            return;
        }
        let durable = Arc::make_mut(&mut self.durable);
        for change in self.unsynced.drain(..) {
            match change {
                Change::Write(at, bytes) => put(durable, at, &bytes),
                Change::Length(len) => durable.resize(len as usize, 0),
            }
        }
    }

    /// Returns the contents that certainly survive a loss.
    pub(crate) fn after(&self, loss: Loss) -> &[u8] {
        match loss {
            Loss::Power => &self.durable,
            Loss::Process => &self.now,
        }
    }

    /// Simulates a failed sync: some of the unsynced data becomes durable, and all of it counts as
    /// synced.
    pub(crate) fn fail_sync(&mut self, rng: &mut Rng) {
        self.durable = Arc::new(self.survivor(rng));
        self.unsynced.clear();
    }

    /// Flips a bit of the stored contents.
    pub(crate) fn flip(&mut self, at: u64, bit: u8) {
        Arc::make_mut(&mut self.now)[at as usize] ^= 1 << bit;
        if let Some(byte) = Arc::make_mut(&mut self.durable).get_mut(at as usize) {
            *byte ^= 1 << bit;
        }
    }
}

pub(super) fn put(image: &mut Vec<u8>, at: u64, bytes: &[u8]) {
    let at = at as usize;
    if image.len() < at {
        image.resize(at, 0);
    }

    // Without optimization, `resize` writes one byte at a time. So it only fills holes.
    let (inside, beyond) = bytes.split_at(bytes.len().min(image.len() - at));
    image[at..at + inside.len()].copy_from_slice(inside);
    image.extend_from_slice(beyond);
}

/// A directory.
#[derive(Clone, Debug, Default)]
pub(crate) struct DirNode {
    /// The entries as programs see them.
    pub(crate) now: BTreeMap<String, NodeId>,
    pub(super) durable: BTreeMap<String, NodeId>,
    pub(super) unsynced: Vec<Entry>,
}

#[derive(Clone, Debug)]
pub(super) enum Entry {
    Link(String, NodeId),
    Unlink(String),
    Rename(String, String, NodeId),
}

impl DirNode {
    /// Adds an entry without syncing.
    pub(crate) fn link(&mut self, name: &str, node: NodeId) {
        self.change(Entry::Link(name.to_string(), node));
    }

    /// Removes an entry without syncing.
    pub(crate) fn unlink(&mut self, name: &str) {
        self.change(Entry::Unlink(name.to_string()));
    }

    /// Renames an entry without syncing. The rename is atomic.
    pub(crate) fn rename(&mut self, from: &str, to: &str, node: NodeId) {
        self.change(Entry::Rename(from.to_string(), to.to_string(), node));
    }

    fn change(&mut self, entry: Entry) {
        apply(&mut self.now, &entry);
        self.unsynced.push(entry);
    }

    /// Makes all changes durable. Only the changes since the last sync are applied again, because a
    /// directory has many entries and few of them are new.
    pub(crate) fn sync(&mut self) {
        self.unsynced.drain(..).for_each(|entry| apply(&mut self.durable, &entry));
    }

    /// Returns the entries that certainly survive a loss.
    pub(crate) fn after(&self, loss: Loss) -> &BTreeMap<String, NodeId> {
        match loss {
            Loss::Power => &self.durable,
            Loss::Process => &self.now,
        }
    }

    /// Returns the directory as it certainly is after a power loss.
    pub(crate) fn image(&self) -> DirNode {
        DirNode { now: self.durable.clone(), durable: self.durable.clone(), unsynced: Vec::new() }
    }

    /// Adds the entries of another directory. They replace entries of the same name.
    pub(crate) fn lay_over(&mut self, other: &DirNode) {
        self.now.extend(other.now.clone());
        self.durable.extend(other.durable.clone());
    }
}

pub(super) fn apply(image: &mut BTreeMap<String, NodeId>, entry: &Entry) {
    match entry {
        Entry::Link(name, node) => drop(image.insert(name.clone(), *node)),
        Entry::Unlink(name) => drop(image.remove(name)),
        Entry::Rename(from, to, node) => {
            if image.get(from) == Some(node) {
                image.remove(from);
            }
            image.insert(to.clone(), *node);
        }
    }
}
