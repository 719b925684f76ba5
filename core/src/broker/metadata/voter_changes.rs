//! Changes of the voters in the metadata quorum: a voter that returns with an empty disk gets its
//! vote back.
//!
//! A vote belongs to a directory. If that directory is lost, nobody knows what was promised from
//! it. So the broker first loses its vote. It gets one for its new directory when that is decided
//! and the broker has caught up. Each of these steps changes one voter, so that any majority before
//! it and any majority after it have a voter in common. The next step waits until the previous one
//! is committed (the Raft dissertation, 4.1; KIP-853, `RemoveRaftVoter` and `AddRaftVoter`).

use std::collections::BTreeMap;

use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::records::MetadataRecord;
use crate::cluster::registration::DirectoryId;
use crate::ids::BrokerId;
use crate::quorum::Quorum;

type Electorate = BTreeMap<BrokerId, DirectoryId>;

impl Cluster {
    /// Warns if a broker is configured with other voters than this one: which of them count would
    /// depend on who leads.
    pub(crate) fn compare_voter_lists(&self, step: &mut StepContext, broker: BrokerId) {
        let Some((_, report)) = self.active.as_ref().and_then(|active| active.reports.get(&broker))
        else {
            return;
        };
        let words = |ids: &mut dyn Iterator<Item = &BrokerId>| {
            ids.map(ToString::to_string).collect::<Vec<String>>().join(",")
        };
        if !report.voters.iter().eq(self.config.voters.keys()) {
            step.warn(format!(
                "quipu.voters (--voters) is {} at broker {broker}, but {} at broker {}: give all \
                 brokers the same list. Until then, no other broker gets a vote",
                words(&mut report.voters.iter()),
                words(&mut self.config.voters.keys()),
                self.me
            ));
        }
    }

    /// Returns the directory for which a broker may get a vote now. `None` if it has not caught up,
    /// or while the voters may not change.
    fn may_vote(&self, broker: BrokerId) -> Option<DirectoryId> {
        let registered =
            self.controller.image().brokers().get(&broker).filter(|r| r.is_active())?;
        let directory = registered.directory?;
        let may = self.is_to_vote(broker)
            && self.voters_may_change()
            && self.has_all_metadata(broker, directory);
        may.then_some(directory)
    }

    /// Returns whether every broker names this one in `quipu.voters`, and no operator has removed
    /// its vote. Brokers of an earlier release do not report their lists.
    fn is_to_vote(&self, broker: BrokerId) -> bool {
        let names = |voters: &[BrokerId]| voters.contains(&broker);
        let reports = self.active.iter().flat_map(|active| active.reports.iter());
        let mut live = reports.filter(|(id, _)| self.controller.image().is_active(**id));
        self.config.voters.contains_key(&broker)
            && !self.controller.draft().is_removed_voter(broker)
            && live.all(|(_, (_, report))| names(&report.voters))
    }

    /// Returns whether the voters may change now: no other change may be pending. Only a leader
    /// that has committed something in its epoch knows that.
    pub(crate) fn voters_may_change(&self) -> bool {
        let image = self.controller.image();
        let draft = self.controller.draft();
        let leads = self.quorum.as_ref().filter(|quorum| quorum.is_leader()).map(Quorum::epoch);
        image.voters() == draft.voters() && leads == Some(self.controller.position().1)
    }

    /// Returns whether all committed metadata is on a broker's disk.
    pub(crate) fn has_all_metadata(&self, broker: BrokerId, directory: DirectoryId) -> bool {
        let (known, _) = self.controller.position();
        let mut heard = self.quorum.iter().flat_map(Quorum::progress);
        heard.any(|(id, p)| id == broker && p.directory == directory && p.flushed >= known)
    }

    /// Gives an active broker the vote that the configs assign to it, one step with each heartbeat.
    pub(crate) fn give_back_vote(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        broker: BrokerId,
    ) {
        let Some(cluster_id) = self.image().cluster_id().map(str::to_owned) else {
            return;
        };
        let Some(directory) = self.may_vote(broker) else { return };
        let Some((voters, why)) = next_electorate(self.image().voters(), broker, directory) else {
            return;
        };
        step.info(format!("broker {broker} {why}"));
        self.decide(logs, step, vec![MetadataRecord::QuorumFormed { cluster_id, voters }]);
    }
}

/// Returns the voters after the next step towards this vote, and a description of the step. `None`
/// if there is nothing to do.
fn next_electorate(
    voters: &Electorate,
    broker: BrokerId,
    directory: DirectoryId,
) -> Option<(Electorate, &'static str)> {
    let mut next = voters.clone();
    match next.remove(&broker) {
        Some(known) if known == directory => None,
        Some(_) => Some((
            next,
            "has returned with another log directory: the vote of the previous directory is \
             removed",
        )),
        None => {
            next.insert(broker, directory);
            Some((next, "has all metadata on its disk: it gets a vote"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vote_moves_to_another_directory_in_two_steps() {
        let b = BrokerId;
        let old = [7; 16];
        let new = [8; 16];
        let voters = Electorate::from([(b(1), [1; 16]), (b(2), [2; 16]), (b(3), old)]);
        assert_eq!(next_electorate(&voters, b(3), old), None);
        let (without, _) = next_electorate(&voters, b(3), new).unwrap();
        assert_eq!(without.keys().copied().collect::<Vec<_>>(), [b(1), b(2)]);
        let (with, _) = next_electorate(&without, b(3), new).unwrap();
        assert_eq!(with, Electorate::from([(b(1), [1; 16]), (b(2), [2; 16]), (b(3), new)]));
        assert_eq!(next_electorate(&with, b(3), new), None);
    }
}
