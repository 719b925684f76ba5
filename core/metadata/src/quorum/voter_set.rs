//! The voters of the metadata quorum, and how many votes are needed.
//!
//! A voter is a node *and* the directory of its log. A node that returns with a wiped disk has
//! forgotten its votes and its acknowledged records. So it is a different voter, without a vote
//! until the log adds it (KIP-853).
//!
//! The log lists these directories. While the log is empty, a wiped disk cannot be distinguished
//! from a new one. So the first leader needs the votes of all nodes, and the first record lists the
//! directories that have voted.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::ids::{BrokerId, Offset};
use serde::{Deserialize, Serialize};

/// A node with the directory of its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Voter {
    /// The node.
    pub id: BrokerId,
    /// The id of its directory, which is created with the directory.
    pub directory: [u8; 16],
}

/// The voters of a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Voters {
    /// The quorum is not formed yet. The first election needs the votes of all these nodes.
    Forming(BTreeSet<BrokerId>),
    /// The quorum is formed. Elections need a majority of these voters, listed with their
    /// directories.
    Formed(BTreeMap<BrokerId, [u8; 16]>),
}

impl Voters {
    /// Returns whether this node is a voter with this directory.
    pub fn holds(&self, voter: Voter) -> bool {
        match self {
            Voters::Forming(ids) => ids.contains(&voter.id),
            Voters::Formed(all) => all.get(&voter.id) == Some(&voter.directory),
        }
    }

    /// Returns the directory of a voter, once the quorum is formed.
    pub fn directory(&self, id: BrokerId) -> Option<[u8; 16]> {
        match self {
            Voters::Forming(_) => None,
            Voters::Formed(all) => all.get(&id).copied(),
        }
    }

    /// Returns the ids of all voters.
    pub fn ids(&self) -> Vec<BrokerId> {
        self.nodes().collect()
    }

    /// Returns the ids of all voters except one.
    pub fn others(&self, than: BrokerId) -> Vec<BrokerId> {
        self.nodes().filter(|id| *id != than).collect()
    }

    /// Iterates over the ids of all voters.
    pub fn nodes(&self) -> impl Iterator<Item = BrokerId> + '_ {
        let (forming, formed) = match self {
            Voters::Forming(ids) => (Some(ids), None),
            Voters::Formed(all) => (None, Some(all)),
        };
        forming
            .into_iter()
            .flatten()
            .copied()
            .chain(formed.into_iter().flat_map(BTreeMap::keys).copied())
    }

    /// Returns how many votes are needed to elect a leader.
    pub fn needed(&self) -> usize {
        match self {
            Voters::Forming(ids) => ids.len(),
            Voters::Formed(all) => all.len() / 2 + 1,
        }
    }

    /// Returns whether this many voters are a majority. This is enough to keep a leader and to
    /// commit, but not to elect the first leader.
    pub fn are_majority(&self, count: usize) -> bool {
        let all = match self {
            Voters::Forming(ids) => ids.len(),
            Voters::Formed(all) => all.len(),
        };
        count > all / 2
    }

    /// Returns the offset that a majority of voters has reached. `of` returns the offset of one
    /// voter.
    pub fn majority(&self, of: impl Fn(BrokerId) -> Offset) -> Offset {
        let mut all: Vec<Offset> = self.ids().into_iter().map(of).collect();
        all.sort_unstable_by(|a, b| b.cmp(a));
        all.get(all.len() / 2).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(id: i32, directory: u8) -> Voter {
        Voter { id: BrokerId(id), directory: [directory; 16] }
    }

    fn formed(count: i32) -> Voters {
        Voters::Formed((1..=count).map(|id| (BrokerId(id), [id as u8; 16])).collect())
    }

    #[test]
    fn wiped_directory_has_no_vote_in_a_formed_quorum() {
        assert!(formed(3).holds(voter(2, 2)));
        assert!(!formed(3).holds(voter(2, 9)), "the same node, another directory");
        assert!(!formed(3).holds(voter(4, 4)));
        let forming = Voters::Forming([1, 2, 3].map(BrokerId).into());
        assert!(forming.holds(voter(2, 9)), "nobody knows the directories yet");
    }

    #[test]
    fn first_leader_needs_all_votes_and_later_ones_a_majority() {
        assert_eq!(Voters::Forming([1, 2, 3].map(BrokerId).into()).needed(), 3);
        assert_eq!([1, 2, 3, 4, 5].map(|n| formed(n).needed()), [1, 2, 2, 3, 3]);
        assert_eq!([1, 2, 3].map(|count| formed(4).are_majority(count)), [false, false, true]);
    }

    #[test]
    fn majority_offset_is_the_median() {
        let marks = |offsets: &'static [i64]| {
            formed(offsets.len() as i32).majority(|id| Offset(offsets[id.0 as usize - 1])).0
        };
        assert_eq!(marks(&[7]), 7);
        assert_eq!(marks(&[7, 3]), 3, "two of two");
        assert_eq!(marks(&[7, 3, 5]), 5);
        assert_eq!(marks(&[9, 1, 7, 3]), 3, "three of four");
        assert_eq!(marks(&[9, 1, 7, 3, 8]), 7);
    }
}
