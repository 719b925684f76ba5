//! The log directories of a simulated broker: one on each volume of its machine.

use quipu_storage::log_dirs::ListedDir;

use crate::disk::SimDisk;

/// Returns the path of the directory on a volume.
pub(crate) fn path(volume: u32) -> String {
    format!("/disk{volume}")
}

/// Returns the first of so many directories, and the others. New ones get ids that are derived from
/// `new_id`.
pub(crate) fn listed(
    disk: &SimDisk,
    count: u32,
    new_id: [u8; 16],
) -> (SimDisk, Vec<ListedDir<SimDisk>>) {
    let further = (1..count).map(|volume| {
        let mut new_id = new_id;
        new_id[0] = !(volume as u8);
        ListedDir { path: path(volume), disk: Ok(disk.volume(volume)), new_id }
    });

    (if count > 1 { disk.volume(0) } else { disk.clone() }, further.collect())
}
