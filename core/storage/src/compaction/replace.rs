//! Putting a compacted segment in the place of the old ones.
//!
//! The recovery point decides which segments exist, so an old segment stays on disk until a
//! recovery point names the new one:
//! - The lane uses the new segment from `Replace` on, and its file keeps the name
//!   `<base>.<n>.cleaned`.
//! - The next recovery point names the new segment, with its `n`.
//! - Then the file is renamed over the old one, and the other files that it replaces are removed.
//!
//! After a crash before the second step, the old segments count. After a crash in the third step,
//! the start finishes it (`recovery/compaction.rs`). The lane needs no sync of its own for any of
//! this, only the one after the renames.

use std::sync::Arc;

use quipu_protocol::ids::{LogId, Offset};

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::checksummed_file::remove_if_there;
use crate::files::names;
use crate::locks::{read, write};
use crate::ops::CleanedSegment;
use crate::segment::file_cache::SegmentKey;
use crate::segment::log_state::{LogState, Segment, SegmentView};
use crate::writer::index_files::remove_indexes;
use crate::writer::replacements::Replaced;
use crate::writer::store::Store;

/// Uses a compacted segment from now on, or discards it if the log has changed since it was
/// written.
pub(crate) fn replace<D: Disk>(
    store: &mut Store<D>,
    log: LogId,
    new: CleanedSegment,
) -> Result<(), StoreError> {
    let state = Arc::clone(&store.writer(log).state);
    let dir = Arc::clone(&read(&state).dir);
    let place = place_of(&read(&state), &new).filter(|_| store.writer(log).pending_reset.is_none());

    // From now on, offsets may have gaps. Without room for the marker file, the old segments stay.
    let is_marked = place.is_some() && try_mark_compacted(store, log)?;
    let Some(first) = place.filter(|_| is_marked) else {
        let cleaned = names::cleaned(&dir, new.span.base, new.generation);
        return Ok(remove_if_there(&store.shared.disk, &cleaned)?);
    };

    let gone: Vec<SegmentView> = {
        let state = read(&state);
        (first..first + new.replaces.len()).map(|i| state.view(log, i)).collect()
    };
    take_over(store, &new, &gone);

    for old in &gone {
        remove_indexes(&store.shared.disk, old)?;
        store.shared.forget_segment(&old.key);
        // After a crash before the next recovery point, the old segment counts. It must stay as
        // durable as it is.
        if !store.options.synced {
            store.unsynced.remove(&old.key);
        }
    }

    let merged = gone[1..].iter().map(|old| old.key.base).collect();
    store.replacements.push(Replaced { log, base: new.span.base, n: new.generation, merged });
    store.round.replaced.push((log, new));
    Ok(())
}

/// Marks a log as compacted. Returns false if there is no room, in which case appends to the
/// log may go on.
fn try_mark_compacted<D: Disk>(store: &mut Store<D>, log: LogId) -> Result<bool, StoreError> {
    let was_full = store.full.contains(&log);
    match store.mark_compacted(log) {
        Ok(()) => Ok(true),
        Err(StoreError::Log(_)) => {
            if !was_full {
                store.full.remove(&log);
            }
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// Shows the new segment to readers.
fn take_over<D: Disk>(store: &Store<D>, new: &CleanedSegment, gone: &[SegmentView]) {
    let log = gone[0].key.log;
    let base = new.span.base;
    let generation = new.generation;

    // The cleaner has left the indexes in the cache. They are written to files with the next
    // checkpoint.
    let key = SegmentKey { log, base, generation };
    let loaded = store.shared.indexes.get(&key).map(|indexes| Box::new((*indexes).clone()));
    let segment = Segment { span: new.span, generation, loaded, filed: None, filed_bytes: 0 };
    let state = store.shared.log(log).expect("the caller has looked at it");
    let mut state = write(&state);
    let first = state.segment_of(base);

    state.segments.splice(first..first + gone.len(), [segment]);
    state.aborted.retain(|with| *with < base || *with >= new.end);
    if new.has_aborted {
        state.aborted.insert(base);
    }

    state.moving.insert(base, generation);
    state.replacements += 1;
}

/// Returns the index of the first segment that the new one replaces, if all of them are as they
/// were and closed.
fn place_of(state: &LogState, new: &CleanedSegment) -> Option<usize> {
    let first = state.segment_of(new.span.base);
    let old = state.segments.get(first..first + new.replaces.len())?;
    let next: Offset = state.segments.get(first + new.replaces.len())?.span.base;
    let same = old.iter().map(|s| (s.span.base, s.generation)).eq(new.replaces.iter().copied());
    (same && next == new.end && state.offline.is_none()).then_some(first)
}
