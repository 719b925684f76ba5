//! One file of the append journal. It gets a frame only once the round of its last frame and all
//! earlier rounds are synced. So no two syncs of the file run at once, and only its last frame can be
//! torn, or follow an append that a power loss has taken.
//!
//! Overlapping syncs cannot share a file. Linux reports a failed write once for each open file, a
//! sync also waits for later writes to its file, and some file systems sync a file in series.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Release};

use crate::disk::{Disk, DiskResult};
use crate::files::journal_frames::{SegmentWrite, SyncedPart, beginning, encode};
use crate::files::journal_run::JournalRun;
use crate::files::names;

/// A file of the journal. It is created with its first frame.
pub(crate) struct JournalFile<F> {
    number: u64,
    /// `None` until it has had a frame. Its name is durable with that frame.
    file: Option<F>,
    pub(crate) may_exist: bool,
    /// The bytes that the file has. Frames overwrite them, so that a sync need not store a new length.
    length: u64,
    /// Where the next frame goes.
    end: u64,
    /// Where the last frame begins.
    last_frame: u64,
    /// The number in its frames. It rises when the file is emptied, which hides the earlier frames.
    generation: u64,
    has_appends: bool,
    is_synced: Arc<AtomicBool>,
}

/// A file of the journal that a round has written. It takes no frame until it is released.
pub(crate) struct UnsyncedFrame<F> {
    pub(crate) file: F,
    is_synced: Arc<AtomicBool>,
}

impl<F> UnsyncedFrame<F> {
    /// Notes that its round and all earlier ones were synced.
    pub(crate) fn release(self) {
        self.is_synced.store(true, Release);
    }
}

impl<F: Clone> JournalFile<F> {
    pub(crate) fn new(number: u64, run: JournalRun) -> JournalFile<F> {
        JournalFile {
            number,
            file: None,
            may_exist: false,
            length: 0,
            end: 0,
            last_frame: 0,
            generation: run.first_generation(),
            has_appends: false,
            is_synced: Arc::new(AtomicBool::new(true)),
        }
    }

    pub(crate) fn name(&self) -> String {
        names::journal_file(self.number)
    }

    /// Returns whether the file may take a frame.
    pub(crate) fn is_synced(&self) -> bool {
        self.is_synced.load(Acquire)
    }

    /// Returns its durable frames, if it has any appends.
    pub(crate) fn synced_part(&self) -> Option<SyncedPart> {
        let bytes = if self.is_synced() { self.end } else { self.last_frame };
        let part = SyncedPart { file: self.number, generation: self.generation, bytes };

        (self.has_appends && bytes > 0).then_some(part)
    }

    /// Writes a frame, which the round then syncs. The file grows in steps of `growth` bytes.
    pub(crate) fn append<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        writes: &[SegmentWrite],
        synced: &[SyncedPart],
        growth: u64,
        changed_dirs: &mut BTreeSet<String>,
    ) -> DiskResult<UnsyncedFrame<F>> {
        assert!(self.is_synced(), "{} gets a frame while the last one is synced", self.name());

        self.may_exist = true;
        let is_new = self.file.is_none();
        let file = self.file.clone().map_or_else(|| disk.create(&self.name()), Ok)?;

        let frame = encode(self.generation, writes, synced);
        let frames: &[_] = if is_new { &[beginning(self.generation), frame] } else { &[frame] };
        let end = self.end + frames.iter().map(|frame| frame.len() as u64).sum::<u64>();
        let length = self.length.max(end.next_multiple_of(growth.max(1)));

        // Zeros come first. A full disk then refuses them, and leaves no part of a frame.
        if length > self.length {
            disk.write_at(&file, self.length, &[vec![0; (length - self.length) as usize].into()])?;
        }
        disk.write_at(&file, self.end, frames)?;

        if is_new {
            changed_dirs.insert(String::new());
        }

        self.file = Some(file.clone());
        self.length = length;
        self.last_frame = self.end;
        self.end = end;
        self.has_appends = true;
        Ok(self.unsynced(file))
    }

    /// Hides all frames behind the beginning of the next generation. Returns the
    /// file if it must be synced.
    pub(crate) fn empty<D: Disk<File = F>>(
        &mut self,
        disk: &D,
    ) -> DiskResult<Option<UnsyncedFrame<F>>> {
        assert!(self.is_synced(), "{} is emptied while its last frame is synced", self.name());
        let Some(file) = self.file.clone().filter(|_| self.has_appends) else { return Ok(None) };

        self.generation += 1;
        let frame = beginning(self.generation);
        self.end = frame.len() as u64;
        self.has_appends = false;

        disk.write_at(&file, 0, &[frame])?;
        Ok(Some(self.unsynced(file)))
    }

    /// Truncates an emptied file after its first frame. Returns the file if it must be synced.
    pub(crate) fn erase<D: Disk<File = F>>(&mut self, disk: &D) -> DiskResult<Option<F>> {
        let Some(file) = self.file.as_ref().filter(|_| self.length > self.end) else {
            return Ok(None);
        };

        disk.set_len(file, self.end)?;
        self.length = self.end;
        Ok(Some(file.clone()))
    }

    fn unsynced(&self, file: F) -> UnsyncedFrame<F> {
        self.is_synced.store(false, Release);

        UnsyncedFrame { file, is_synced: Arc::clone(&self.is_synced) }
    }
}
