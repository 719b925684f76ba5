//! Answers to other nodes that fetch the metadata log or its snapshot.

use quipu_log::log::ForReplica;
use quipu_metadata::Metadata;
use quipu_metadata::quorum::messages::{Body, Message, Piece, QuorumAnswer};
use quipu_metadata::quorum::{ServingPiece, ServingRecords};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::record::Batch;
use quipu_replicas::MetadataStore;
use quipu_step::interface::Effect;
use quipu_step::log_line::Subject;
use quipu_step::peer::message::PeerMessage;
use quipu_step::step_context::StepContext;
use quipu_storage::error::ReadError;

use crate::metadata_log::{MetadataLog, snapshots};

/// The sizes in bytes of the smallest and the largest piece of a snapshot in one answer.
const PIECES: (u64, u64) = (256, 1 << 20);

/// A piece is this fraction of the bytes appended between two snapshots. With Kafka's default, that
/// gives the largest piece.
const PIECES_BETWEEN: u64 = 20;

/// Answers another node's fetch.
pub(crate) fn answer_metadata_fetch(
    metadata: &Metadata,
    replicas: &mut dyn MetadataStore,
    step: &mut StepContext,
    serving: ServingRecords,
) {
    let log = replicas.metadata_log();
    if serving.from < log.start() {
        // The log was trimmed in the meantime. The next fetch is answered with the snapshot.
        return;
    }

    match log.read_for_replica(serving.from, metadata.bounds().metadata_fetch_bytes) {
        ForReplica::Held(batches) => serve(step, serving, batches),
        ForReplica::OnDisk(range) => replicas.read_metadata_for(step, range, serving),
    }
}

/// Answers another node's fetch with records from disk. If this broker does not lead any more,
/// the epoch shows it.
pub(crate) fn metadata_read(
    metadata: &Metadata,
    replicas: &mut dyn MetadataStore,
    metadata_log: &mut MetadataLog,
    step: &mut StepContext,
    serving: ServingRecords,
    result: Result<Vec<Batch>, ReadError>,
) {
    let why = match result {
        Ok(batches) => return serve(step, serving, batches),
        Err(why) => why,
    };

    step.warn(
        Subject::broker(serving.to)
            .line(format!("the metadata log cannot be read for broker {}: {why}", serving.to)),
    );

    // A snapshot gets the node past damaged records. If none is new enough, the next fetch finds one.
    if matches!(why, ReadError::Damaged(_)) {
        match metadata_log.snapshots.newest().filter(|of| of.end > serving.from) {
            Some(of) => answer(step, &serving, QuorumAnswer::Snapshot(of)),
            None => snapshots::keep_own_snapshot(metadata, replicas, metadata_log, step),
        }
    }
}

fn serve(step: &mut StepContext, serving: ServingRecords, batches: Vec<Batch>) {
    answer(step, &serving, QuorumAnswer::Records { batches, high: serving.high });
}

fn answer(step: &mut StepContext, serving: &ServingRecords, answer: QuorumAnswer) {
    let &ServingRecords { to, correlation, epoch, .. } = serving;
    send(step, to, Message { correlation, epoch, body: Body::Answer(answer) });
}

pub(crate) fn send(step: &mut StepContext, to: BrokerId, message: Message) {
    step.emit(Effect::Send { to, message: PeerMessage::Quorum(message) });
}

/// Answers another node's request for a piece of the newest snapshot.
pub(crate) fn serve_piece(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    step: &mut StepContext,
    serving: ServingPiece,
) {
    let Some(newest) = &metadata_log.snapshots.newest else { return };
    let whole = newest.bytes.len() as u64;
    let answer = if newest.of == serving.of && serving.from < whole {
        let most = (metadata.config().snapshot_bytes / PIECES_BETWEEN).clamp(PIECES.0, PIECES.1);
        let range = serving.from as usize..serving.from.saturating_add(most).min(whole) as usize;
        let bytes = newest.bytes[range].to_vec();
        QuorumAnswer::Piece(Piece {
            of: newest.of,
            from: serving.from,
            whole,
            crc: newest.crc,
            bytes,
        })
    } else {
        QuorumAnswer::Snapshot(newest.of)
    };

    let ServingPiece { to, correlation, epoch, .. } = serving;
    send(step, to, Message { correlation, epoch, body: Body::Answer(answer) });
}
