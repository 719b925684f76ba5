//! S48: a broker that truncates a record which it has acknowledged with acks=1 keeps it until an
//! operator removes it, and reports the loss. It knows only what its own run has acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::caller::Caller;
use quipu_core::broker::Broker;
use quipu_protocol::ids::LogId;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::produce::ProduceResponse;
use quipu_step::interface::{Effect, Input, Request};
use quipu_storage::ops::{Keep, StoreOp};

use crate::batch::Written;
use crate::claims::{Claim, Verdict};
use crate::coverage::sometimes;
use crate::log_model::BrokerModel;
use crate::scene::Scene;

/// The claim.
#[derive(Default)]
pub struct Acks1LossesAreReported {
    runs: BTreeMap<usize, Run>,
    has_applied: bool,
}

#[derive(Default)]
struct Run {
    /// The produce requests with acks=1 that wait for their responses.
    waiting: BTreeSet<Caller>,
    /// The last batch of each log that was acknowledged in this way.
    acknowledged: BTreeMap<LogId, Written>,
    /// The offset from which the end of each log was last kept for an operator.
    kept_from: BTreeMap<LogId, i64>,
}

impl Claim for Acks1LossesAreReported {
    fn id(&self) -> &'static str {
        "S48"
    }

    fn says(&self) -> &'static str {
        "a broker keeps and reports the records that it has acknowledged and then truncates"
    }

    fn has_applied(&self) -> bool {
        self.has_applied
    }

    fn asking(&mut self, server: usize, _: &Broker, input: &Input) {
        if let Input::Request { to, request: Request::Produce(produce), .. } = input
            && produce.acks == 1
        {
            self.runs.entry(server).or_default().waiting.insert(*to);
        }
    }

    fn told(&mut self, scene: &Scene<'_>, before: &BrokerModel, effect: &Effect) -> Verdict {
        let Some(run) = self.runs.get_mut(&scene.server) else { return Ok(()) };

        match effect {
            Effect::Reply { to, response: Response::Produce(it) } if run.waiting.remove(to) => {
                run.acknowledged.extend(acknowledged_batches(scene, before, it));
            }
            Effect::Store {
                op: StoreOp::KeepTail { log, from, keep: Keep::UntilRemoved, .. },
                ..
            } => {
                run.kept_from.insert(*log, from.0);
            }
            Effect::Store { op: StoreOp::Truncate { log, to }, .. } => {
                let kept_from = run.kept_from.remove(log);
                let is_in_log = |batch: &&Written| {
                    before.logs.get(log).is_some_and(|model| model.at(batch.base) == Some(batch))
                };
                let last = run.acknowledged.get(log).filter(is_in_log);

                if let Some(batch) = last.filter(|batch| batch.base >= to.0) {
                    sometimes("loss: a broker truncates what it has acknowledged with acks=1");
                    self.has_applied = true;
                    return judge(*log, batch.base, kept_from, scene.broker.losses().is_some());
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn ended(&mut self, server: usize, _: bool) {
        self.runs.remove(&server);
    }
}

/// Returns the batches that a response acknowledges, in the logs that the broker still leads.
fn acknowledged_batches(
    scene: &Scene<'_>,
    model: &BrokerModel,
    response: &ProduceResponse,
) -> Vec<(LogId, Written)> {
    let mut batches = Vec::new();

    for topic in &response.responses {
        let Some(named) = scene.broker.image().topic(&topic.name) else { continue };

        for part in topic.partition_responses.iter().filter(|part| part.error_code.is_none()) {
            let log = LogId { topic: named.id, partition: part.index };
            let led = model.logs.get(&log).filter(|_| scene.broker.leads(log));

            batches.extend(led.and_then(|it| it.at(part.base_offset)).map(|batch| (log, *batch)));
        }
    }
    batches
}

fn judge(log: LogId, offset: i64, kept_from: Option<i64>, is_reported: bool) -> Verdict {
    let what = format!("{log:?}: offset {offset} was acknowledged with acks=1, and is truncated");

    if kept_from.is_none_or(|from| from > offset) {
        Err(format!("{what} without a lasting copy"))
    } else if !is_reported {
        Err(format!("{what} without a report"))
    } else {
        Ok(())
    }
}

#[test]
fn kept_and_reported_record_may_be_truncated() {
    assert!(judge(LogId::METADATA, 5, Some(5), true).is_ok());
}

#[test]
fn truncated_record_needs_both_a_copy_and_a_report() {
    assert!(judge(LogId::METADATA, 5, None, true).is_err());
    assert!(judge(LogId::METADATA, 5, Some(6), true).is_err());
    assert!(judge(LogId::METADATA, 5, Some(5), false).is_err());
}
