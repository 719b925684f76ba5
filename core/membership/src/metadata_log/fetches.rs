//! Answers to other nodes that fetch the metadata log or its snapshot.

use quipu_log::log::ForReplica;
use quipu_metadata::Metadata;
use quipu_metadata::quorum::messages::{Body, Message, Piece, QuorumAnswer};
use quipu_metadata::quorum::{ServingPiece, ServingRecords};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::record::Batch;
use quipu_replicas::Replicas;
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
    replicas: &mut Replicas,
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
    replicas: &mut Replicas,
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

    if matches!(why, ReadError::Damaged(_)) {
        serve_snapshot_instead(metadata, replicas, metadata_log, step, serving);
    }
}

/// Gets a node past damaged records with a snapshot. If none is new enough, this stores one for the
/// next fetch.
fn serve_snapshot_instead(
    metadata: &Metadata,
    replicas: &mut Replicas,
    metadata_log: &mut MetadataLog,
    step: &mut StepContext,
    serving: ServingRecords,
) {
    let Some(of) = metadata_log.snapshots.newest().filter(|of| of.end > serving.from) else {
        return snapshots::keep_own_snapshot(metadata, replicas, metadata_log, step);
    };

    let ServingRecords { to, correlation, epoch, .. } = serving;
    send(step, to, Message { correlation, epoch, body: Body::Answer(QuorumAnswer::Snapshot(of)) });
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
        let of = newest.of;
        let from = serving.from;
        let crc = newest.crc;
        let bytes = newest.bytes[range].to_vec();
        QuorumAnswer::Piece(Piece { of, from, whole, crc, bytes })
    } else {
        QuorumAnswer::Snapshot(newest.of)
    };

    let correlation = serving.correlation;
    let epoch = serving.epoch;
    let body = Body::Answer(answer);
    send(step, serving.to, Message { correlation, epoch, body });
}

fn serve(step: &mut StepContext, serving: ServingRecords, batches: Vec<Batch>) {
    let body = Body::Answer(QuorumAnswer::Records { batches, high: serving.high });
    send(
        step,
        serving.to,
        Message { correlation: serving.correlation, epoch: serving.epoch, body },
    );
}
