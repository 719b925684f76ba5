//! The election state of the metadata quorum: a small file with two slots that are written in turn,
//! so that a torn write leaves the other slot intact.
//!
//! The file is written in place, and its disk space is allocated when the log directory is created.
//! A full disk therefore keeps no node from voting.

use bytes::Bytes;

use crate::checksummed_file::{self, FRAME_BYTES};
use crate::disk::{Disk, DiskError, DiskErrorKind, DiskResult};
use crate::names;
use crate::zeros::are_zeros;

/// The version of a slot's contents.
const VERSION: u32 = 1;
/// The size of a slot. A write to one slot touches no sector of the other.
const PLACE_BYTES: usize = 4096;
/// The size of the turn number before the state.
const TURN_BYTES: usize = 8;

/// The open election file.
pub(crate) struct ElectionFile<F> {
    file: F,
    /// The number of the newest write.
    turn: u64,
}

/// The election state that a start finds: `None` if nothing was written yet, or the reason why it
/// is lost.
pub(crate) type Kept = Result<Option<Bytes>, String>;

/// Creates the file, or empties an existing one. Its contents are durable, its directory entry is
/// not yet.
pub(crate) fn make<D: Disk>(disk: &D) -> DiskResult<ElectionFile<D::File>> {
    let made = disk.create(names::ELECTION).and_then(|file| {
        disk.write_at(&file, 0, &[Bytes::from(vec![0; 2 * PLACE_BYTES])])?;
        disk.sync(std::slice::from_ref(&file), &[])?;
        Ok(ElectionFile { file, turn: 0 })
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
    let mut places = Vec::new();
    for at in [0, PLACE_BYTES] {
        places.push(read_place(&disk.read_at(&file, at as u64, PLACE_BYTES)?));
    }
    let damaged = places.iter().filter(|place| place.is_err()).count();
    let newest =
        places.into_iter().filter_map(|place| place.ok().flatten()).max_by_key(|(turn, _)| *turn);
    let turn = newest.as_ref().map_or(0, |(turn, _)| *turn);
    let kept = match newest {
        Some((_, state)) => Ok(Some(state)),
        // A torn first write was never acknowledged.
        None if damaged < 2 => Ok(None),
        None => Err(format!("{} is damaged in both of its places", names::ELECTION)),
    };
    Ok(Some((ElectionFile { file, turn }, kept)))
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
        Ok(u32::try_from(self.turn).unwrap_or(u32::MAX))
    }

    /// Writes a state, durably, in place of the older of the two.
    pub(crate) fn keep<D: Disk<File = F>>(&mut self, disk: &D, state: &[u8]) -> DiskResult<()> {
        let turn = self.turn + 1;
        let mut contents = turn.to_be_bytes().to_vec();
        contents.extend_from_slice(state);
        let sealed = checksummed_file::seal(VERSION, &contents);
        assert!(sealed.len() <= PLACE_BYTES, "an election state of {} bytes", state.len());
        let place = (turn % 2) * PLACE_BYTES as u64;
        disk.write_at(&self.file, place, &[sealed])?;
        disk.sync(std::slice::from_ref(&self.file), &[])?;
        self.turn = turn;
        Ok(())
    }
}

/// Returns the turn number and the state of a slot, or `None` if it was never written.
fn read_place(place: &Bytes) -> Result<Option<(u64, Bytes)>, String> {
    if are_zeros(place) {
        return Ok(None);
    }
    let claimed: [u8; 8] = place
        .get(8..16)
        .and_then(|b| b.try_into().ok())
        .ok_or_else(|| "it is too short".to_string())?;
    let end = usize::try_from(u64::from_be_bytes(claimed))
        .unwrap_or(usize::MAX)
        .saturating_add(FRAME_BYTES);
    if end > place.len() {
        return Err("it says that it is longer than there is room".into());
    }
    let contents = checksummed_file::unseal(VERSION, &place.slice(..end))?;
    let turn = contents.get(..TURN_BYTES).and_then(|b| b.try_into().ok()).map(u64::from_be_bytes);
    turn.map(|turn| Some((turn, contents.slice(TURN_BYTES..))))
        .ok_or_else(|| "it has no turn".to_string())
}
