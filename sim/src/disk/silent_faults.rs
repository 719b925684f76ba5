//! Faults that a disk does not report: lost and misdirected writes, an older image, an empty disk.
//! Also reads that fail now and then.

use super::files::NodeId;
use super::state::{DiskState, Image, ROOT, SilentFault, root_of};
use super::{Loss, SimDisk};

/// The file in which a broker notes how far its logs are synced.
pub const SYNCED_ENDS: &str = "synced-ends";

impl SimDisk {
    /// Loses or misdirects the next write after `changes` more changing operations. The write
    /// reports success.
    pub fn betray_after(&self, changes: u64, how: SilentFault) {
        let mut world = self.lock();
        world.betray_at = Some((world.changes + changes + 1, how));
    }

    /// Returns whether that has happened since the last call of [`SimDisk::betrayed`].
    pub fn has_betrayed(&self) -> bool {
        !self.lock().betrayed.is_empty()
    }

    /// Returns and clears the effects of such writes: the files and positions at which the contents
    /// are wrong.
    pub fn betrayed(&self) -> Vec<(String, u64)> {
        self.betrayed_on_volumes().into_iter().map(|(_, path, at)| (path, at)).collect()
    }

    /// Does the same, and puts the volume of each file first.
    pub fn betrayed_on_volumes(&self) -> Vec<(u32, String, u64)> {
        let mut world = self.lock();
        let hit = std::mem::take(&mut world.betrayed);
        hit.into_iter()
            .filter_map(|(node, at)| {
                let on = |volume| Some((volume, world.path_of(root_of(volume), "", node)?, at));
                world.roots().find_map(|(volume, _)| on(volume))
            })
            .collect()
    }

    /// Loses the end of a file durably, from a byte on. The file becomes shorter, or has zeros
    /// there.
    ///
    /// # Panics
    /// Panics if there is no such file.
    pub fn lose_from(&self, path: &str, from: u64, is_zeroed: bool) {
        let mut world = self.lock();
        let node = world.find(path).expect("the file to damage");
        let file = world.files.get_mut(&node).expect("a file");
        let length = file.now.len() as u64;

        file.set_len(from);
        if is_zeroed {
            file.set_len(length);
        }
        file.sync();
    }

    /// Makes the files with this name in all roots durable, as the operating system does by itself after
    /// a while.
    pub fn write_back(&self, name: &str) {
        for volume in 0..self.volumes() {
            let mut world = self.lock();
            let Ok(node) = world.find(&format!("@{volume}/{name}")) else { continue };

            world.files.get_mut(&node).expect("a file").sync();
            world.dirs.get_mut(&root_of(volume)).expect("a root").sync();
        }
    }

    /// Makes one in so many reads fail; 0 ends that.
    pub fn fail_reads(&self, one_in: u64) {
        self.lock().fail_reads = one_in;
    }

    /// Returns whether a read has failed since the machine started.
    pub fn has_failed_reads(&self) -> bool {
        self.lock().failed_reads > 0
    }

    /// Saves the data that would survive a power loss now, for [`SimDisk::roll_back`].
    pub fn keep_image(&self) {
        let mut world = self.lock();
        let DiskState { files, dirs, .. } = &*world;
        let files = files.iter().map(|(id, file)| (*id, file.image())).collect();
        let dirs = dirs.iter().map(|(id, dir)| (*id, dir.image())).collect();
        world.image = Some(Image { files, dirs });
    }

    /// Stops the machine and restores the saved image.
    pub fn roll_back(&self) {
        let mut world = self.lock();
        let Image { files, dirs } = world.image.take().unwrap_or_else(Image::empty);
        (world.files, world.dirs) = (files, dirs);
        world.revive();
    }

