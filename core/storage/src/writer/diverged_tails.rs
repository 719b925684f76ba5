//! Keeping the records that a truncation is about to remove, in `.diverged` files. The logs of a
//! round share two syncs.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::error::ReadError;
use crate::error::StoreError;
use crate::files::checksummed_file::remove_if_there;
use crate::files::kept;
use crate::files::names::{self, FileKind};
use crate::files::truncated_tails::{self, FileRange};
use crate::locks::read;
use crate::ops::{Keep, TailKind};
use crate::segment::log_state::LogState;
use crate::writer::log_writer::LogWriter;
use crate::writer::store::Store;
use crate::writer::truncate;

/// Keeps these offsets of each log in a file, durably. Batches that are not written yet were
/// never reported as stored. [`LogId::outdated`] names the outdated log of a copy.
pub(crate) fn save_diverged_tails<D: Disk>(
    store: &mut Store<D>,
    tails: BTreeMap<LogId, (Range<Offset>, Keep)>,
) -> Result<(), StoreError> {
    let mut copies = Vec::new();

    // The new directory entries of this round must not become durable without their segments.
    store.sync_round()?;

    for (log, (offsets, keep)) in tails {
        let (writer, state) = writer_and_state(store, log);

        // The truncation still has to keep an earlier tail, which must not expire.
        let (offsets, keep) = match &writer.unsaved_tail {
            Some(unsaved) if keep == Keep::ForAWhile => {
                (offsets.start.min(unsaved.start)..unsaved.end, Keep::UntilRemoved)
            }
            _ => (offsets, keep),
        };
        writer.unsaved_tail = None;
        if state.offline.is_some()
            || writer.pending_reset.is_some()
            || !(state.start..state.end).contains(&offsets.start)
        {
            continue;
        }

        let path = kept::diverged_tail(&state.dir, offsets.start, offsets.end, keep);
        // A start removes the leftovers of this name, also one of an earlier release.
        let tmp =
            names::tail(&state.dir, offsets.start, offsets.end, TailKind::Diverged) + names::TMP;
        let ranges = ranges_from(store, log, &state, offsets.start);

        match ranges.and_then(|ranges| truncated_tails::copy(&store.shared.disk, &ranges, &tmp)) {
            Ok(file) => {
                store.round.others.push(file);
                copies.push((state.dir, tmp, path));
            }
            // A missing segment is damage to one log, and no failure of the disk.
            Err(error) if error.is_shortage() || error.kind == DiskErrorKind::NotFound => {
                remove_if_there(&store.shared.disk, &tmp)?;

                // A broker needs its metadata to free space.
                let must_wait =
                    error.is_shortage() && log != LogId::METADATA && keep == Keep::UntilRemoved;
                writer_and_state(store, log).0.unsaved_tail = must_wait.then_some(offsets);
            }
            Err(error) => return Err(error.into()),
        }

        if store.holds_many_files() {
            store.sync_other_files()?;
        }
    }

    store.sync_other_files()?;

    for (dir, tmp, path) in copies {
        kept::rename(&store.shared.disk, &tmp, &path)?;
        store.note_kept(&dir);
        store.round.dirs.insert(dir.to_string());
    }
    Ok(store.sync_other_files()?)
}

/// Tries again to keep the tails of these logs that have found no room.
pub(crate) fn save_unsaved_tails<D: Disk>(
    store: &mut Store<D>,
    logs: impl Iterator<Item = LogId>,
) -> Result<(), StoreError> {
    let unsaved = logs.filter_map(|log| Some((log, store.writer(log).unsaved_tail.clone()?)));
    let tails = BTreeMap::from_iter(unsaved.map(|(log, tail)| (log, (tail, Keep::UntilRemoved))));

    if tails.is_empty() { Ok(()) } else { save_diverged_tails(store, tails) }
}

/// Returns the writer of a log or of an outdated log, and a state that names its present directory.
fn writer_and_state<D: Disk>(store: &mut Store<D>, log: LogId) -> (&mut LogWriter, LogState) {
    let copy = log.outdated();
    let (writer, dir) = if store.outdated.contains_key(&copy) {
        let old = store.outdated.get_mut(&copy).expect("looked at just now");
        let dir = old.outdated_dir().into();
        (&mut old.writer, dir)
    } else {
        let writer = store.writer(log);
        let dir = Arc::clone(&read(&writer.state).dir);
        (writer, dir)
    };

    let state = LogState { dir, ..read(&writer.state).clone() };
    (writer, state)
}

/// Returns the bytes of a log from an offset on.
fn ranges_from<D: Disk>(
    store: &Store<D>,
    log: LogId,
    state: &LogState,
    from: Offset,
) -> DiskResult<Vec<FileRange>> {
    let (first, position) = match truncate::find_point(&store.shared, log, state, from) {
        Ok(point) => (point.segment, point.position),
        Err(ReadError::Io(error)) => return Err(error),
        // The offset is inside a batch, or behind damage. The whole segment is kept.
        Err(_) => (state.segment_of(from), 0),
    };

    let ranges = (first..state.segments.len()).map(|segment| {
        let view = state.view(log, segment);
        let from = if segment == first { position } else { 0 };

        FileRange { path: view.path(FileKind::Log), from, to: Some(view.span.bytes) }
    });
    Ok(ranges.filter(|range| range.to > Some(range.from)).collect())
}
