//! Copying a log to another directory, piece by piece and with the same segments (Kafka:
//! `ReplicaAlterLogDirsThread`).

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::deletions::Deletion;
use crate::broker::partitions::lane::Completion;
use crate::broker::partitions::lane_order::Pause;
use crate::broker::partitions::log_loads::{LoadPurpose, Loads};
use crate::broker::partitions::logs::Logs;
use crate::broker::partitions::move_state::{Copied, Move, PausedState, Piece, Stage};
use crate::broker::partitions::{backpressure, damaged_logs, moves};
use crate::broker::step_context::StepContext;
use crate::ids::LogRange;
use crate::ids::{LeaderEpoch, Offset};
use crate::record::Batch;
use crate::storage::error::ReadError;
use crate::storage::ops::StoreOp;

/// The most pieces that wait for the disk. Together they fill half a round at most, so that
/// producers get their turn.
const PIECES_AT_ONCE: usize = 8;

/// Does the next step of the moves, if nothing has to be waited for.
#[cold]
pub(crate) fn advance(
    metadata: &Metadata,
    logs: &mut Logs,
    loads: &mut Loads,
    step: &mut StepContext,
) {
    logs.moves.quota.set(metadata.config().disks.move_rate);
    logs.moves.resumes.take_if(|at| *at <= step.now.mono);
    if !logs.is_ready() {
        logs.moves.resumes = None;
        return;
    }

    if logs.moves.current.is_none() && logs.moves.resumes.is_none() {
        moves::begin_next(metadata, logs, step);

        // Only steps lead here, so the logs behind one that was given up need a timer.
        if logs.moves.current.is_none()
            && !logs.moves.queue.is_empty()
            && logs.lanes.placements.is_idle()
        {
            logs.moves.resumes.get_or_insert(step.now.mono.after_ms(1));
        }
    }

    let is_free = |current: &&Move| current.reading.is_none() && current.writing < PIECES_AT_ONCE;
    match logs.moves.current.as_ref().filter(is_free).map(|current| &current.stage) {
        Some(Stage::Copying) => copy_flushed(metadata, logs, loads, step),
        Some(Stage::CopyingRest(_)) => copy_rest(metadata, logs, loads, step),
        _ => {}
    }
}

/// Reads the next piece of a log that is not paused.
fn copy_flushed(metadata: &Metadata, logs: &mut Logs, loads: &mut Loads, step: &mut StepContext) {
    let Some(Move { log, to, .. }) = logs.moves.current else { return };
    if let Some(why) = moves::obstacle(metadata, logs, log, to) {
        return moves::give_up(logs, step, &why);
    }
    if !moves::can_be_copied(logs, log) {
        return moves::postpone(logs, step);
    }

    logs.moves.resumes = logs.moves.quota.room(step.now.mono).err();
    if logs.moves.resumes.is_some() {
        return;
    }

    follow_changes(logs);
    let Some(Move { next, .. }) = logs.moves.current else { return };
    let source = &logs.partitions[&log].log;
    let flushed = source.flushed();

    if next < flushed {
        let bases: Vec<Offset> = source.segments().bases_from(next).take(2).collect();
        read_piece(metadata, logs, loads, step, &bases, flushed);
    } else {
        pause(logs, step);
    }
}

/// Begins the copy anew if the log has changed what was copied, or starts beyond it. Returns
/// whether a read that began before may have returned other records than the log has.
fn follow_changes(logs: &mut Logs) -> bool {
    let Some(current) = &mut logs.moves.current else { return false };
    let rewound_to = logs.lanes.moving.as_mut().and_then(|moving| moving.rewound_to.take());
    let start = logs.partitions[&current.log].log.start();

    let is_obsolete = start > current.next || rewound_to.is_some_and(|to| to < current.next);
    if is_obsolete {
        current.has_old_batches |= current.copied.take().is_some();
        current.next = start;
    }
    is_obsolete || rewound_to.is_some()
}

/// Reads up to the next segment. `bases` are those of the segments that are not copied yet.
fn read_piece(
    metadata: &Metadata,
    logs: &mut Logs,
    loads: &mut Loads,
    step: &mut StepContext,
    bases: &[Offset],
    flushed: Offset,
) {
    let share = backpressure::round_bytes(metadata, logs).div_ceil(2 * PIECES_AT_ONCE);
    let Some(current) = &mut logs.moves.current else { return };

    let from = current.next;
    let next_base = bases.iter().copied().find(|base| *base > from);
    let range = LogRange {
        log: current.log,
        from,
        below: next_base.map_or(flushed, |base| base.min(flushed)),
        max_bytes: share.min(metadata.bounds().replay_bytes),
        at_least_one: true,
    };

    current.reading = Some(Piece { begins_segment: bases.contains(&from), flushed });
    loads.read(step, range, LoadPurpose::Move(logs.moves.number));
}

/// Appends a piece to the copy. The log is paused once the copy has caught up.
pub(crate) fn piece_read(
    lifecycle: &mut Lifecycle,
    logs: &mut Logs,
    step: &mut StepContext,
    number: u64,
    result: Result<Vec<Batch>, ReadError>,
) {
    let Some(current) = logs.moves.numbered(number) else { return };
    let Some(piece) = current.reading.take() else { return };
    let log = current.log;

    let is_paused = !matches!(current.stage, Stage::Copying);
    if !is_paused && (follow_changes(logs) || !moves::can_be_copied(logs, log)) {
        return;
    }

    let mut batches = match result {
        Ok(batches) if !batches.is_empty() => batches,
        Ok(_) => return moves::copy_failed(logs, step, "its files lack some of its records"),
        Err(error) => return moves::copy_failed(logs, step, &error.to_string()),
    };
    if !is_paused {
        damaged_logs::correct_epochs(lifecycle, logs, step, log, &mut batches);
    }

    match append(logs, step, batches, piece.begins_segment) {
        None => moves::copy_failed(logs, step, "its batches do not follow each other"),
        Some(end) if !is_paused && end >= piece.flushed => pause(logs, step),
        Some(_) => {}
    }
}

