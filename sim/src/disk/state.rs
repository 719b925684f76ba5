//! The state of a simulated disk: its files, the planned faults, and its random numbers.

use std::collections::BTreeMap;

use quipu_protocol::time::Timestamp;
use quipu_storage::disk::{DiskError, DiskErrorKind, DiskResult};

use super::files::{DirNode, FileNode, NodeId};
use super::work::Work;
use super::{Loss, SimFile};
use crate::rng::Rng;

/// The root directory.
pub(super) const ROOT: NodeId = 0;

/// The contents of a disk, and the faults that are planned for it.
pub(super) struct DiskState {
    pub(super) files: BTreeMap<NodeId, FileNode>,
    pub(super) dirs: BTreeMap<NodeId, DirNode>,
    pub(super) next_node: NodeId,
    /// The time of the machine when it was last set.
    pub(super) clock: Timestamp,
    pub(super) rng: Rng,
    pub(super) life: u64,
    pub(super) down: bool,
    /// The number of changing operations so far.
    pub(super) changes: u64,
    pub(super) work: Work,
    pub(super) crash_at: Option<u64>,
    /// The number of syncs before the one during which the machine stops.
    pub(super) syncs_left: Option<u64>,
    pub(super) fail_at: Option<u64>,
    pub(super) fail_sync: bool,
    pub(super) fail_early_sync: bool,
    pub(super) is_unsynced: bool,
    /// The position at which the last search of a claim has ended.
    pub(super) last_found: usize,
    /// Whether it never loses power, so that files need no durable copy.
    pub(super) keeps_power: bool,
    pub(super) room: Option<u64>,
    /// The size that the disk reports while its room is not limited.
    pub(super) reported_size: Option<u64>,
    pub(super) refuses_opens: bool,
    /// How often a fault has limited its room or its descriptors, or troubled a volume.
    pub(super) shortages: u64,
    /// The ending of the names for which no directory has room.
    pub(super) refused_ending: Option<&'static str>,
    /// When an operator has moved each file or directory that was not written since.
    pub(super) moved: BTreeMap<NodeId, Timestamp>,
    pub(super) betray_at: Option<(u64, SilentFault)>,
    /// The positions at which the durable data differs from the data written.
    pub(super) betrayed: Vec<(NodeId, u64)>,
    pub(super) fail_reads: u64,
    pub(super) failed_reads: u64,
    pub(super) image: Option<Image>,
    /// How often all files were copied, if the file system has stable identities.
    pub(super) copies: Option<u64>,
    pub(super) open: usize,
    pub(super) most_open: usize,
    /// The volume that has trouble.
    pub(super) trouble: Option<(u32, Trouble)>,
    /// The volume of each placed log, by the ending of its directory's name.
    pub(super) homes: BTreeMap<String, u32>,
}

/// What is wrong with one of several volumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// Every operation fails.
    Failed,
    /// It has no room.
    Full,
}

/// Returns the root directory of a volume.
pub(super) fn root_of(volume: u32) -> NodeId {
    ROOT.wrapping_sub(volume.into())
}

/// What really happens to a write that the disk reports as done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SilentFault {
    /// The data is written nowhere.
    Lost,
    /// The data is written over something else.
    Misdirected,
}

/// The durable contents of a disk.
#[derive(Clone, Debug)]
pub(super) struct Image {
    pub(super) files: BTreeMap<NodeId, FileNode>,
    pub(super) dirs: BTreeMap<NodeId, DirNode>,
}

impl Image {
    pub(super) fn empty() -> Image {
        Image { files: BTreeMap::new(), dirs: BTreeMap::from([(ROOT, DirNode::default())]) }
    }
}

pub(super) fn error(kind: DiskErrorKind, what: &str) -> DiskError {
    DiskError { kind, message: what.to_string() }
}

impl DiskState {
    pub(super) fn revive(&mut self) {
        self.life += 1;
        self.syncs_left = None;
        (self.down, self.crash_at, self.fail_at, self.fail_sync) = (false, None, None, false);
        self.fail_early_sync = false;
        self.failed_reads = 0;
    }

    pub(super) fn up(&self) -> DiskResult<()> {
        if self.down { Err(error(DiskErrorKind::Io, "the machine is off")) } else { Ok(()) }
    }

    /// Starts a changing operation. Returns true if the machine stops during it.
    pub(super) fn change(&mut self) -> DiskResult<bool> {
        self.up()?;
        self.changes += 1;
        if self.fail_at == Some(self.changes) {
            return Err(error(DiskErrorKind::Io, "an I/O error"));
        }
        self.down = self.crash_at == Some(self.changes);
        Ok(self.down)
    }

    /// Starts a sync. Returns true if the machine stops during it.
    pub(super) fn sync_begins(&mut self) -> DiskResult<bool> {
        self.change()?;
        self.work.syncs += 1;
        self.down |= self.syncs_left == Some(0);
        self.syncs_left = self.syncs_left.and_then(|left| left.checked_sub(1));
        Ok(self.down)
    }

