//! Starts the brokers of some plans with limits that refuse well-behaved clients. An operator lifts
//! them early in the load, by a rolling restart, so that the run still proves something.

use super::pair;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::{Plan, StrictLimits};
use crate::rng::Rng;

/// The percentage of suitable plans that have such limits.
const STRICT_PERCENT: u64 = 8;
/// The percentage of the limits that such a plan has.
const LIMIT_PERCENT: u64 = 30;

/// The configs, each with the values that are drawn.
const LIMITS: [(&str, &[&str]); 14] = [
    ("delete.topic.enable", &["false"]),
    ("group.consumer.max.size", &["1", "2"]),
    ("group.consumer.migration.policy", &["disabled", "upgrade", "downgrade"]),
    ("group.max.session.timeout.ms", &["500", "2000"]),
    ("group.max.size", &["1", "2"]),
    ("group.share.max.share.sessions", &["1", "2"]),
    ("group.share.max.size", &["1", "2"]),
    ("group.streams.max.size", &["1", "2"]),
    ("log.message.timestamp.after.max.ms", &["0", "100"]),
    ("log.message.timestamp.before.max.ms", &["0", "100"]),
    ("message.max.bytes", &["0", "100", "1000"]),
    ("offset.metadata.max.bytes", &["0", "1"]),
    ("quipu.max.decompressed.bytes", &["1", "1000"]),
    ("transaction.max.timeout.ms", &["1", "2000"]),
];

impl Plan {
    /// Returns the plan, sometimes with strict limits and the restarts that lift them.
    pub(super) fn with_strict_limits(mut self) -> Plan {
        let mut rng = Rng::new(self.seed ^ 0x7374_7269_6374);
        if self.has_upgrade() || !self.keeps_its_brokers() || !rng.percent(STRICT_PERCENT) {
            return self;
        }

        let mut configs = Vec::new();
        for (name, values) in LIMITS {
            if rng.percent(LIMIT_PERCENT) {
                configs.push(pair(name, values[rng.below(values.len() as u64) as usize]));
            }
        }

        // In a long load, most of the work is done in its first seconds.
        let early_ms = (self.load_ms / 6).clamp(1, 5_000);
        for (server, plan) in self.servers.iter_mut().enumerate() {
            let until_ms = early_ms + rng.below(early_ms);
            let what = Fault::Stop { server, down_ms: 10 + rng.below(500) };
            let place = self.faults.partition_point(|fault| fault.at_ms <= until_ms);

            plan.strict_limits = Some(StrictLimits { configs: configs.clone(), until_ms });
            self.faults.insert(place, FaultPlan { at_ms: until_ms, what });
        }
        self
    }
}
