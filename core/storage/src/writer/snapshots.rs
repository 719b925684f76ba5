//! Writing the snapshots of a log: those of its producers, and those of the state that it adds up
//! to.

use std::sync::Arc;

use bytes::Bytes;
use quipu_protocol::ids::{LeaderEpoch, LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::names::{self, FileKind};
use crate::files::{producer_file, snapshot_file};
use crate::locks::read;
use crate::writer::store::Store;

/// The number of producer snapshots kept for each log: the newest, and the previous one in case the
/// newest is torn.
const PRODUCER_FILES: usize = 2;

/// Writes a snapshot of the producers at the end of a log, unless the last one is up to date.
pub(crate) fn write_producers<D: Disk>(
    store: &mut Store<D>,
    log: LogId,
    at: Offset,
    table: &ProducerTable,
) -> Result<(), StoreError> {
    store.check_usable(log)?;
    store.flush(log)?;
    let writer = store.writer(log);
    let (dir, end) = {
        let state = read(&writer.state);
        (Arc::clone(&state.dir), state.end)
    };

    assert!(at == end, "producers of {log:?} as of {at}, the log ends at {end}");
    let known = writer.producers.replay_from.is_none();
    if known
        && (writer.producers.at == Some(at) || (writer.producers.at.is_none() && table.is_empty()))
    {
        return Ok(());
    }

    store.make_files(log)?;
    let path = names::file(&dir, at, FileKind::Producers);
    let Some(file) = producer_file::write(&store.shared.disk, &path, table)? else {
        return Ok(());
    };

    store.round.others.push(file);
    store.round.dirs.insert(dir.to_string());
    let writer = store.writer(log);
    (writer.producers.at, writer.producers.replay_from) = (Some(at), None);
    writer.producer_files.retain(|f| *f != at);
    writer.producer_files.push(at);

    let old = writer.producer_files.len().saturating_sub(PRODUCER_FILES);
    let old: Vec<Offset> = writer.producer_files.drain(..old).collect();
    store.deletions.supersede(old.into_iter().map(|at| names::file(&dir, at, FileKind::Producers)));
    Ok(())
}

/// Writes a snapshot of a log. If that fails, the log is not trimmed in this round.
pub(crate) fn write_snapshot<D: Disk>(
    store: &mut Store<D>,
    log: LogId,
    at: (Offset, LeaderEpoch),
    bytes: &Bytes,
) -> Result<(), StoreError> {
    let written = replace_snapshot(store, log, at, bytes);
    if written.is_err() {
        store.round.without_snapshot.insert(log);
    }
    written
}

fn replace_snapshot<D: Disk>(
    store: &mut Store<D>,
    log: LogId,
    at: (Offset, LeaderEpoch),
    bytes: &Bytes,
) -> Result<(), StoreError> {
    store.check_usable(log)?;
    if store.writer(log).snapshot.is_some_and(|newest| newest > at) {
        // This snapshot came from another broker, too late to be used. The newer one here
        // contains all of it.
        return Ok(());
    }

    store.make_files(log)?;
    let dir = Arc::clone(&read(&store.writer(log).state).dir);
    let written =
        snapshot_file::write(&store.shared.disk, &names::snapshot(&dir, at.0, at.1), bytes);
    store.or_full(log, written)?;
    store.round.dirs.insert(dir.to_string());

    let before = store.writer(log).snapshot.replace(at).filter(|before| *before != at);
    store.deletions.supersede(before.map(|(offset, epoch)| names::snapshot(&dir, offset, epoch)));
    Ok(())
}
