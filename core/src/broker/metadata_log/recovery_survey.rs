//! The first half of a recovery of the quorum: the node looks at all others that run, and takes the
//! newest metadata that any of them has.

use std::collections::BTreeMap;

use crate::broker::lifecycle::phase::Phase;
use crate::broker::metadata_log::driver::drive_quorum;
use crate::broker::metadata_log::recovery_state::{Obstacle, Recovery, may_recover};
use crate::broker::metadata_log::stored_snapshots::Kept;
use crate::broker::metadata_log::{recovery_decision, snapshots};
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::ids::{BrokerId, LeaderEpoch, LogId};
use crate::peer::message::PeerMessage;
use crate::quorum::messages::Piece;
use crate::quorum::recovery_messages::{NodeState, RecoveryMessage};
use crate::quorum::snapshot_pieces::Gathering;

/// An answer counts for so many heartbeats.
const FRESH_BEATS: i64 = 8;
/// The size of a piece of the metadata in bytes.
const PIECE_BYTES: usize = 1 << 20;

/// Asks the other nodes again, and goes on once they had their time. Each heartbeat calls this.
pub(crate) fn advance(parts: &mut Parts, step: &mut StepContext) {
    if !parts.metadata_log.is_surveying() {
        return;
    }
    let Some(own) = describe(parts) else { return };
    let Parts { metadata, metadata_log, lifecycle, .. } = parts;
    let (Recovery::Surveying(survey), Some(quorum)) =
        (&mut metadata_log.recovery, &metadata_log.quorum)
    else {
        return;
    };

    let now = step.now.mono;
    let fresh_ms = FRESH_BEATS * metadata.config().cluster.heartbeat_ms;
    survey.nodes.retain(|_, (at, _)| now < at.after_ms(fresh_ms));
    survey.nodes.insert(metadata.me(), (now, own));

    let protocol = FeatureLevel::SAFEGUARDS.oldest_protocol();
    for node in lifecycle.peers().reading(protocol) {
        send(step, node, RecoveryMessage::DescribeNode);
    }
    if now < survey.until || metadata_log.snapshots.on_its_way.is_some() {
        return;
    }

    let nodes: BTreeMap<BrokerId, NodeState> =
        survey.nodes.iter().map(|(id, (_, state))| (*id, *state)).collect();
    let verdict = match lifecycle.peers().first_below(protocol) {
        Some(node) => Err(Obstacle::OlderRelease(node)),
        None => may_recover(metadata.me(), quorum.voters(), &nodes),
    };
    if let Err(obstacle) = verdict {
        if survey.obstacle.replace(obstacle) != Some(obstacle) && own.is_told_to_recover {
            step.warn(format!("--recover-quorum leaves the quorum as it is: {obstacle}"));
        }
        survey.fetching = None;
        return;
    }

    // Unasked, copies go on only with the metadata of every node.
    if !own.is_told_to_recover
        && metadata.draft().brokers().keys().any(|id| !nodes.contains_key(id))
    {
        return;
    }

    let is_newer =
        |node: &NodeState| node.log_end > own.log_end && node.log_end.end >= metadata.position().0;
    if let Some((id, node)) =
        nodes.iter().filter(|(_, it)| is_newer(it)).max_by_key(|(_, it)| it.log_end)
    {
        survey.fetching.take_if(|it| it.of != node.log_end || it.whole);
        let empty = Gathering { of: node.log_end, bytes: Vec::new(), whole: false };
        let from = survey.fetching.get_or_insert(empty).bytes.len() as u64;

        send(step, *id, RecoveryMessage::FetchMetadata(from));
    } else if let Some(epoch) = recovery_decision::decide(metadata_log) {
        drive_quorum(parts, step, |quorum, now, _, out| quorum.stand_in(now, epoch, out));
    }
}

