//! P13: no checkpoint follows the one of an orderly shutdown. It would make the next start recover
//! logs again.

use quipu_protocol::ids::LaneId;
use quipu_step::interface::Effect;
use quipu_storage::ops::StoreOp;

use crate::claims::{Claim, Verdict};
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
pub struct CleanCheckpointIsLast {
    /// The lanes in which each process has ordered the checkpoint of an orderly shutdown.
    stopped: Vec<Vec<LaneId>>,
}

impl CleanCheckpointIsLast {
    /// Returns the claim for `servers` brokers.
    pub fn new(servers: usize) -> CleanCheckpointIsLast {
        CleanCheckpointIsLast { stopped: vec![Vec::new(); servers] }
    }

    fn ordered(&mut self, server: usize, lane: LaneId, op: &StoreOp) -> Verdict {
        let stopped = &mut self.stopped[server];

        if matches!(op, StoreOp::Checkpoint { clean: true }) && !stopped.contains(&lane) {
            stopped.push(lane);
        } else if !stopped.is_empty()
            && matches!(op, StoreOp::Checkpoint { .. } | StoreOp::Tidy { .. })
        {
            return Err(format!("{op:?} follows the clean checkpoint"));
        }
        Ok(())
    }
}

impl Claim for CleanCheckpointIsLast {
    fn id(&self) -> &'static str {
        "P13"
    }

    fn says(&self) -> &'static str {
        "nothing is written after the clean checkpoint"
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        let Effect::Store { lane, op, .. } = effect else { return Ok(()) };
        self.ordered(scene.server, *lane, op)
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.stopped[server].clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clean_checkpoint_must_be_the_last_write() {
        let mut claim = CleanCheckpointIsLast::new(2);
        for clean in [false, false, true] {
            assert!(claim.ordered(0, LaneId(0), &StoreOp::Checkpoint { clean }).is_ok());
        }
        assert!(
            claim.ordered(1, LaneId(0), &StoreOp::Tidy { logs: Vec::new() }).is_ok(),
            "that is another broker"
        );
        assert!(claim.ordered(0, LaneId(0), &StoreOp::Checkpoint { clean: false }).is_err());
        claim.ended(0, true);
        assert!(
            claim.ordered(0, LaneId(0), &StoreOp::Tidy { logs: Vec::new() }).is_ok(),
            "that is the next process"
        );
    }
}
