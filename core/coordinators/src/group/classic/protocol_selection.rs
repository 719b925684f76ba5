//! The vote of the members on the protocol of their group, such as the assignor.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::group::classic::members::Roster;

impl Roster {
    /// Returns whether all members support a protocol.
    fn all_speak(&self, protocol: &str) -> bool {
        self.members.values().all(|member| member.metadata(Some(protocol)).is_some())
    }

    /// Returns whether one of these protocols is supported by all members.
    pub(crate) fn shares(&self, protocols: &[(String, Bytes)]) -> bool {
        protocols.iter().any(|(name, _)| self.all_speak(name))
    }

    /// Selects the protocol of the next generation: of those that all members support, the one that
    /// most members prefer. If several have equal votes, the first by name is selected, so the
    /// result is deterministic (Kafka depends on its hash map's order).
    pub(crate) fn select_protocol(&self) -> Option<String> {
        let first = self.members.values().next()?;
        let names = first.protocols.iter().map(|(name, _)| name.as_str());
        let shared: BTreeSet<&str> = names.filter(|name| self.all_speak(name)).collect();
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();

        for member in self.members.values() {
            let best =
                member.protocols.iter().map(|(name, _)| name.as_str()).find(|n| shared.contains(n));
            if let Some(best) = best {
                *votes.entry(best).or_default() += 1;
            }
        }

        let most = votes.values().max()?;
        votes.iter().find(|(_, count)| *count == most).map(|(name, _)| (*name).to_owned())
    }
}