    pub(super) fn can_open(&self, path: &str) -> DiskResult<()> {
        let refused = || error(DiskErrorKind::TooManyOpen, &format!("{path}: too many open files"));
        if self.refuses_opens { Err(refused()) } else { Ok(()) }
    }

    pub(super) fn done(&self) -> DiskResult<()> {
        self.up()
    }

    /// Returns the root of the volume that a path leads to, and the path within it. Without a prefix
    /// such as `@1/`, that is the volume on which its log is placed.
    fn locate<'p>(&self, path: &'p str) -> (NodeId, &'p str) {
        let (first, rest) = path.split_once('/').unwrap_or((path, ""));

        match first.strip_prefix('@').and_then(|volume| volume.parse().ok()) {
            Some(volume) => (root_of(volume), rest),
            None => (root_of(self.home_of(first)), path),
        }
    }

    fn home_of(&self, name: &str) -> u32 {
        self.homes
            .iter()
            .find(|(ending, _)| name.ends_with(*ending))
            .map_or(0, |(_, volume)| *volume)
    }

    /// Returns the root directory of each volume.
    pub(super) fn roots(&self) -> impl Iterator<Item = (u32, &DirNode)> {
        (0..).map_while(|volume| Some((volume, self.dirs.get(&root_of(volume))?)))
    }

    /// Returns the names in the roots that the machine as a whole shows.
    pub(super) fn shown<'a>(
        &'a self,
        entries: impl Fn(&'a DirNode) -> &'a BTreeMap<String, NodeId>,
    ) -> impl Iterator<Item = (&'a str, NodeId)> {
        self.roots().flat_map(move |(volume, root)| {
            let at_home =
                entries(root).iter().filter(move |(name, _)| self.home_of(name) == volume);
            at_home.map(|(name, node)| (name.as_str(), *node))
        })
    }

    pub(super) fn find(&self, path: &str) -> DiskResult<NodeId> {
        let missing =
            || error(DiskErrorKind::NotFound, &format!("{path}: no such file or directory"));
        let (root, inside) = self.locate(path);
        inside.split('/').filter(|part| !part.is_empty()).try_fold(root, |dir, part| {
            self.dirs.get(&dir).and_then(|d| d.now.get(part)).copied().ok_or_else(missing)
        })
    }

    /// Returns the file or directory that a path certainly leads to after a loss.
    pub(super) fn find_after(&self, loss: Loss, path: &str) -> Option<NodeId> {
        let (root, inside) = self.locate(path);
        inside.split('/').filter(|part| !part.is_empty()).try_fold(root, |dir, part| {
            self.dirs.get(&dir).and_then(|d| d.after(loss).get(part)).copied()
        })
    }

    /// Returns the directory that contains a path, and the name in it.
    pub(super) fn parent<'p>(&mut self, path: &'p str) -> DiskResult<(&mut DirNode, &'p str)> {
        let (dir, name) = path.rsplit_once('/').unwrap_or(("", path));
        Ok((self.dir(dir)?, name))
    }

    pub(super) fn dir(&mut self, path: &str) -> DiskResult<&mut DirNode> {
        let node = self.find(path)?;
        self.dirs.get_mut(&node).ok_or_else(|| error(DiskErrorKind::Io, "not a directory"))
    }

    /// Returns random numbers for one more item. They do not depend on how many the previous item
    /// used.
    pub(super) fn fork(&mut self) -> Rng {
        let rng = self.rng.clone();
        self.rng.bits();
        rng
    }

    pub(super) fn file(&mut self, file: &SimFile) -> DiskResult<&mut FileNode> {
        if file.handle.life != self.life {
            return Err(error(DiskErrorKind::Io, "the file was opened before the machine stopped"));
        }
        Ok(self.files.get_mut(&file.handle.node).expect("files are never forgotten"))
    }

    /// Adds the length of a file, or of all files in a directory.
    pub(super) fn collect(&self, path: &str, node: NodeId, out: &mut BTreeMap<String, u64>) {
        match self.files.get(&node) {
            Some(file) => drop(out.insert(path.to_string(), file.now.len() as u64)),
            None => {
                for (name, inside) in &self.dirs[&node].now {
                    self.collect(&format!("{path}/{name}"), *inside, out);
                }
            }
        }
    }

    pub(super) fn used(&self) -> u64 {
        self.roots().map(|(volume, _)| self.used_in(root_of(volume))).sum()
    }

    fn used_in(&self, dir: NodeId) -> u64 {
        let size = |node: &NodeId| match self.files.get(node) {
            Some(file) => file.filled,
            None => self.used_in(*node),
        };
        self.dirs[&dir].now.values().map(size).sum()
    }

    /// Returns how many of the bytes from `filled` to `end` there is room for.
    pub(super) fn room_for(&self, filled: u64, end: u64) -> u64 {
        let Some(room) = self.room else { return u64::MAX };
        let free = room.saturating_sub(self.used());
        end.saturating_sub(filled).min(free)
    }

    pub(super) fn new_node(&mut self) -> NodeId {
        self.next_node += 1;
        self.next_node
    }
}