    /// Restores the directory of one log from the saved image, and removes the files that would give
    /// that away: the recovery point and the journal.
    pub fn roll_back_log(&self, topic: &str) {
        let mut world = self.lock();
        let Some(image) = world.image.take() else { return };

        // Without the journal, a power loss would take records from the other logs.
        world.files.values_mut().for_each(|file| file.sync());
        world.dirs.values_mut().for_each(|dir| dir.sync());

        let root = world.dirs.get_mut(&ROOT).expect("a root");
        let is_witness = |name: &&String| {
            ["recovery-point", "append-journal", SYNCED_ENDS].iter().any(|it| name.starts_with(it))
        };
        let witnesses: Vec<String> = root.now.keys().filter(is_witness).cloned().collect();
        witnesses.iter().for_each(|name| root.unlink(name));
        root.sync();

        let node = root.now.iter().find(|(name, _)| name.starts_with(topic)).map(|(_, node)| node);
        if let Some((node, dir)) = node.and_then(|node| image.dirs.get_key_value(node)) {
            let files = dir.now.values().filter_map(|file| image.files.get_key_value(file));

            world.files.extend(files.map(|(node, file)| (*node, file.clone())));
            world.dirs.insert(*node, dir.clone());
        }
        world.revive();
    }

    /// Stops the machine and copies the saved image over the disk. Files with other names stay.
    pub fn copy_back(&self) {
        let mut world = self.lock();
        let Image { files, dirs } = world.image.take().unwrap_or_else(Image::empty);
        dirs.into_iter().for_each(|(id, dir)| world.dirs.entry(id).or_default().lay_over(&dir));
        world.files.extend(files);
        world.revive();
    }

    /// Stops the machine and replaces its disk with an empty one. [`SimDisk::roll_back`] puts the
    /// old disk back.
    pub fn unmount(&self) {
        self.keep_image();
        let image = self.lock().image.take();
        self.roll_back();
        self.lock().image = image;
    }

    /// Stops the machine and empties its disk.
    pub fn wipe(&self) {
        self.lock().image = None;
        self.roll_back();
    }
}

impl DiskState {
    /// Loses or misdirects this write if that is due, and returns whether it did.
    pub(super) fn betray(&mut self, node: NodeId, at: u64, bytes: &bytes::Bytes) -> bool {
        // Every other write goes to this file, and any power loss may lose it. The fault would be
        // wasted there.
        if self.betray_at.is_some() && self.find(SYNCED_ENDS).is_ok_and(|found| found == node) {
            return false;
        }

        let Some((_, how)) = self.betray_at.take_if(|(when, _)| *when <= self.changes) else {
            return false;
        };
        self.files.get_mut(&node).expect("the file that is written to").write_nowhere(at, bytes);
        self.betrayed.push((node, at));
        if how == SilentFault::Misdirected {
            let others: Vec<NodeId> = self.files.keys().copied().collect();
            let victim = others[self.rng.below(others.len() as u64) as usize];
            let file = self.files.get_mut(&victim).expect("it is among them");
            let sectors = (file.after(Loss::Power).len() as u64 / super::files::SECTOR).max(1);
            let to = self.rng.below(sectors) * super::files::SECTOR;
            let covered = file.scribble(to, bytes);
            if covered > 0 {
                self.betrayed.extend([(victim, to), (victim, to + covered - 1)]);
            }
        }
        true
    }

    /// Draws whether a read fails.
    pub(super) fn read_fails(&mut self) -> bool {
        let fails = self.fail_reads > 0 && self.rng.below(self.fail_reads) == 0;
        self.failed_reads += u64::from(fails);
        fails
    }

