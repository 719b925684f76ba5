//! The losses that a machine may suffer at any moment, and the data that certainly survives them.

use std::ops::Bound;
use std::sync::Arc;

use super::SimDisk;

/// A loss that a machine suffers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// It loses power. Synced data survives.
    Power,
    /// The broker's process ends. Written data survives.
    Process,
}

impl SimDisk {
    /// Returns the worst loss that acknowledged data must survive. If the broker acknowledges
    /// without syncing, that is the end of its process, not a power loss.
    pub fn worst_loss(&self) -> Loss {
        if self.lock().is_unsynced { Loss::Process } else { Loss::Power }
    }

    /// Sets whether the broker acknowledges records only once they are on disk.
    pub fn set_synced(&self, is_synced: bool) {
        self.lock().is_unsynced = !is_synced;
    }

    /// Returns the names in a directory that certainly survive a loss.
    pub fn names_after(&self, loss: Loss, dir: &str) -> Vec<String> {
        let world = self.lock();
        if dir.is_empty() {
            return world
                .shown(|root| root.after(loss))
                .map(|(name, _)| name.to_string())
                .collect();
        }

        let found = world.find_after(loss, dir).and_then(|node| world.dirs.get(&node));
        found.map(|d| d.after(loss).keys().cloned().collect()).unwrap_or_default()
    }

    /// Returns the last name with this ending in a directory that is not greater than `name`, among
    /// those that certainly survive a loss.
    pub fn floor_after(&self, loss: Loss, dir: &str, name: &str, ending: &str) -> Option<String> {
        let world = self.lock();
        let found = world.find_after(loss, dir).and_then(|node| world.dirs.get(&node))?;
        let names = found.after(loss).range::<str, _>((Bound::Unbounded, Bound::Included(name)));
        names.rev().map(|(name, _)| name).find(|name| name.ends_with(ending)).cloned()
    }

    /// Returns bytes of a file that certainly survive a loss, or `None` if there are fewer than
    /// `len`.
    pub fn bytes_after(&self, loss: Loss, path: &str, at: u64, len: usize) -> Option<Vec<u8>> {
        let world = self.lock();
        let file = world.find_after(loss, path).and_then(|node| world.files.get(&node))?;
        file.after(loss).get(at as usize..at as usize + len).map(<[u8]>::to_vec)
    }

    /// Returns the paths of the files in the roots of all volumes whose names begin like this.
    pub fn root_files(&self, beginning: &str) -> Vec<String> {
        let world = self.lock();
        let names = world
            .roots()
            .flat_map(|(volume, root)| root.now.keys().map(move |name| (volume, name)));

        names
            .filter(|(_, name)| name.starts_with(beginning))
            .map(|(volume, name)| format!("@{volume}/{name}"))
            .collect()
    }

    /// Returns whether `find` finds a position in those contents of the files that certainly
    /// survive a loss. The search widens from the previous find, because a step touches neighbours.
    pub(crate) fn search_after(
        &self,
        loss: Loss,
        paths: &[String],
        find: impl Fn(&[u8]) -> Option<usize>,
    ) -> bool {
        let mut world = self.lock();
        let near = world.last_found;

        let search = |path: &str, reach: usize| {
            let contents = world.files.get(&world.find_after(loss, path)?)?.after(loss);
            let from = near.saturating_sub(reach);
            let to = near.saturating_add(reach).min(contents.len());

            Some(from + find(contents.get(from..to)?)?)
        };
        let found = [8 << 10, 128 << 10, usize::MAX]
            .into_iter()
            .find_map(|reach| paths.iter().find_map(|path| search(path, reach)));

        world.last_found = found.unwrap_or(near);
        found.is_some()
    }

    /// Returns those contents of a file that certainly survive a loss.
    pub(crate) fn held_after(&self, loss: Loss, path: &str) -> Option<Arc<Vec<u8>>> {
        let world = self.lock();
        let file = world.files.get(&world.find_after(loss, path)?)?;

        Some(Arc::clone(match loss {
            Loss::Power => &file.durable,
            Loss::Process => &file.now,
        }))
    }
}
