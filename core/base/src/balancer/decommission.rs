//! The decisions of `quipu cluster decommission`: when brokers are empty, and in which steps they
//! then leave. The command line and the simulator both follow them.

use crate::balancer::reasons::Exclusion;
use crate::balancer::status::BalancerStatus;

/// A quorum of so many voters survives the loss of one.
const ENOUGH_VOTERS: usize = 3;

/// A registered broker. Dedicated controllers are not among them.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its id.
    pub id: i32,
    /// Its rack.
    pub rack: Option<String>,
    /// Whether it is not fenced, and answers.
    pub is_running: bool,
}

/// How the voters change when some brokers leave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterChanges {
    /// The leaving brokers that have a vote.
    pub removed: Vec<i32>,
    /// The brokers that get a vote in their place.
    pub added: Vec<i32>,
    /// The number of voters in the end.
    pub voters_left: usize,
}

/// A request that takes an empty broker out of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Gives this broker a vote.
    AddVoter(i32),
    /// Removes its vote.
    RemoveVoter(i32),
    /// Unregisters it.
    Unregister(i32),
}

/// Somebody has ended the drain of this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cancelled(pub i32);

/// No voter would be left after this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastVoter(pub i32);

/// Returns whether the leaving brokers have no replicas any more. The controller's count includes
/// the topics that a user may not describe.
pub fn are_empty(status: &BalancerStatus, leaving: &[i32]) -> Result<bool, Cancelled> {
    let own = || status.brokers.iter().filter(|it| leaving.contains(&it.id.0));
    if let Some(broker) = own().find(|it| it.exclusion != Some(Exclusion::Draining)) {
        return Err(Cancelled(broker.id.0));
    }

    let mut sources = status.moves.iter().flat_map(|it| &it.from);
    Ok(status.plan_age_ms.is_some()
        && own().all(|it| it.totals.replicas == 0)
        && !sources.any(|id| leaving.contains(&id.0)))
}

impl VoterChanges {
    /// Chooses the running brokers that take over votes, so that three voters remain. Those in
    /// racks without a voter come first. No broker takes the place of a dedicated controller.
    pub fn plan(brokers: &[Member], voters: &[i32], leaving: &[i32]) -> Result<Self, LastVoter> {
        let broker = |id: &i32| brokers.iter().find(|it| it.id == *id);
        let (removed, staying): (Vec<i32>, Vec<i32>) =
            voters.iter().partition(|id| leaving.contains(id));
        let vacant = removed.iter().filter_map(broker).count();
        let wanted = vacant.min(ENOUGH_VOTERS.saturating_sub(staying.len()));

        let mut added: Vec<i32> = Vec::new();
        for _ in 0..wanted {
            let voting = || staying.iter().chain(&added);
            let free = brokers.iter().filter(|it| {
                it.is_running && !leaving.contains(&it.id) && voting().all(|id| *id != it.id)
            });

            let next = free
                .min_by_key(|it| voting().filter_map(broker).any(|voter| voter.rack == it.rack));
            added.extend(next.map(|it| it.id));
        }

        match (removed.first(), staying.len() + added.len()) {
            (Some(last), 0) => Err(LastVoter(*last)),
            (_, voters_left) => Ok(VoterChanges { removed, added, voters_left }),
        }
    }

    /// Returns the steps in order. New voters come first, so that a command that is interrupted
    /// leaves no fewer.
    pub fn steps(&self, leaving: &[i32]) -> Vec<Step> {
        let added = self.added.iter().copied().map(Step::AddVoter);
        let removed = self.removed.iter().copied().map(Step::RemoveVoter);

        added.chain(removed).chain(leaving.iter().copied().map(Step::Unregister)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: i32, rack: &str, is_running: bool) -> Member {
        Member { id, rack: Some(rack.into()), is_running }
    }

    #[test]
    fn running_broker_in_another_rack_votes_before_the_old_one_leaves() {
        let brokers = [
            member(1, "a", true),
            member(2, "b", true),
            member(3, "c", true),
            member(4, "a", true),
            member(5, "c", false),
            member(6, "c", true),
        ];
        let changes = VoterChanges::plan(&brokers, &[1, 2, 3], &[3]).unwrap();

        assert_eq!(
            changes.steps(&[3]),
            [Step::AddVoter(6), Step::RemoveVoter(3), Step::Unregister(3)]
        );
    }

    #[test]
    fn last_voter_stays_without_a_successor() {
        let brokers = [member(1, "a", true), member(2, "a", false)];

        assert_eq!(VoterChanges::plan(&brokers, &[1], &[1]), Err(LastVoter(1)));
    }
}
