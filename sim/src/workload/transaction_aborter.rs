//! An operator who takes every open transaction for one that hangs, and runs `quipu txn abort` on it.
//! The decisions are those of the command line, and the claims about transactions judge them.

use quipu_client::hanging_check::{HangingCheck, Objection, describe_producers, end_marker};
use quipu_client::{Event, Target, TopicPartition, metadata_of};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::record::control::Outcome;
use quipu_protocol::wire::Response;
use quipu_protocol::wire::messages::describe_producers::ProducerState;
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};
use crate::coverage::sometimes;

/// The plan of the operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TransactionAborterPlan {
    /// The topic of the transactions, and its number of partitions.
    pub topic: (String, i32),
    /// The mean time between two commands, in milliseconds.
    pub every_ms: u64,
}

/// How far a command has come.
enum Stage {
    FindOpen,
    FindLeaders(ProducerState),
    /// The check, with the responses of its present round.
    Check(ProducerState, HangingCheck, Vec<(BrokerId, Response)>),
    Abort,
}

/// The client.
pub struct TransactionAborter {
    plan: TransactionAborterPlan,
    /// The partition of the command that runs.
    command: Option<(TopicPartition, Stage)>,
    /// The requests, each with its broker if it names one.
    asked: PendingRequests<Option<BrokerId>>,
}

impl TransactionAborter {
    /// Creates the client.
    pub fn new(plan: TransactionAborterPlan) -> TransactionAborter {
        TransactionAborter { plan, command: None, asked: PendingRequests::new() }
    }

    /// Returns the stage after a response, or `None` if the command ends.
    fn next_stage(
        &mut self,
        env: &mut Env<'_>,
        of: &TopicPartition,
        stage: Stage,
        from: Option<BrokerId>,
        response: Response,
    ) -> Option<Stage> {
        match (stage, response) {
            (Stage::FindOpen, Response::DescribeProducers(response)) => {
                let partitions = response.topics.into_iter().flat_map(|it| it.partitions);
                let mut producers = partitions.flat_map(|it| it.active_producers);
                let producer = producers.find(|it| it.current_txn_start_offset >= 0)?;

                self.asked.ask(
                    env,
                    None,
                    Target::Any,
                    metadata_of(Some(&HangingCheck::topics(of))),
                );
                Some(Stage::FindLeaders(producer))
            }
            (Stage::FindLeaders(producer), Response::Metadata(metadata)) => {
                let check = HangingCheck::new(of.clone(), producer.clone(), &metadata).ok()?;
                self.begin_round(env, of, producer, check)
            }
            (Stage::Check(producer, mut check, mut responses), response) => {
                responses.push((from?, response));
                if !self.asked.is_over() {
                    return Some(Stage::Check(producer, check, responses));
                }

                check.answered(responses).inspect_err(count).ok()?;
                self.begin_round(env, of, producer, check)
            }
            _ => None,
        }
    }

    fn begin_round(
        &mut self,
        env: &mut Env<'_>,
        of: &TopicPartition,
        producer: ProducerState,
        check: HangingCheck,
    ) -> Option<Stage> {
        if check.hangs() {
            env.say(|| format!("aborts {producer:?} in {of}"));

            let request = end_marker(of, &producer, Outcome::Abort)?.into();
            self.asked.ask(env, None, Target::Leader(of.clone()), request);
            return Some(Stage::Abort);
        }

        for (broker, request) in check.requests() {
            self.asked.ask(env, Some(broker), Target::Broker(broker), request);
        }
        Some(Stage::Check(producer, check, Vec::new()))
    }
}

fn count(objection: &Objection) {
    match objection {
        Objection::Runs { .. } => sometimes("operators: a transaction to abort still runs"),
        Objection::Ended => sometimes("operators: a transaction to abort has just ended"),
        _ => {}
    }
}

impl Workload for TransactionAborter {
    fn kind(&self) -> &'static str {
        "operator who aborts transactions"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !env.loading {
            return;
        }

        if self.asked.is_over() {
            let (topic, partitions) = &self.plan.topic;
            let of = TopicPartition::new(topic.as_str(), env.rng.below(*partitions as u64) as i32);

            self.asked.ask(env, None, Target::Leader(of.clone()), describe_producers(&of).into());
            self.command = Some((of, Stage::FindOpen));
        }
        env.tick_about_ms(self.plan.every_ms);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(from) = self.asked.answered(tag) else { return };
        let Some(((of, stage), response)) = self.command.take().zip(result.ok()) else { return };

        self.command = self.next_stage(env, &of, stage, from, response).map(|next| (of, next));
    }

    fn ended(&mut self) {
        self.asked.forget();
        self.command = None;
    }

    fn is_at_rest(&self) -> bool {
        self.asked.is_over()
    }

    fn waits_for(&self) -> String {
        self.asked.waits_for()
    }
}
