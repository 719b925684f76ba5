//! S50: crashes and failovers alone make no broker report a loss. A report needs an operator, so a
//! false one keeps a healthy cluster from passing its checks.
//!
//! The causes are damage, a replaced disk, an unclean election, acks=1, and a crash of a broker that does not sync.

use quipu_base::health::losses::Losses;
use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_step::interface::{Input, Request};
use quipu_storage::ops::Recovered;

use crate::claims::{Claim, Verdict};
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
#[derive(Default)]
pub struct LossesHaveACause {
    has_cause: bool,
}

impl Claim for LossesHaveACause {
    fn id(&self) -> &'static str {
        "S50"
    }

    fn says(&self) -> &'static str {
        "crashes and failovers under acks=all are not reported as losses"
    }

    fn has_applied(&self) -> bool {
        !self.has_cause
    }

    fn damaged(&mut self, _: usize) {
        self.has_cause = true;
    }

    fn log_damaged(&mut self, _: usize) {
        self.has_cause = true;
    }

    fn disk_replaced(&mut self) {
        self.has_cause = true;
    }

    fn let_go(&mut self, _: LogId) {
        self.has_cause = true;
    }

    fn lost(&mut self, _: LogId) {
        self.has_cause = true;
    }

    fn started(
        &mut self,
        _: usize,
        _: &BrokerModel,
        _: &SimDisk,
        found: &Recovered,
        _: bool,
    ) -> Verdict {
        self.has_cause |= found.lost_tail;
        Ok(())
    }

    fn asking(&mut self, _: usize, _: &Broker, input: &Input) {
        self.has_cause |=
            matches!(input, Input::Request { request: Request::Produce(it), .. } if it.acks == 1);
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        self.judge(scene.server, || scene.broker.losses())
    }
}

impl LossesHaveACause {
    fn judge(&self, server: usize, losses: impl FnOnce() -> Option<Losses>) -> Verdict {
        match (!self.has_cause).then(losses).flatten() {
            Some(losses) => Err(losses.describe(server as i32 + 1)),
            None => Ok(()),
        }
    }
}

#[test]
fn loss_without_a_cause_is_false() {
    let claim = LossesHaveACause::default();

    assert!(claim.judge(0, || None).is_ok());
    assert!(claim.judge(0, || Some(Losses::default())).is_err());
}

#[test]
fn damage_explains_a_loss() {
    let mut claim = LossesHaveACause::default();
    claim.log_damaged(1);

    assert!(claim.judge(0, || Some(Losses::default())).is_ok());
}
