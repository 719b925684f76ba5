//! Shapes some plans with compaction for a race that needs too many settings at once to be drawn by
//! chance. This is drawn from its own random numbers.

use super::set;
use crate::history::COMPACTED;
use crate::plan::fault::{Fault, FaultPlan};
use crate::plan::load_bursts::between;
use crate::rng::Rng;
use crate::workload::topic_operator::TopicOperatorPlan;
use crate::workload::topic_plan::TopicPlan;

/// The percentage of the plans with compaction that are shaped for each race.
const PERCENT: u64 = 12;

/// A race with the cleaner, which compacts small segments as often as it can.
#[derive(Clone, Copy, Debug)]
pub(super) struct Race {
    kind: Kind,
    segment_bytes: u64,
    backoff_ms: u64,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    /// DeleteRecords removes segments that the cleaner is merging.
    Trimmed { merge_ms: u64 },
    /// A broker stays away until the others have removed tombstones that it has never seen.
    LeftBehind { server: usize, timeout_ms: u64, tombstones_kept_ms: u64 },
}

impl Race {
    /// Draws the race of a plan, if it has one.
    pub(super) fn draw(seed: u64, brokers: usize) -> Option<Race> {
        let mut rng = Rng::new(seed ^ 0x0072_6163_6573);

        let kind = match rng.below(100) / PERCENT {
            0 => Kind::Trimmed { merge_ms: between(&mut rng, 200, 1_000) },
            1 if brokers > 1 => Kind::LeftBehind {
                server: rng.below(brokers as u64) as usize,
                timeout_ms: between(&mut rng, 1, 500),
                tombstones_kept_ms: between(&mut rng, 1, 500),
            },
            _ => return None,
        };

        Some(Race {
            kind,
            segment_bytes: 1_000 + rng.below(4_000),
            backoff_ms: 20 + rng.below(200),
        })
    }

    pub(super) fn shape_topic(self, topic: &mut TopicPlan) {
        topic.partitions = 1;
        set(&mut topic.configs, "internal.segment.bytes", self.segment_bytes);
        set(&mut topic.configs, "min.cleanable.dirty.ratio", 0);

        if let Kind::LeftBehind { tombstones_kept_ms, .. } = self.kind {
            topic.replicas = topic.replicas.max(Some(3));
            set(&mut topic.configs, "delete.retention.ms", tombstones_kept_ms);
        }
    }

    pub(super) fn shape_operator(self, operator: &mut TopicOperatorPlan) {
        if let Kind::Trimmed { .. } = self.kind {
            operator.every_ms = 500;
            operator.trims_percent = 80;
            operator.trimmed_topic = Some(COMPACTED.into());
        }
    }

    pub(super) fn shape_cleaner(self, configs: &mut Vec<(String, String)>) {
        set(configs, "log.cleaner.backoff.ms", self.backoff_ms);

        if let Kind::LeftBehind { timeout_ms, .. } = self.kind {
            set(configs, "quipu.cleaner.replica.timeout.ms", timeout_ms);
        }
    }

    pub(super) fn faults(self, load_ms: u64, brokers: usize) -> Vec<FaultPlan> {
        match self.kind {
            Kind::Trimmed { merge_ms } => {
                let slow =
                    |server| Fault::SlowCleaner { server, step_ms: 0, merge_ms, ms: load_ms };

                (0..brokers).map(|server| FaultPlan { at_ms: 0, what: slow(server) }).collect()
            }
            Kind::LeftBehind { server, .. } => {
                let down_ms = (load_ms / 2).min(15_000);

                vec![FaultPlan { at_ms: load_ms / 4, what: Fault::Stop { server, down_ms } }]
            }
        }
    }
}