/// Handles a message of another node.
pub(crate) fn receive(
    parts: &mut Parts,
    step: &mut StepContext,
    from: BrokerId,
    message: RecoveryMessage,
) {
    let answer = match message {
        RecoveryMessage::DescribeNode => describe(parts).map(RecoveryMessage::Node),
        RecoveryMessage::FetchMetadata(at) => piece(parts, at).map(RecoveryMessage::Metadata),
        RecoveryMessage::Metadata(piece) => {
            take_piece(parts, step, &piece).map(RecoveryMessage::FetchMetadata)
        }
        RecoveryMessage::Node(mut state) => {
            state.votes_with.take_if(|_| parts.lifecycle.is_older_copy(&parts.metadata, from));
            if let Recovery::Surveying(survey) = &mut parts.metadata_log.recovery {
                survey.nodes.insert(from, (step.now.mono, state));
            }
            None
        }
    };

    if let Some(answer) = answer {
        send(step, from, answer);
    }
}

fn describe(parts: &Parts) -> Option<NodeState> {
    let Parts { metadata_log, lifecycle, logs, .. } = parts;
    let quorum = metadata_log.quorum()?;
    let would_vote = quorum.has_wait_limit() || quorum.awaited_voters().is_empty();

    Some(NodeState {
        epoch: quorum.epoch(),
        log_end: quorum.log_end(&logs.partitions.get(&LogId::METADATA)?.log),
        newest_leader_epoch: newest_leader_epoch(logs),
        votes_with: would_vote.then_some(lifecycle.identity().directory_id),
        has_leader: quorum.has_leader() || matches!(metadata_log.recovery, Recovery::Decided(_)),
        is_told_to_recover: metadata_log.is_surveying() && metadata_log.options.recover_quorum,
        is_copy: logs.reports.is_copy(),
    })
}

fn newest_leader_epoch(logs: &Logs) -> LeaderEpoch {
    let newest = match &logs.phase {
        Phase::Starting { logs } => {
            logs.values().filter_map(|it| Some(it.epochs.last()?.epoch)).max()
        }
        _ => logs
            .partitions
            .iter()
            .filter(|(log, _)| **log != LogId::METADATA)
            .map(|(_, it)| it.epoch)
            .max(),
    };
    newest.unwrap_or_default()
}

/// Returns a piece of the snapshot of this node's whole log.
fn piece(parts: &mut Parts, from: u64) -> Option<Piece> {
    let Parts { metadata, metadata_log, logs, .. } = parts;
    let of = metadata_log.quorum()?.log_end(&logs.partitions.get(&LogId::METADATA)?.log);

    metadata_log.offered.take_if(|kept| kept.of != of);
    let kept =
        metadata_log.offered.get_or_insert_with(|| Kept::new(of, metadata.encode_draft().into()));
    let bytes = kept.bytes.get(usize::try_from(from).ok()?..)?.chunks(PIECE_BYTES).next()?.to_vec();

    Some(Piece { of, from, whole: kept.bytes.len() as u64, crc: kept.crc, bytes })
}

/// Adds a piece, and stores the metadata once it is complete. Returns the next byte to ask for.
fn take_piece(parts: &mut Parts, step: &mut StepContext, piece: &Piece) -> Option<u64> {
    let Recovery::Surveying(survey) = &mut parts.metadata_log.recovery else { return None };
    let fetching =
        survey.fetching.as_mut().filter(|it| !it.whole && it.bytes.len() as u64 == piece.from)?;

    match fetching.take(piece) {
        Ok(false) => return Some(fetching.bytes.len() as u64),
        Ok(true) => {
            fetching.whole = true;
            let bytes = std::mem::take(&mut fetching.bytes);
            snapshots::keep_fetched_snapshot(
                &mut parts.metadata_log,
                &mut parts.logs,
                step,
                piece.of,
                bytes,
            );
        }
        Err(why) => {
            step.warn(format!("{why}; it is fetched again"));
            survey.fetching = None;
        }
    }
    None
}

fn send(step: &mut StepContext, to: BrokerId, message: RecoveryMessage) {
    step.send(to, PeerMessage::Recovery(message));
}
