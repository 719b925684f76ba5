//! Copying a log to another directory, piece by piece and with the same segments (Kafka:
//! `ReplicaAlterLogDirsThread`).

use quipu_lanes::lane::Waiter;
use quipu_lanes::order::MovingLog;
use quipu_metadata::Metadata;
use quipu_protocol::ids::{LeaderEpoch, LogRange, Offset};
use quipu_protocol::record::Batch;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;
use quipu_storage::ops::StoreOp;

use crate::Replicas;
use crate::cleanup::deletions::Deletion;
use crate::completion::Completion;
use crate::damage::damaged_logs;
use crate::disks::move_state::{Copied, Move, PausedState, Piece, Stage};
use crate::disks::moves;
use crate::log_loads::LoadPurpose;

/// The most pieces that wait for the disk. Together they fill half a round at most, so that
/// producers get their turn.
const PIECES_AT_ONCE: usize = 8;

/// Does the next step of the moves, if nothing has to be waited for.
#[cold]
pub(crate) fn advance(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    replicas.moves.quota.set(metadata.config().disks.move_rate);
    replicas.moves.resumes.take_if(|at| *at <= step.now.mono);
    if !metadata.is_ready() {
        replicas.moves.resumes = None;
        return;
    }

    if replicas.moves.current.is_none() && replicas.moves.resumes.is_none() {
        moves::begin_next(metadata, replicas, step);

        // Only steps lead here, so the logs behind one that was given up need a timer.
        if replicas.moves.current.is_none()
            && !replicas.moves.queue.is_empty()
            && replicas.lanes.placements.is_idle()
        {
            replicas.moves.resumes.get_or_insert(step.now.mono.after_ms(1));
        }
    }

    let is_free = |current: &&Move| current.reading.is_none() && current.writing < PIECES_AT_ONCE;
    match replicas.moves.current.as_ref().filter(is_free).map(|current| &current.stage) {
        Some(Stage::Copying) => copy_flushed(metadata, replicas, step),
        Some(Stage::CopyingRest(_)) => copy_rest(metadata, replicas, step),
        _ => {}
    }
}

/// Reads the next piece of a log that is not paused.
fn copy_flushed(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    let Some(Move { log, to, .. }) = replicas.moves.current else { return };
    if let Some(why) = moves::obstacle(metadata, replicas, log, to) {
        return moves::give_up(replicas, step, &why);
    }
    if !moves::can_be_copied(replicas, log) {
        return moves::postpone(replicas, step);
    }

    replicas.moves.resumes = replicas.moves.quota.room(step.now.mono).err();
    if replicas.moves.resumes.is_some() {
        return;
    }

    follow_changes(replicas);
    let Some(Move { next, .. }) = replicas.moves.current else { return };
    let source = &replicas.partitions[&log].log;
    let flushed = source.flushed();

    if next < flushed {
        let bases: Vec<Offset> = source.segments().bases_from(next).take(2).collect();
        read_piece(metadata, replicas, step, &bases, flushed);
    } else {
        pause(metadata, replicas, step);
    }
}

/// Begins the copy anew if the log has changed what was copied, or starts beyond it. Returns
/// whether a read that began before may have returned other records than the log has.
fn follow_changes(replicas: &mut Replicas) -> bool {
    let Some(current) = &mut replicas.moves.current else { return false };
    let rewound_to = replicas.lanes.moving.as_mut().and_then(|moving| moving.rewound_to.take());
    let start = replicas.partitions[&current.log].log.start();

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
    replicas: &mut Replicas,
    step: &mut StepContext,
    bases: &[Offset],
    flushed: Offset,
) {
    let share = replicas.round_bytes(metadata).div_ceil(2 * PIECES_AT_ONCE);
    let Some(current) = &mut replicas.moves.current else { return };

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
    replicas.loads.read(step, range, LoadPurpose::Move(replicas.moves.number));
}

/// Appends a piece to the copy. The log is paused once the copy has caught up.
pub(crate) fn piece_read(
    metadata: &Metadata,
    replicas: &mut Replicas,
    step: &mut StepContext,
    number: u64,
    result: Result<Vec<Batch>, ReadError>,
) {
    let Some(current) = replicas.moves.numbered(number) else { return };
    let Some(piece) = current.reading.take() else { return };
    let log = current.log;

    let is_paused = !matches!(current.stage, Stage::Copying);
    if !is_paused && (follow_changes(replicas) || !moves::can_be_copied(replicas, log)) {
        return;
    }

    let mut batches = match result {
        Ok(batches) if !batches.is_empty() => batches,
        Ok(_) => return moves::copy_failed(replicas, step, "its files lack some of its records"),
        Err(error) => return moves::copy_failed(replicas, step, &error.to_string()),
    };
    if !is_paused {
        damaged_logs::correct_epochs(replicas, step, log, &mut batches);
    }

    match append(replicas, step, batches, piece.begins_segment) {
        None => moves::copy_failed(replicas, step, "its batches do not follow each other"),
        Some(end) if !is_paused && end >= piece.flushed => pause(metadata, replicas, step),
        Some(_) => {}
    }
}

