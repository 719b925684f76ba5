//! Recovery of a log's producers: the newest valid snapshot, and every batch after it.

use std::ops::Range;

use quipu_protocol::ids::{LogId, Offset};
use quipu_protocol::producer_state::ProducerTable;
use quipu_protocol::record::Batch;
use quipu_protocol::record::control::{Marker, is_marker};
use quipu_protocol::time::Timestamp;

use crate::disk::Disk;
use crate::error::ReadError;
use crate::files::names::{self, FileKind};
use crate::files::producer_file;
use crate::files::recovery_point::ProducersKept;
use crate::locks::read;
use crate::reader::batches::Reader;
use crate::recovery::error::RecoveryError;
use crate::recovery::log_files::{FoundLog, LogFiles};
use crate::segment::batch_scanner::ScanError;
use crate::segment::log_state::{gone_or_io, read_error};
use crate::segment::shared_logs::SharedLogs;

/// The number of bytes that the replay reads at once.
const CHUNK_BYTES: usize = 256 << 10;

/// The producers of a recovered log.
pub(crate) struct RecoveredProducers {
    /// The producers at the end of the log.
    pub(crate) table: ProducerTable,
    /// Where the next recovery finds them.
    pub(crate) kept: ProducersKept,
    /// The offsets of the snapshots that stay.
    pub(crate) files: Vec<Offset>,
    /// A description of the first damaged batch that was left out.
    pub(crate) unreadable: Option<String>,
}

/// What a replay has met.
#[derive(Default)]
struct Replayed {
    /// The offset of the first batch that may have a producer.
    first: Option<Offset>,
    unreadable: Option<String>,
}

/// Returns the producers at the end of a log that is already in `shared`, and the snapshots to
/// keep.
pub(crate) fn recover_producers<D: Disk>(
    shared: &SharedLogs<D>,
    found: &FoundLog,
    files: &LogFiles,
    now: Timestamp,
    leftovers: &mut Vec<String>,
) -> Result<RecoveredProducers, RecoveryError> {
    let state = shared.log(found.log).expect("put there by the caller");
    let (dir, first, end) = {
        let state = read(&state);
        // Batches below the log start offset count while they exist: some producers may appear in
        // no other batch.
        (state.dir.clone(), state.segments[0].span.base, state.end)
    };

    let path = |at: Offset| names::file(&dir, at, FileKind::Producers);
    let mut kept: Option<(Offset, ProducerTable)> = None;
    let mut good = Vec::new();
    let mut at: Vec<Offset> = files.producers.clone();
    at.sort();

    for at in at.into_iter().rev() {
        let wanted = at <= end && good.len() < 2;
        let table = if wanted { producer_file::read(&shared.disk, &path(at))? } else { None };
        match table {
            Some(table) => {
                good.insert(0, at);
                kept = kept.or(Some((at, table)));
            }
            None => leftovers.push(path(at)),
        }
    }

    let from = replay_from(found, kept.as_ref().map(|k| k.0), first);
    let (at, mut table) =
        kept.map_or((None, ProducerTable::default()), |(at, table)| (Some(at), table));
    let replayed = replay(shared, found.log, from.max(first)..end, &mut table, now)?;

    Ok(RecoveredProducers {
        table,
        kept: ProducersKept { at, replay_from: replayed.first },
        files: good,
        unreadable: replayed.unreadable,
    })
}

/// Returns the offset from which batches must be replayed. The recovery point says which batches
/// have no producer and can be skipped.
fn replay_from(found: &FoundLog, kept: Option<Offset>, start: Offset) -> Offset {
    let Some(point) = found.trusted_point() else { return kept.unwrap_or(start) };
    match kept {
        Some(at) if at > point.end => at,
        kept if kept == point.producers.at => point.producers.replay_from.unwrap_or(point.end),
        Some(at) => at,
        None => start,
    }
}

/// Replays the batches of a range. A damaged one is left out: with a wrong producer id it would
/// open a transaction that never ends, and with a wrong sequence it would make a new batch look
/// like a duplicate.
fn replay<D: Disk>(
    shared: &SharedLogs<D>,
    log: LogId,
    offsets: Range<Offset>,
    table: &mut ProducerTable,
    now: Timestamp,
) -> Result<Replayed, ReadError> {
    let Range { start: mut next, end } = offsets;
    let mut replayed = Replayed::default();
    let reader = Reader::new(shared.clone());
    let state = shared.log(log).expect("put there by the caller");
    let start = read(&state).start;

    while next < end {
        let (view, bound) = {
            let state = read(&state);
            let i = state.segment_of(next);
            (state.view(log, i), state.segments.get(i + 1).map_or(end, |s| s.span.base))
        };

        // The start of a segment is found without its index, which may have to be built first.
        let mut scanner = if next == view.span.base {
            let file = shared.open_segment(&view).map_err(|error| gone_or_io(&view, error))?;
            view.scanner(&shared.disk, file, None)
        } else {
            reader.scanner_at(&state, &view, next, 0)?
        };
        scanner.read_ahead(CHUNK_BYTES);
        let written_at = shared.disk.written_at(&view.path(FileKind::Log)).unwrap_or(now).min(now);

        while let Some(step) = scanner.peek().map_err(|s| read_error(&view, next, s))? {
            let header = step.header;
            if header.base_offset < next {
                scanner.pass(&step);
                continue;
            }

            match scanner.take(&step) {
                Ok(batch) if header.has_producer() => {
                    replayed.first.get_or_insert(header.base_offset);
                    note(table, &batch, now);

                    // By an old timestamp, the producer would expire at once, and its retry be appended again.
                    table.touch(header.producer_id, written_at);
                }
                Ok(_) => {}
                // Without its marker, a transaction would stay open.
                Err(ScanError::Bad { position, defect }) if !is_marker(&header) => {
                    replayed.first.get_or_insert(header.base_offset);
                    if header.next_offset() > start {
                        let why = || view.damage(position, header.base_offset, defect);
                        replayed.unreadable.get_or_insert_with(why);
                    }
                }
                Err(error) => return Err(read_error(&view, next, error)),
            }

            scanner.pass(&step);
            next = header.next_offset();
        }

        if next != bound {
            // The last header has changed since it was written.
            let path = view.path(FileKind::Log);
            let why = format!(
                "{path} is damaged: its batches end at offset {next}, and the log goes on at \
                 {bound}"
            );
            return Err(ReadError::Damaged(why));
        }
    }

    Ok(replayed)
}

fn note(table: &mut ProducerTable, batch: &Batch, now: Timestamp) {
    let header = batch.header();
    let at = last_active(header.max_timestamp, now);

    match Marker::read(batch) {
        Some(marker) => table.end_transaction(&marker, header.base_offset, at),
        None => table.append(header, at),
    }
}

/// Returns the time at which a producer was last active, according to a batch. A time in the future
/// would never expire, and a missing timestamp would expire at once, so both are replaced by `now`.
fn last_active(batch: Timestamp, now: Timestamp) -> Timestamp {
    if batch.0 < 0 { now } else { batch.min(now) }
}
