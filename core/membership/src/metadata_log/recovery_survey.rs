//! The first half of a recovery of the quorum: the node looks at all others that run, and takes the
//! newest metadata that any of them has.

use std::collections::BTreeMap;
use std::ops::Bound;

use quipu_metadata::Metadata;
use quipu_metadata::quorum::messages::Piece;
use quipu_metadata::quorum::recovery_messages::{NodeState, RecoveryMessage};
use quipu_metadata::quorum::snapshot_pieces::Gathering;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogId};
use quipu_replicas::{MetadataStore, Replicas};
use quipu_step::peer::message::PeerMessage;
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::metadata_log::driver::drive_quorum;
use crate::metadata_log::newer_observers::{awaited_by_copies, observers};
use crate::metadata_log::recovery_state::{Recovery, may_recover};
use crate::metadata_log::snapshots::Kept;
use crate::metadata_log::{recovery_decision, snapshots};

/// An answer counts for so many heartbeats.
const FRESH_BEATS: i64 = 8;
/// The size of a piece of the metadata in bytes.
const PIECE_BYTES: usize = 1 << 20;

/// Asks the other nodes again, and goes on once they had their time. Each heartbeat calls this.
pub(crate) fn advance(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    if !membership.metadata_log.is_surveying() {
        return;
    }
    let Some(own) = describe(replicas, membership) else { return };
    let (Recovery::Surveying(survey), Some(quorum)) =
        (&mut membership.metadata_log.recovery, &mut membership.metadata_log.quorum)
    else {
        return;
    };

    let now = step.now.mono;
    let fresh_ms = FRESH_BEATS * metadata.config().cluster.heartbeat_ms;
    survey.nodes.retain(|_, (at, _)| now < at.after_ms(fresh_ms));
    survey.nodes.insert(metadata.me(), (now, own));

    for node in membership.lifecycle.peers().ids() {
        send(step, node, RecoveryMessage::DescribeNode);
    }

    let mut nodes: BTreeMap<BrokerId, NodeState> =
        survey.nodes.iter().map(|(id, (_, state))| (*id, *state)).collect();

    let expected = observers(metadata, quorum.voters());
    let leaving = quorum.is_leaving().then_some(metadata.me());
    let awaited = awaited_by_copies(quorum.voters(), leaving, expected, &nodes);

    if !awaited.is_empty() {
        nodes.values_mut().filter(|node| node.is_copy).for_each(|node| node.votes_with = None);
    }
    if own.is_copy {
        quorum.await_observers(awaited);
    }

    if now < survey.until || membership.metadata_log.snapshots.on_its_way.is_some() {
        return;
    }

    if let Err(obstacle) = may_recover(metadata.me(), quorum.voters(), &nodes) {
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
    } else if let Some(epoch) = recovery_decision::decide(&mut membership.metadata_log) {
        drive_quorum(metadata, replicas, membership, step, |quorum, now, _, out| {
            quorum.stand_in(now, epoch, out)
        });
    }
}

impl Membership {
    /// Handles a message of another node.
    pub fn recovery_message(
        &mut self,
        metadata: &Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
        from: BrokerId,
        message: RecoveryMessage,
    ) {
        let answer = match message {
            RecoveryMessage::DescribeNode => describe(replicas, self).map(RecoveryMessage::Node),
            RecoveryMessage::FetchMetadata(at) => {
                piece(metadata, replicas, self, at).map(RecoveryMessage::Metadata)
            }
            RecoveryMessage::Metadata(piece) => {
                take_piece(replicas, self, step, &piece).map(RecoveryMessage::FetchMetadata)
            }
            RecoveryMessage::Node(mut state) => {
                state.votes_with.take_if(|_| self.lifecycle.peers.is_older_copy(metadata, from));
                if let Recovery::Surveying(survey) = &mut self.metadata_log.recovery {
                    survey.nodes.insert(from, (step.now.mono, state));
                }
                None
            }
        };

        if let Some(answer) = answer {
            send(step, from, answer);
        }
    }
}

fn describe(replicas: &Replicas, membership: &Membership) -> Option<NodeState> {
    let quorum = membership.quorum()?;
    let would_vote = quorum.has_wait_limit() || quorum.awaited_voters().is_empty();

    Some(NodeState {
        epoch: quorum.epoch(),
        log_end: quorum.log_end(replicas.log(LogId::METADATA)?),
        newest_leader_epoch: newest_leader_epoch(replicas),
        votes_with: would_vote.then_some(membership.lifecycle.identity().directory_id),
        has_leader: quorum.has_leader()
            || matches!(membership.metadata_log.recovery, Recovery::Decided(_)),
        is_told_to_recover: membership.metadata_log.is_surveying()
            && membership.metadata_log.options.recover_quorum,
        is_copy: replicas.found().is_copy(),
    })
}

fn newest_leader_epoch(replicas: &Replicas) -> LeaderEpoch {
    let unopened = replicas.found().logs().filter_map(|it| Some(it.epochs.last()?.epoch));
    let open = replicas.range(Bound::Unbounded).map(|it| it.epoch);

    unopened.chain(open).max().unwrap_or_default()
}

/// Returns a piece of the snapshot of this node's whole log.
fn piece(
    metadata: &Metadata,
    replicas: &Replicas,
    membership: &mut Membership,
    from: u64,
) -> Option<Piece> {
    let of = membership.quorum()?.log_end(replicas.log(LogId::METADATA)?);

    membership.metadata_log.offered.take_if(|kept| kept.of != of);
    let kept = membership
        .metadata_log
        .offered
        .get_or_insert_with(|| Kept::new(of, metadata.encode_draft().into()));
    let bytes = kept.bytes.get(usize::try_from(from).ok()?..)?.chunks(PIECE_BYTES).next()?.to_vec();

    Some(Piece { of, from, whole: kept.bytes.len() as u64, crc: kept.crc, bytes })
}

/// Adds a piece, and stores the metadata once it is complete. Returns the next byte to ask for.
fn take_piece(
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
    piece: &Piece,
) -> Option<u64> {
    let Recovery::Surveying(survey) = &mut membership.metadata_log.recovery else { return None };
    let fetching =
        survey.fetching.as_mut().filter(|it| !it.whole && it.bytes.len() as u64 == piece.from)?;

    match fetching.take(piece) {
        Ok(false) => return Some(fetching.bytes.len() as u64),
        Ok(true) => {
            fetching.whole = true;
            let bytes = std::mem::take(&mut fetching.bytes);
            snapshots::keep_fetched_snapshot(
                replicas,
                &mut membership.metadata_log,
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
