//! B7: votes and appends to the metadata log are stored within a few syncs, however many records
//! wait for the disk.

use std::collections::VecDeque;
use std::time::Duration;

use quipu_core::broker::Broker;
use quipu_protocol::ids::{LaneId, LogId, WriteSequence};
use quipu_protocol::time::Instant;
use quipu_step::interface::{Effect, Input};
use quipu_storage::ops::StoreOp;

use super::Named;
use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::plan::costs::{Costs, transfer_us};
use crate::scene::Scene;

pub(crate) const CLAIM: Named = ("B7", "metadata does not wait behind records");

/// The syncs of the round under way and of the next one, if both have a checkpoint or a truncation.
const SYNCS: u64 = 16;
/// The bytes that these rounds may write for each partition: its changes, and its entries in
/// recovery points.
const BYTES_A_PARTITION: u64 = 600;
/// The time that they take besides, in microseconds.
const OTHER_US: u64 = 50_000;

/// The claim.
pub(crate) struct MetadataDoesNotWait {
    /// For each broker, how long an operation may take.
    longest: Vec<Duration>,
    /// For each broker, the operations under way and when they were sent.
    pending: Vec<VecDeque<(LaneId, WriteSequence, Instant)>>,
}

impl MetadataDoesNotWait {
    pub(crate) fn new(costs: &Costs, partitions: u64) -> MetadataDoesNotWait {
        let longest = |bytes_per_s: &u64| {
            let writing = transfer_us(partitions * BYTES_A_PARTITION, *bytes_per_s);
            Duration::from_micros(SYNCS * costs.sync_us + writing + OTHER_US)
        };

        MetadataDoesNotWait {
            longest: costs.disk_bytes_per_s.iter().map(longest).collect(),
            pending: vec![VecDeque::new(); costs.disk_bytes_per_s.len()],
        }
    }
}

impl Claim for MetadataDoesNotWait {
    fn id(&self) -> &'static str {
        CLAIM.0
    }

    fn says(&self) -> &'static str {
        CLAIM.1
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        if let Input::Stored { lane, result: Ok(stored) } = input {
            self.pending[server].retain(|(of, mark, _)| of != lane || *mark > stored.done);
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        if let Effect::Store { lane, mark, op } = effect
            && matches!(op, StoreOp::Election { .. } | StoreOp::Append { log: LogId::METADATA, .. })
        {
            self.pending[scene.server].push_back((*lane, *mark, scene.now.mono));
        }
        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        let longest = self.longest[scene.server];

        match self.pending[scene.server].front() {
            Some((.., sent_at)) if scene.now.mono.since(*sent_at) > longest => Err(format!(
                "metadata of broker {} has waited for its disk for more than {longest:?}",
                scene.server + 1
            )),
            _ => Ok(()),
        }
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.pending[server].clear();
    }
}