/// Appends batches to the copy, and returns its new end. Returns `None` if they do not follow it.
fn append(
    logs: &mut Logs,
    step: &mut StepContext,
    batches: Vec<Batch>,
    roll: bool,
) -> Option<Offset> {
    let current = logs.moves.current.as_mut()?;
    let Move { log, next, .. } = *current;

    // The first batch may contain the log start offset.
    let base = batches.first()?.header().base_offset.min(next);
    let (mut end, mut copied) = match current.copied {
        Some(copied) => (next, copied),
        None => (base, Copied { base, epoch: LeaderEpoch(-1), bytes: 0 }),
    };

    for header in batches.iter().map(Batch::header) {
        header.follows(end, copied.epoch).then_some(())?;
        (end, copied.epoch) = (header.next_offset(), header.leader_epoch);
    }

    let bytes: usize = batches.iter().map(Batch::size).sum();
    copied.bytes += bytes as u64;
    current.next = end;

    if current.copied.replace(copied).is_none() {
        begin_copy_at(logs, step, base, None);
    }
    logs.moves.quota.used(step.now.mono, bytes);
    write(logs, step, StoreOp::Append { log, batches, roll });
    Some(end)
}

fn begin_copy_at(logs: &mut Logs, step: &mut StepContext, at: Offset, epoch: Option<LeaderEpoch>) {
    let Some(Move { log, has_old_batches, .. }) = logs.moves.current else { return };

    if at > Offset(0) || has_old_batches {
        write(logs, step, Deletion::Superseded(at, epoch).of(log));
    }
}

/// Sends an operation to the copy, and lets the move wait for it.
fn write(logs: &mut Logs, step: &mut StepContext, op: StoreOp) {
    let Some(current) = &mut logs.moves.current else { return };
    current.writing += 1;

    let lane = logs.lanes.store_copy(step, current.log, current.to, op);
    lane.note_wait(Completion::Move(logs.moves.number));
}

/// Pauses the log: what is sent to its files from now on waits in the machine.
fn pause(logs: &mut Logs, step: &mut StepContext) {
    if !logs.is_ready() {
        return;
    }
    let Some(current) = &mut logs.moves.current else { return };
    let Some(partition) = logs.partitions.get_mut(&current.log) else { return };
    let source = &mut partition.log;

    // The copy lacks what precedes the log start offset in the first segment.
    source.skip_deleted_below(current.copied.map_or(source.start(), |copied| copied.base));
    current.stage = Stage::Draining(Box::new(PausedState {
        start: source.start(),
        end: source.end(),
        bases: source.segments().bases_from(current.next).collect(),
        last_epoch: source.epochs().last().map(|last| last.epoch),
        compacted_to: source.compacted_to(),
        producers: source.producers().clone(),
    }));

    current.writing += 1;
    let lane = logs.lanes.of_log(current.log);
    let drained = Completion::Move(logs.moves.number);
    logs.lanes.wait_in(step, lane, StoreOp::Tidy { logs: Vec::new() }, drained);

    logs.lanes.moving.iter_mut().for_each(|moving| moving.pause = Some(Pause::default()));
}

/// Reads the next piece of the paused log, or completes the copy after the last one.
fn copy_rest(metadata: &Metadata, logs: &mut Logs, loads: &mut Loads, step: &mut StepContext) {
    let Some(current) = &mut logs.moves.current else { return };
    let Stage::CopyingRest(paused) = &current.stage else { return };

    if current.next < paused.end {
        let bases = paused.bases.clone();
        let end = paused.end;
        return read_piece(metadata, logs, loads, step, &bases, end);
    }

    let Move { log, copied, .. } = *current;
    let Stage::CopyingRest(paused) = std::mem::replace(&mut current.stage, Stage::Saving) else {
        return;
    };
    let PausedState { start, end, bases, last_epoch, compacted_to, producers } = *paused;

    if copied.is_none() {
        begin_copy_at(logs, step, end, last_epoch);
    } else if bases.contains(&end) {
        write(logs, step, StoreOp::Append { log, batches: Vec::new(), roll: true });
    }

    write(logs, step, StoreOp::Producers { log, at: end, table: producers });
    write(logs, step, Deletion::BelowStart(start).of(log));
    write(logs, step, StoreOp::Compacted { log, to: compacted_to });
    write(logs, step, StoreOp::Tidy { logs: vec![log] });
    write(logs, step, StoreOp::Checkpoint { clean: false });
}

/// Handles the end of an operation that a move has waited for. `is_kept` is false if a checkpoint in
/// its round has found the disk full.
pub(crate) fn operation_done(logs: &mut Logs, step: &mut StepContext, number: u64, is_kept: bool) {
    let Some(current) = logs.moves.numbered(number) else { return };
    current.writing -= 1;
    if current.writing > 0 {
        return;
    }

    match std::mem::replace(&mut current.stage, Stage::Saving) {
        Stage::Draining(paused) => current.stage = Stage::CopyingRest(paused),
        Stage::Saving if is_kept => moves::switch(logs),
        Stage::Saving => moves::copy_failed(logs, step, "that disk is full"),
        other => current.stage = other,
    }
}
