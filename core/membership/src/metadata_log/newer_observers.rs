//! The observers that keep voters on copies from electing a leader.
//!
//! An observer that was not restored has metadata and records from after the backup. If the copies
//! went on without it, they would write others in the same epochs, and no replica could tell the two
//! histories apart. So they go on only by a recovery of the quorum, which skips those epochs.

use std::collections::BTreeMap;

use quipu_metadata::Metadata;
use quipu_metadata::quorum::Voters;
use quipu_metadata::quorum::recovery_messages::NodeState;
use quipu_protocol::ids::BrokerId;

/// Returns the other registered nodes that have no vote.
pub(crate) fn observers<'a>(
    metadata: &'a Metadata,
    voters: &'a Voters,
) -> impl Iterator<Item = BrokerId> + 'a {
    let registered = metadata.draft().brokers().keys().copied();

    registered.filter(|id| *id != metadata.me() && !is_voter(voters, *id))
}

/// Returns the `expected` observers that have not answered, and all that have more metadata than
/// the voters. `nodes` has the answers. None is awaited if originals are a majority of the voters.
/// A node that is `leaving` the voters still stands for election, so its log counts as theirs.
pub(crate) fn awaited_by_copies(
    voters: &Voters,
    leaving: Option<BrokerId>,
    expected: impl Iterator<Item = BrokerId>,
    nodes: &BTreeMap<BrokerId, NodeState>,
) -> Vec<BrokerId> {
    let running = || voters.nodes().filter_map(|id| Some((id, nodes.get(&id)?)));
    let originals =
        running().filter(|(id, node)| !node.is_copy && node.votes_with == voters.directory(*id));
    if voters.are_majority(originals.count()) {
        return Vec::new();
    }

    let candidates = running().map(|(_, node)| node).chain(leaving.and_then(|id| nodes.get(&id)));
    let newest = candidates.map(|node| node.log_end).max();
    let newer = nodes.iter().filter(|(_, node)| Some(node.log_end) > newest).map(|(id, _)| *id);

    expected.filter(|id| !nodes.contains_key(id)).chain(newer).collect()
}

fn is_voter(voters: &Voters, id: BrokerId) -> bool {
    voters.nodes().any(|voter| voter == id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_log::replica::divergence::OffsetAndEpoch;
    use quipu_protocol::ids::{LeaderEpoch, Offset};

    const OBSERVER: BrokerId = BrokerId(4);
    const ORIGINAL: NodeState = NodeState {
        epoch: LeaderEpoch(1),
        log_end: OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(9) },
        newest_leader_epoch: LeaderEpoch(0),
        votes_with: Some([1; 16]),
        has_leader: false,
        is_told_to_recover: false,
        is_copy: false,
    };
    const COPY: NodeState = NodeState { is_copy: true, ..ORIGINAL };
    const NEWER: NodeState = NodeState {
        log_end: OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(10) },
        ..ORIGINAL
    };

    /// Returns whom three voters await, given the answers of the first nodes.
    fn awaited(answers: &[NodeState]) -> Vec<BrokerId> {
        let voters = Voters::Formed((1..=3).map(|id| (BrokerId(id), [1; 16])).collect());
        let nodes = (1..).map(BrokerId).zip(answers.iter().copied()).collect();

        awaited_by_copies(&voters, None, [OBSERVER].into_iter(), &nodes)
    }

    #[test]
    fn copies_await_an_absent_or_newer_observer() {
        assert_eq!(awaited(&[COPY, COPY, ORIGINAL]), [OBSERVER]);
        assert_eq!(awaited(&[COPY, COPY, COPY, NEWER]), [OBSERVER]);
        assert_eq!(awaited(&[COPY, COPY, COPY, ORIGINAL]), []);
        assert_eq!(awaited(&[COPY, COPY, NEWER, NEWER]), []);
    }

    #[test]
    fn majority_of_originals_awaits_nobody() {
        let wiped = NodeState { votes_with: Some([2; 16]), ..ORIGINAL };

        assert_eq!(awaited(&[COPY, ORIGINAL, ORIGINAL]), []);
        assert_eq!(awaited(&[COPY, ORIGINAL, wiped]), [OBSERVER]);
    }
}
