//! The election state of the metadata quorum: a small file with two slots that are written in turn,
//! so that a torn write leaves the other slot intact.
//!
//! The file is written in place, and its disk space is allocated when the log directory is created.
//! A full disk therefore keeps no node from voting.

use bytes::Bytes;

use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::files::checksummed_file::{self, FRAME_BYTES};
use crate::files::names;
use crate::files::zeros::are_zeros;
use crate::ops::BothSlotsDamaged;

/// The version of a slot's contents.
const VERSION: u32 = 1;
/// The size of a slot. A write to one slot touches no sector of the other.
const SLOT_BYTES: usize = 4096;
/// The size of the sequence number before the state.
const SEQUENCE_BYTES: usize = 8;

/// The open election file.
pub(crate) struct ElectionFile<F> {
    file: F,
    /// The number of the newest write.
    sequence: u64,
}

/// The election state that a start finds: `None` if nothing was written yet.
pub(crate) type Kept = Result<Option<Bytes>, BothSlotsDamaged>;

/// The contents of one slot.
enum Slot {
    Unwritten,
    Damaged,
    Written { sequence: u64, state: Bytes },
}

/// Creates the file, or empties an existing one. Its contents are durable, its directory entry is
/// not yet.
pub(crate) fn make<D: Disk>(disk: &D) -> DiskResult<ElectionFile<D::File>> {
    let made = disk.create(names::ELECTION).and_then(|file| {
        disk.write_at(&file, 0, &[Bytes::from(vec![0; 2 * SLOT_BYTES])])?;
        disk.sync(std::slice::from_ref(&file), &[])?;
        Ok(ElectionFile { file, sequence: 0 })
    });

    if made.as_ref().is_err_and(DiskError::is_shortage) {
        checksummed_file::remove_if_there(disk, names::ELECTION)?;
    }
    made
}

/// Opens the file and reads the newest state. Returns `None` if the file does not exist.
///
/// If a process was killed before its sync, its last write may be readable but not on disk. It is
/// synced here: the next write replaces the older slot, and a power loss during that write must
/// leave one valid slot.
pub(crate) fn open<D: Disk>(disk: &D) -> DiskResult<Option<(ElectionFile<D::File>, Kept)>> {
    let file = match disk.open(names::ELECTION) {
        Ok(file) => file,
        Err(DiskError { kind: DiskErrorKind::NotFound, .. }) => return Ok(None),
        Err(e) => return Err(e),
    };
    disk.sync(std::slice::from_ref(&file), &[])?;

    let mut written = Vec::new();
    let mut damaged = 0;
    for at in [0, SLOT_BYTES] {
        match read_slot(&disk.read_at(&file, at as u64, SLOT_BYTES)?) {
            Slot::Unwritten => {}
            Slot::Damaged => damaged += 1,
            Slot::Written { sequence, state } => written.push((sequence, state)),
        }
    }

    let newest = written.into_iter().max_by_key(|(sequence, _)| *sequence);
    let sequence = newest.as_ref().map_or(0, |(sequence, _)| *sequence);
    let kept = match newest {
        Some((_, state)) => Ok(Some(state)),
        // A torn first write was never acknowledged.
        None if damaged < 2 => Ok(None),
        None => Err(BothSlotsDamaged),
    };
    Ok(Some((ElectionFile { file, sequence }, kept)))
}

impl<F> ElectionFile<F> {
    /// Returns the number of the run that begins. Each write has a number, so writing the state
    /// again gives this run a number that is greater than that of any earlier run and of any older
    /// copy of the directory. A node without election state has not taken part in any election, and
    /// its run has the number 0.
    pub(crate) fn begin_run<D: Disk<File = F>>(
        &mut self,
        disk: &D,
        kept: &Kept,
    ) -> DiskResult<u32> {
        if let Ok(Some(state)) = kept {
            self.keep(disk, state)?;
        }
        Ok(u32::try_from(self.sequence).unwrap_or(u32::MAX))
    }

    /// Writes a state, durably, in place of the older of the two.
    pub(crate) fn keep<D: Disk<File = F>>(&mut self, disk: &D, state: &[u8]) -> DiskResult<()> {
        let sequence = self.sequence + 1;
        let mut contents = sequence.to_be_bytes().to_vec();
        contents.extend_from_slice(state);

        let sealed = checksummed_file::seal(VERSION, &contents);
        assert!(sealed.len() <= SLOT_BYTES, "an election state of {} bytes", state.len());
        let slot = (sequence % 2) * SLOT_BYTES as u64;
        disk.write_at(&self.file, slot, &[sealed])?;
        disk.sync(std::slice::from_ref(&self.file), &[])?;
        self.sequence = sequence;
        Ok(())
    }
}

fn read_slot(slot: &Bytes) -> Slot {
    if are_zeros(slot) { Slot::Unwritten } else { decode(slot).unwrap_or(Slot::Damaged) }
}

fn decode(slot: &Bytes) -> Option<Slot> {
    let end = checksummed_file::length(slot)?
        .checked_add(FRAME_BYTES)
        .filter(|end| *end <= slot.len())?;
    let contents = checksummed_file::unseal(VERSION, &slot.slice(..end)).ok()?;
    let sequence = u64::from_be_bytes(*contents.first_chunk::<SEQUENCE_BYTES>()?);

    Some(Slot::Written { sequence, state: contents.slice(SEQUENCE_BYTES..) })
}
