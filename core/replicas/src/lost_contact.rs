//! What a broker knows of its followers while no controller answers it.

use std::collections::BTreeSet;

use quipu_log::replica::Role;
use quipu_protocol::ids::BrokerId;

use crate::replica::Replica;

/// The state of a broker that no controller has answered for some time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LostContact {
    /// This broker, and the followers that still fetch from it.
    pub(crate) present: BTreeSet<BrokerId>,
    /// Whether a partition that it leads is in doubt.
    pub(crate) has_doubts: bool,
}

impl LostContact {
    /// Returns whether another broker may lead a partition that this one believes to lead.
    pub(crate) fn doubts(&self, partition: &Replica) -> bool {
        matches!(&partition.role, Role::Leads(leading) if !leading.isr().is_subset(&self.present))
    }
}