/// Appends batches to the copy, and returns its new end. Returns `None` if they do not follow it.
fn append(
    replicas: &mut Replicas,
    step: &mut StepContext,
    batches: Vec<Batch>,
    roll: bool,
) -> Option<Offset> {
    let current = replicas.moves.current.as_mut()?;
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
        begin_copy_at(replicas, step, base, None);
    }
    replicas.moves.quota.used(step.now.mono, bytes);
    write(replicas, step, StoreOp::Append { log, batches, roll });
    Some(end)
}

fn begin_copy_at(
    replicas: &mut Replicas,
    step: &mut StepContext,
    at: Offset,
    epoch: Option<LeaderEpoch>,
) {
    let Some(Move { log, has_old_batches, .. }) = replicas.moves.current else { return };

    if at > Offset(0) || has_old_batches {
        write(replicas, step, Deletion::Superseded(at, epoch).of(log));
    }
}

/// Sends an operation to the copy, and lets the move wait for it.
fn write(replicas: &mut Replicas, step: &mut StepContext, op: StoreOp) {
    let Some(current) = &mut replicas.moves.current else { return };
    current.writing += 1;

    let lane = replicas.lanes.store_copy(step, current.log, current.to, op);
    lane.note_wait(Waiter::Caller(Completion::Move(replicas.moves.number)));
}

/// Pauses the log: what is sent to its files from now on waits in the machine.
fn pause(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    if !metadata.is_ready() {
        return;
    }
    let Some(current) = &mut replicas.moves.current else { return };
    let Some(partition) = replicas.partitions.get_mut(&current.log) else { return };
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
    let lane = replicas.lanes.of_log(current.log);
    let drained = Completion::Move(replicas.moves.number);
    replicas.lanes.wait_in(step, lane, StoreOp::Tidy { logs: Vec::new() }, Waiter::Caller(drained));

    replicas.lanes.moving.iter_mut().for_each(MovingLog::pause);
}

/// Reads the next piece of the paused log, or completes the copy after the last one.
fn copy_rest(metadata: &Metadata, replicas: &mut Replicas, step: &mut StepContext) {
    let Some(current) = &mut replicas.moves.current else { return };
    let Stage::CopyingRest(paused) = &current.stage else { return };

    if current.next < paused.end {
        let bases = paused.bases.clone();
        let end = paused.end;
        return read_piece(metadata, replicas, step, &bases, end);
    }

    let Move { log, copied, .. } = *current;
    let Stage::CopyingRest(paused) = std::mem::replace(&mut current.stage, Stage::Saving) else {
        return;
    };
    let PausedState { start, end, bases, last_epoch, compacted_to, producers } = *paused;

    if copied.is_none() {
        begin_copy_at(replicas, step, end, last_epoch);
    } else if bases.contains(&end) {
        write(replicas, step, StoreOp::Append { log, batches: Vec::new(), roll: true });
    }

    write(replicas, step, StoreOp::Producers { log, at: end, table: producers });
    write(replicas, step, Deletion::BelowStart(start).of(log));
    write(replicas, step, StoreOp::Compacted { log, to: compacted_to });
    write(replicas, step, StoreOp::Tidy { logs: vec![log] });
    write(replicas, step, StoreOp::Checkpoint { clean: false });
}

/// Handles the end of an operation that a move has waited for. `is_kept` is false if a checkpoint in
/// its round has found the disk full.
pub(crate) fn operation_done(
    replicas: &mut Replicas,
    step: &mut StepContext,
    number: u64,
    is_kept: bool,
) {
    let Some(current) = replicas.moves.numbered(number) else { return };
    current.writing -= 1;
    if current.writing > 0 {
        return;
    }

    match std::mem::replace(&mut current.stage, Stage::Saving) {
        Stage::Draining(paused) => current.stage = Stage::CopyingRest(paused),
        Stage::Saving if is_kept => moves::switch(replicas),
        Stage::Saving => moves::copy_failed(replicas, step, "that disk is full"),
        other => current.stage = other,
    }
}
