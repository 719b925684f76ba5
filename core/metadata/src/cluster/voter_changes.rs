//! The voters that operators have added and removed. They take precedence over `quipu.voters`, so
//! that list never has to be edited.

use std::collections::BTreeSet;

use quipu_protocol::ids::BrokerId;

use crate::cluster::features::FeatureLevel;
use crate::cluster::image::MetadataImage;

/// The level from which on the image has the added voters. Every release must replay older records alike.
const ADDED_VOTERS_LEVEL: FeatureLevel = FeatureLevel(12);

impl MetadataImage {
    /// Returns whether an operator has removed this voter.
    pub fn is_removed_voter(&self, broker: BrokerId) -> bool {
        self.removed_voters.contains(&broker)
    }

    /// Returns whether an operator has added this voter.
    pub fn is_added_voter(&self, broker: BrokerId) -> bool {
        self.added_voters.contains(&broker)
    }

    /// Returns the brokers that are to vote, if `quipu.voters` names these.
    pub fn expected_voters(&self, listed: impl Iterator<Item = BrokerId>) -> BTreeSet<BrokerId> {
        let all = listed.chain(self.added_voters.iter().copied());
        all.filter(|broker| !self.is_removed_voter(*broker)).collect()
    }

    pub(super) fn voter_removed(&mut self, broker: BrokerId) {
        self.removed_voters.insert(broker);
        self.added_voters.remove(&broker);
    }

    pub(super) fn voter_allowed(&mut self, broker: BrokerId) {
        self.removed_voters.remove(&broker);
        if self.level >= ADDED_VOTERS_LEVEL {
            self.added_voters.insert(broker);
        }
    }
}
