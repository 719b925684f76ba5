//! The file `unreadable-records`: where reads have met damage. A start reads there again, so that a
//! restart does not hide the damage, and a restored segment needs no further step. The file is
//! ignored if it is missing or torn.

use std::collections::BTreeMap;

use quipu_protocol::ids::{LogId, LogRange, Offset};

use crate::disk::{Disk, DiskResult};
use crate::error::ReadError;
use crate::files::checksummed_file::{self, Durability};
use crate::files::names;
use crate::locks::read;
use crate::reader::batches::Reader;
use crate::segment::shared_logs::SharedLogs;

/// The version of the file's contents.
const VERSION: u32 = 1;

/// Writes the offsets at which reads have failed, if there are any. A full disk keeps the previous
/// ones.
pub(crate) fn save<D: Disk>(shared: &SharedLogs<D>) -> DiskResult<()> {
    let offsets = read(&shared.unreadable).clone();
    if offsets.is_empty() {
        return Ok(());
    }

    let contents = postcard::to_stdvec(&offsets).expect("plain values always encode");
    let sealed = checksummed_file::seal(VERSION, &contents);

    match checksummed_file::replace(&shared.disk, names::UNREADABLE, sealed, Durability::Unsynced) {
        Err(error) if error.is_shortage() => Ok(()),
        saved => saved,
    }
}

/// Reads the recovered logs at the stored offsets. Returns the damage that is still there.
pub(crate) fn check<D: Disk>(shared: &SharedLogs<D>) -> DiskResult<BTreeMap<LogId, ReadError>> {
    let mut damage = BTreeMap::new();
    let Some(contents) = checksummed_file::read_sealed(&shared.disk, names::UNREADABLE, VERSION)?
    else {
        return Ok(damage);
    };

    let reader = Reader::new(shared.clone());
    for (log, from) in
        postcard::from_bytes::<BTreeMap<LogId, Offset>>(&contents).unwrap_or_default()
    {
        let below = Offset(from.0.saturating_add(1));

        match reader.batches(LogRange { log, from, below, max_bytes: 1, at_least_one: true }) {
            Ok(_) | Err(ReadError::Gone(_)) => {}
            // A damaged sector may have become unreadable. That must not end every start.
            Err(error) => drop(damage.insert(log, error)),
        }
    }

    if damage.is_empty() {
        checksummed_file::remove_if_there(&shared.disk, names::UNREADABLE)?;
    }
    Ok(damage)
}
