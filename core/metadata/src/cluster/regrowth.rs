//! The replicas and voters that a restored or a small cluster gets as brokers join it.

use std::collections::BTreeMap;

use quipu_protocol::ids::TopicId;
use serde::{Deserialize, Serialize};

/// What a cluster is to have, as far as it has less.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regrowth {
    /// Whether a restore has written this metadata.
    pub is_restored: bool,
    /// The number of voters, or 0.
    pub voters: usize,
    /// The replication factors of restored topics, and of those that were created with the default.
    pub factors: BTreeMap<TopicId, usize>,
}

impl Regrowth {
    pub(super) fn reached(&mut self, topic: Option<TopicId>) {
        match topic {
            Some(topic) => drop(self.factors.remove(&topic)),
            None => self.voters = 0,
        }
    }
}
