//! The health of the topics that a user may not describe. A broker judges them, and tells the user
//! only numbers.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::health::code::Code;
use crate::health::finding::{Finding, MIN_INSYNC, finding};
use crate::text::counted;

/// The partitions that ACLs hide from the user who has asked for a status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HiddenTopics {
    /// The number of these partitions.
    pub partitions: usize,
    /// The number of their replicas on each broker.
    pub replicas: BTreeMap<i32, usize>,
    /// The number of them that each broker leads.
    pub leaders: BTreeMap<i32, usize>,
    /// Those without a leader.
    pub leaderless: Affected,
    /// Those with fewer in-sync replicas than `min.insync.replicas`, so that writes are refused. This
    /// and the next field include the topics of which only the configs are hidden.
    pub under_min_isr: Affected,
    /// Those with fewer replicas than `min.insync.replicas`.
    pub too_few_replicas: Affected,
    /// The others with a replica that is out of sync.
    pub under_replicated: Affected,
}

/// Partitions that have the same problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Affected {
    /// Their number.
    pub partitions: usize,
    /// The brokers that they lack.
    pub brokers: BTreeSet<i32>,
}

impl Affected {
    /// Adds a partition that lacks these brokers.
    pub fn add(&mut self, brokers: impl IntoIterator<Item = i32>) {
        self.partitions += 1;
        self.brokers.extend(brokers);
    }
}

impl HiddenTopics {
    pub(super) fn findings(&self) -> impl Iterator<Item = Finding> {
        let all = [
            (&self.leaderless, Code::NoLeader, "no leader".to_owned()),
            (&self.under_min_isr, Code::UnderMinIsr, format!("under {MIN_INSYNC}")),
            (
                &self.too_few_replicas,
                Code::UnderMinIsr,
                format!("fewer replicas than {MIN_INSYNC}"),
            ),
            (&self.under_replicated, Code::UnderReplicated, "under-replicated".to_owned()),
        ];

        all.into_iter().filter(|(affected, ..)| affected.partitions > 0).map(
            |(affected, code, what)| {
                let text = format!(
                    "{} of topics that this user may not describe in full: {what}. A user with \
                     Describe and DescribeConfigs on all topics gets their names and the remedy",
                    counted(affected.partitions, "partition")
                );
                finding(code, affected.brokers.iter().copied().collect(), text)
            },
        )
    }
}
