//! How far this node has come with a recovery of the quorum, and whether it may recover.

use std::collections::BTreeMap;

use quipu_metadata::quorum::Voters;
use quipu_metadata::quorum::recovery_messages::NodeState;
use quipu_metadata::quorum::snapshot_pieces::Gathering;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, Offset};
use quipu_protocol::time::Instant;

/// The stages of a recovery.
#[derive(Debug, Default)]
pub(crate) enum Recovery {
    /// None is wanted, or a leader has committed records in this run.
    #[default]
    Unneeded,
    /// The node looks at the others, and takes part in elections as usual.
    Surveying(Survey),
    /// It is the only voter. No log that it knows of is beyond this leader epoch.
    Decided(LeaderEpoch),
    /// Its log says so.
    Recorded,
}

/// What the other nodes have answered.
#[derive(Debug)]
pub(crate) struct Survey {
    /// The time until which they are awaited.
    pub(crate) until: Instant,
    /// The newest answer of each, with its time.
    pub(crate) nodes: BTreeMap<BrokerId, (Instant, NodeState)>,
    /// The newer metadata that is being fetched.
    pub(crate) fetching: Option<Gathering>,
    /// The last obstacle that was logged.
    pub(crate) obstacle: Option<Obstacle>,
}

/// Why a node does not recover the quorum now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error("broker {0} knows a leader of the quorum; check the links to it")]
    Leader(BrokerId),
    #[error("a majority of the voters runs, and can elect a leader")]
    Majority,
    #[error("broker {0} recovers it")]
    OtherNode(BrokerId),
    #[error("no running node has any metadata")]
    NoMetadata,
    #[error("not all voters are copies")]
    NotAllCopies,
}

/// Checks that no quorum can work, and that it is this node's turn. `nodes` has all that run.
pub(crate) fn may_recover(
    me: BrokerId,
    voters: &Voters,
    nodes: &BTreeMap<BrokerId, NodeState>,
) -> Result<(), Obstacle> {
    let first =
        |test: fn(&NodeState) -> bool| nodes.iter().find(|(_, it)| test(it)).map(|(id, _)| *id);
    let can_vote = |id: &BrokerId| {
        let directory = nodes.get(id).and_then(|node| node.votes_with);
        directory.is_some() && directory == voters.directory(*id)
    };

    if let Some(node) = first(|it| it.has_leader) {
        return Err(Obstacle::Leader(node));
    }
    // An operator may know that the only voter is an older copy, so its own vote is no obstacle then.
    let is_told_alone = voters.ids() == [me] && first(|it| it.is_told_to_recover) == Some(me);
    if !is_told_alone && voters.are_majority(voters.nodes().filter(can_vote).count()) {
        return Err(Obstacle::Majority);
    }
    first(|it| it.log_end.end > Offset(0)).ok_or(Obstacle::NoMetadata)?;

    match first(|it| it.is_told_to_recover).or_else(|| newest_of_copies(voters, nodes)) {
        Some(chosen) if chosen == me => Ok(()),
        Some(other) => Err(Obstacle::OtherNode(other)),
        None => Err(Obstacle::NotAllCopies),
    }
}

/// Returns the voter with the longest log, if all voters run on copies.
fn newest_of_copies(voters: &Voters, nodes: &BTreeMap<BrokerId, NodeState>) -> Option<BrokerId> {
    let copy = |id| nodes.get(&id).filter(|node| node.is_copy).map(|node| (node.log_end, id));
    let copies: Vec<_> = voters.nodes().map(copy).collect::<Option<_>>()?;

    copies.into_iter().max().map(|(_, id)| id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_log::replica::divergence::OffsetAndEpoch;

    const VOTER: NodeState = NodeState {
        epoch: LeaderEpoch(1),
        log_end: OffsetAndEpoch { epoch: LeaderEpoch(1), end: Offset(9) },
        newest_leader_epoch: LeaderEpoch(0),
        votes_with: Some([1; 16]),
        has_leader: false,
        is_told_to_recover: false,
        is_copy: false,
    };
    const TOLD: NodeState = NodeState { is_told_to_recover: true, ..VOTER };
    const WIPED: NodeState = NodeState { votes_with: Some([2; 16]), ..VOTER };
    const OLDER_COPY: NodeState = NodeState { is_copy: true, ..WIPED };

    /// Returns the verdict of one of three voters, of which the first ones run.
    fn check(me: i32, running: &[NodeState]) -> Result<(), Obstacle> {
        let voters = Voters::Formed((1..=3).map(|id| (BrokerId(id), [1; 16])).collect());
        may_recover(
            BrokerId(me),
            &voters,
            &(1..).map(BrokerId).zip(running.iter().copied()).collect(),
        )
    }

    #[test]
    fn flag_acts_only_without_a_majority_or_a_leader() {
        assert_eq!(check(1, &[TOLD, WIPED]), Ok(()));
        assert_eq!(check(1, &[TOLD, VOTER]), Err(Obstacle::Majority));
        assert_eq!(
            check(1, &[TOLD, NodeState { has_leader: true, ..WIPED }]),
            Err(Obstacle::Leader(BrokerId(2)))
        );
    }

    #[test]
    fn copy_of_the_only_voter_recovers_only_without_its_vote() {
        let voters = Voters::Formed([(BrokerId(1), [1; 16])].into());
        let check = |node| may_recover(BrokerId(1), &voters, &[(BrokerId(1), node)].into());

        assert_eq!(check(NodeState { is_copy: true, ..VOTER }), Err(Obstacle::Majority));
        assert_eq!([OLDER_COPY, TOLD].map(check), [Ok(()), Ok(())]);
    }

    #[test]
    fn only_one_of_two_flags_acts() {
        let nodes = [TOLD, NodeState { is_told_to_recover: true, ..WIPED }];
        assert_eq!([1, 2].map(|me| check(me, &nodes).is_ok()), [true, false]);
    }

    #[test]
    fn copies_recover_only_if_all_voters_are_copies() {
        assert_eq!([1, 2, 3].map(|me| check(me, &[OLDER_COPY; 3]).is_ok()), [false, false, true]);
        assert_eq!(check(2, &[OLDER_COPY; 2]), Err(Obstacle::NotAllCopies));
        assert_eq!(check(2, &[OLDER_COPY, OLDER_COPY, WIPED]), Err(Obstacle::NotAllCopies));
    }
}
