//! S49: a broker reports a loss until an operator acknowledges it, also after a restart.
//!
//! The report need not outlast a fault that strikes before the disk has completed the broker's
//! operations from the step of the loss, nor a disk that was full or damaged.

use std::collections::BTreeMap;

use quipu_base::health::losses::ACKNOWLEDGE;
use quipu_core::broker::Broker;
use quipu_protocol::ids::WriteSequence;
use quipu_protocol::wire;
use quipu_step::interface::{Effect, Input, Request};
use quipu_storage::lanes::FIRST_LANE;
use quipu_storage::ops::Recovered;

use crate::claims::{Claim, Verdict};
use crate::coverage::sometimes;
use crate::disk::SimDisk;
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// A disk with fewer free bytes may lack room for the report.
const ROOM_BYTES: u64 = 64 << 10;

/// The claim.
#[derive(Default)]
pub struct LossesStayReported {
    brokers: BTreeMap<usize, Report>,
    has_applied: bool,
}

#[derive(Default)]
struct Report {
    state: State,
    /// The last operation of the first lane, which stores the files of the whole broker.
    last_sent: WriteSequence,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    NoLoss,
    /// This run reports a loss. It is durable once an operation after this one is complete.
    Reported(WriteSequence),
    /// Later runs must report it too.
    Durable,
}

impl State {
    fn after_step(self, is_reported: bool, last_sent: WriteSequence) -> Result<State, String> {
        match (self, is_reported) {
            (State::NoLoss, true) => Ok(State::Reported(last_sent)),
            (State::NoLoss, false) | (_, true) => Ok(self),
            (_, false) => {
                Err("a loss is not reported any more, and no operator has seen it".into())
            }
        }
    }
}

impl Claim for LossesStayReported {
    fn id(&self) -> &'static str {
        "S49"
    }

    fn says(&self) -> &'static str {
        "a loss is reported until an operator acknowledges it"
    }

    fn has_applied(&self) -> bool {
        self.has_applied
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        let report = self.brokers.entry(server).or_default();

        match (input, report.state) {
            (Input::Stored { lane: FIRST_LANE, result: Ok(stored) }, State::Reported(after))
                if stored.done > after && stored.free_bytes >= ROOM_BYTES =>
            {
                report.state = State::Durable;
            }
            (Input::Request { request: Request::Api(api), .. }, _) if is_acknowledgement(api) => {
                sometimes("loss: an operator acknowledges it");
                self.brokers.remove(&server);
            }
            _ => {}
        }
    }

    fn told(&mut self, scene: &Scene<'_>, _: &BrokerModel, effect: &Effect) -> Verdict {
        if let Effect::Store { lane: FIRST_LANE, mark, .. } = effect {
            self.brokers.entry(scene.server).or_default().last_sent = *mark;
        }
        Ok(())
    }

    fn stepped(&mut self, scene: &Scene<'_>, _: &BrokerModel) -> Verdict {
        let report = self.brokers.entry(scene.server).or_default();

        report.state =
            report.state.after_step(scene.broker.losses().is_some(), report.last_sent)?;
        self.has_applied |= report.state == State::Durable;
        Ok(())
    }

    fn started(
        &mut self,
        server: usize,
        _: &BrokerModel,
        _: &SimDisk,
        _: &Recovered,
        damaged: bool,
    ) -> Verdict {
        let is_durable = self.brokers.remove(&server).is_some_and(|it| it.state == State::Durable);

        if is_durable && !damaged {
            self.brokers.entry(server).or_default().state = State::Durable;
        }
        Ok(())
    }
}

fn is_acknowledgement(api: &wire::Request) -> bool {
    let wire::Request::IncrementalAlterConfigs(request) = api else { return false };

    request.resources.iter().flat_map(|it| &it.configs).any(|config| config.name == ACKNOWLEDGE)
}

#[test]
fn report_may_begin_and_stay() {
    let sent = WriteSequence(7);

    assert_eq!(State::NoLoss.after_step(true, sent), Ok(State::Reported(sent)));
    assert_eq!(State::Durable.after_step(true, sent), Ok(State::Durable));
}

#[test]
fn report_may_not_end_by_itself() {
    let sent = WriteSequence(7);

    assert!(State::Reported(sent).after_step(false, sent).is_err());
    assert!(State::Durable.after_step(false, sent).is_err());
}