    fn path_of(&self, dir: NodeId, prefix: &str, wanted: NodeId) -> Option<String> {
        self.dirs.get(&dir)?.now.iter().find_map(|(name, node)| match *node == wanted {
            true => Some(format!("{prefix}{name}")),
            false => self.path_of(*node, &format!("{prefix}{name}/"), wanted),
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use quipu_storage::disk::Disk;

    use super::*;

    /// Returns a disk with a synced file of 2000 bytes, all `a`.
    fn disk() -> (SimDisk, super::super::SimFile) {
        let disk = SimDisk::new(1);
        let file = disk.create("f").unwrap();
        disk.write_at(&file, 0, &[Bytes::from(vec![b'a'; 2000])]).unwrap();
        disk.sync(std::slice::from_ref(&file), &[""]).unwrap();
        (disk, file)
    }

    fn write_betrayed(how: SilentFault) -> (SimDisk, Vec<(u32, String, u64)>) {
        let (disk, file) = disk();
        disk.betray_after(0, how);
        disk.write_at(&file, 1024, &[Bytes::from(vec![b'b'; 600])]).unwrap();
        disk.sync(std::slice::from_ref(&file), &[""]).unwrap();
        assert_eq!(disk.contents("f").unwrap()[1024], b'b', "the program reads what it wrote");
        let hit = disk.betrayed_on_volumes();
        disk.lose_power();
        (disk, hit)
    }

    #[test]
    fn lost_write_shows_after_a_power_loss() {
        let (disk, hit) = write_betrayed(SilentFault::Lost);
        assert_eq!(hit, [(0, "f".to_string(), 1024)]);
        assert_eq!(disk.contents("f").unwrap(), vec![b'a'; 2000]);
    }

    #[test]
    fn lost_write_is_reported_once() {
        let (disk, file) = disk();
        disk.betray_after(0, SilentFault::Lost);
        disk.write_at(&file, 1024, &[Bytes::from_static(b"b")]).unwrap();

        assert_eq!(disk.betrayed(), [("f".to_string(), 1024)]);
        assert!(!disk.has_betrayed());
    }

    #[test]
    fn misdirected_write_replaces_other_data() {
        let (disk, hit) = write_betrayed(SilentFault::Misdirected);
        let found = disk.contents("f").unwrap();
        let at = found.iter().position(|byte| *byte == b'b').expect("it is somewhere");
        assert!(hit.contains(&(0, "f".to_string(), at as u64)), "{hit:?} {at}");
        assert_eq!(found.len(), 2000);
    }

    #[test]
    fn power_loss_keeps_a_write_only_with_earlier_ones_in_its_sector() {
        let survivors = (0..200).map(|seed| {
            let disk = SimDisk::new(seed);
            let file = disk.create("f").unwrap();
            disk.write_at(&file, 0, &[Bytes::from_static(b"..")]).unwrap();
            disk.sync(std::slice::from_ref(&file), &[""]).unwrap();

            disk.write_at(&file, 0, &[Bytes::from_static(b"a")]).unwrap();
            disk.write_at(&file, 1, &[Bytes::from_static(b"b")]).unwrap();
            disk.lose_power();
            String::from_utf8(disk.contents("f").unwrap()).unwrap()
        });

        assert_eq!(
            Vec::from_iter(std::collections::BTreeSet::from_iter(survivors)),
            ["..", "a.", "ab"]
        );
    }

    #[test]
    fn older_image_has_what_was_durable_then() {
        let (disk, file) = disk();
        disk.write_at(&file, 0, &[Bytes::from_static(b"unsynced")]).unwrap();
        disk.keep_image();
        disk.sync(&[file], &[""]).unwrap();
        disk.create("g").unwrap();
        disk.roll_back();
        assert_eq!(disk.contents("f").unwrap(), vec![b'a'; 2000]);
        assert_eq!(disk.contents("g"), None);
        disk.wipe();
        assert!(disk.paths().is_empty());
    }

    #[test]
    fn copy_replaces_files_of_the_same_name() {
        let (disk, file) = disk();
        disk.keep_image();
        disk.write_at(&file, 0, &[Bytes::from_static(b"newer")]).unwrap();
        disk.create("g").unwrap();
        disk.sync(&[file], &[""]).unwrap();
        disk.copy_back();
        assert_eq!(disk.contents("f").unwrap(), vec![b'a'; 2000]);
        assert!(disk.contents("g").is_some());
        disk.unmount();
        assert!(disk.paths().is_empty());
        disk.roll_back();
        assert_eq!(disk.paths().len(), 2);
    }

    #[test]
    fn reads_fail_at_the_configured_rate() {
        let (disk, file) = disk();
        disk.fail_reads(1);
        assert!(disk.read_at(&file, 0, 1).is_err() && disk.has_failed_reads());
        disk.fail_reads(0);
        assert!(disk.read_at(&file, 0, 1).is_ok());
    }
}
