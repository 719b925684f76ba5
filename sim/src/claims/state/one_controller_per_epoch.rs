//! M2: an epoch of the metadata quorum has at most one leader, over all restarts of all brokers.

use std::collections::{BTreeMap, BTreeSet};

use quipu_metadata::quorum::conflict::Conflict;
use quipu_step::interface::{Effect, Note};

use crate::claims::{Claim, Cluster, Verdict};
use crate::committed_metadata::CommittedMetadata;
use crate::scene::Scene;

/// The claim.
pub struct OneControllerPerEpoch {
    /// The leader of each epoch: the broker, and which run of its process.
    leaders: Leaders,
    lives: Vec<u64>,
    /// Brokers that may have forgotten whom they voted for. If one of them has a vote, an epoch may
    /// have two leaders.
    mute: BTreeSet<usize>,
}

type Leaders = BTreeMap<i32, (usize, u64)>;

impl OneControllerPerEpoch {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> OneControllerPerEpoch {
        OneControllerPerEpoch {
            leaders: Leaders::new(),
            lives: vec![0; servers],
            mute: BTreeSet::new(),
        }
    }

    fn is_mute(&self, metadata: &CommittedMetadata) -> bool {
        self.mute.iter().any(|server| metadata.may_vote(*server))
    }
}

impl Claim for OneControllerPerEpoch {
    fn id(&self) -> &'static str {
        "M2"
    }

    fn says(&self) -> &'static str {
        "an epoch of the quorum has at most one leader"
    }

    fn forgets(&mut self, server: usize) {
        self.mute.insert(server);
    }

    fn told_among(&mut self, _: &Scene<'_>, cluster: &Cluster<'_>, effect: &Effect) -> Verdict {
        match effect {
            Effect::Note(Note::QuorumConflict(conflict @ Conflict::TwoLeaders { .. }))
                if !self.is_mute(cluster.metadata) =>
            {
                Err(conflict.to_string())
            }
            _ => Ok(()),
        }
    }

    fn stepped_among(&mut self, scene: &Scene<'_>, cluster: &Cluster<'_>) -> Verdict {
        match scene.broker.quorum() {
            Some(quorum) if quorum.leads && !self.is_mute(cluster.metadata) => {
                leads(&mut self.leaders, quorum.epoch.0, (scene.server, self.lives[scene.server]))
            }
            _ => Ok(()),
        }
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.lives[server] += 1;
    }
}

fn leads(leaders: &mut Leaders, epoch: i32, who: (usize, u64)) -> Verdict {
    let first = *leaders.entry(epoch).or_insert(who);
    if first == who {
        return Ok(());
    }
    let name = |(server, life): (usize, u64)| format!("broker {} in its run {life}", server + 1);
    Err(format!("epoch {epoch} is led by {}, and was led by {}", name(who), name(first)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_leader_of_an_epoch_breaks_the_claim() {
        let mut leaders = Leaders::new();
        assert!(leads(&mut leaders, 3, (0, 0)).is_ok());
        assert!(leads(&mut leaders, 3, (1, 0)).is_err());
        assert!(leads(&mut leaders, 3, (0, 1)).is_err());
    }

    #[test]
    fn each_epoch_may_have_its_own_leader() {
        let mut leaders = Leaders::new();
        assert!(leads(&mut leaders, 3, (0, 0)).is_ok() && leads(&mut leaders, 4, (1, 0)).is_ok());
        assert!(leads(&mut leaders, 3, (0, 0)).is_ok());
    }
}
