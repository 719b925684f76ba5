//! What a broker can vouch for while no controller answers it.
//!
//! The quorum may be down, or may have given this broker's partitions to others. A leader knows
//! that it still leads only while all its in-sync followers fetch from it.

use std::collections::BTreeSet;

use crate::ids::BrokerId;
use crate::replica::{Partition, Role};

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
    pub(crate) fn doubts<W, P>(&self, partition: &Partition<W, P>) -> bool {
        matches!(&partition.role, Role::Leads(leading) if !leading.isr().is_subset(&self.present))
    }

    /// Returns whether other brokers may have better metadata. If all followers still fetch, the
    /// quorum has fenced nobody, and is down for them too.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.has_doubts || self.present.len() == 1
    }
}
