//! An operator who runs `quipu cluster decommission`, and runs it again whenever it fails or is
//! killed. The decisions are those of the command line.

use std::collections::VecDeque;

use quipu_base::balancer::command::BalancerCommand;
use quipu_base::balancer::decommission::{Member, Step, VoterChanges, are_empty};
use quipu_client::{CallError, Event, Target};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::describe_cluster::DescribeClusterRequest;
use quipu_protocol::wire::messages::unregister_broker::UnregisterBrokerRequest;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use serde::{Deserialize, Serialize};

use super::balancer_operator::{Task, error_of};
use super::cluster_queries::{balancer_status, describe_balancer, describe_quorum, quorum_state};
use super::pending_requests::PendingRequests;
use super::{Env, Workload};
use crate::coverage::sometimes;

/// The time between two requests, in milliseconds.
const EVERY_MS: u64 = 100;
/// The requests after the load, after which the operator gives up. A refusal may be right.
const LATE_REQUESTS: u32 = 30;

/// The plan of the operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DecommissionPlan {
    /// The id of the broker.
    pub broker: i32,
    /// The earliest time of the command, in milliseconds.
    pub at_ms: u64,
    /// Whether its disk is discarded afterwards, and the id is used again. Otherwise a supervisor
    /// starts it on its old directory.
    pub discards_disk: bool,
}

/// What the command does next.
#[derive(Debug)]
enum Stage {
    Drain,
    AwaitMoves,
    ListBrokers,
    ListVoters(Vec<Member>),
    Leave(VecDeque<Step>),
    Done,
}

/// The client.
pub struct Decommissioner {
    plan: DecommissionPlan,
    stage: Stage,
    late_requests: u32,
    asked: PendingRequests<()>,
}

impl Decommissioner {
    /// Creates the client.
    pub fn new(plan: DecommissionPlan) -> Decommissioner {
        Decommissioner {
            plan,
            stage: Stage::Drain,
            late_requests: 0,
            asked: PendingRequests::new(),
        }
    }

    fn request(&self) -> Option<Request> {
        let drain = BalancerCommand::Drain(vec![BrokerId(self.plan.broker)]);

        Some(match &self.stage {
            Stage::Drain => Task::Command(drain.to_string()).request(),
            Stage::AwaitMoves => describe_balancer(),
            Stage::ListBrokers => {
                DescribeClusterRequest { include_fenced_brokers: true, ..Default::default() }.into()
            }
            Stage::ListVoters(_) => describe_quorum(),
            Stage::Leave(steps) => match *steps.front()? {
                Step::AddVoter(id) => Task::AddVoter(id).request(),
                Step::RemoveVoter(id) => Task::RemoveVoter(id).request(),
                Step::Unregister(broker_id) => UnregisterBrokerRequest { broker_id }.into(),
            },
            Stage::Done => return None,
        })
    }

    /// Returns the stage after a response, or `None` if the command fails.
    fn next_stage(&mut self, result: Result<Response, CallError>) -> Option<Stage> {
        let leaving = [self.plan.broker];
        let code = error_of(&result);

        match (std::mem::replace(&mut self.stage, Stage::Done), result.ok()?) {
            (Stage::Drain, _) if code == Some(ErrorCode::NONE) => Some(Stage::AwaitMoves),
            (Stage::AwaitMoves, response) => {
                let is_empty = are_empty(&balancer_status(&response)?, &leaving).ok()?;

                Some(if is_empty { Stage::ListBrokers } else { Stage::AwaitMoves })
            }
            (Stage::ListBrokers, Response::DescribeCluster(response)) => {
                let members = response.brokers.into_iter().map(|it| Member {
                    id: it.broker_id,
                    rack: it.rack,
                    is_running: !it.is_fenced,
                });
                Some(Stage::ListVoters(members.collect()))
            }
            (Stage::ListVoters(members), response) => {
                let voters = &quorum_state(&response)?.current_voters;
                let voters: Vec<i32> = voters.iter().map(|it| it.replica_id).collect();
                let changes = VoterChanges::plan(&members, &voters, &leaving).ok()?;

                Some(Stage::Leave(changes.steps(&leaving).into()))
            }
            (Stage::Leave(mut steps), _) if code == Some(ErrorCode::NONE) => {
                steps.pop_front();
                Some(if steps.is_empty() { Stage::Done } else { Stage::Leave(steps) })
            }
            _ => None,
        }
    }

    fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Done) || self.late_requests == LATE_REQUESTS
    }
}

impl Workload for Decommissioner {
    fn kind(&self) -> &'static str {
        "operator who decommissions a broker"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(EVERY_MS);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if self.is_over() {
            return;
        }
        env.tick_about_ms(EVERY_MS);

        if !self.asked.is_over() {
            return;
        }
        self.late_requests += u32::from(!env.loading);

        // Topics cannot be created with all replicas while a broker is drained.
        let is_due = env.now >= self.plan.at_ms * 1_000 && env.history.missing_topics.is_empty();
        let Some(request) = self.request().filter(|_| is_due) else { return };

        if matches!(request, Request::UnregisterBroker(_)) {
            env.history.decommissioned = Some(self.plan.broker);
        }
        self.asked.ask(env, (), Target::Any, request);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(()) = self.asked.answered(tag) else { return };
        env.say(|| format!("{:?}: {:?}", self.stage, error_of(&result)));

        self.stage = self.next_stage(result).unwrap_or(Stage::Drain);
        if matches!(self.stage, Stage::Done) {
            sometimes("operators: a broker is decommissioned");
        }
    }

    fn ended(&mut self) {
        self.asked.forget();

        if !self.is_over() {
            self.stage = Stage::Drain;
        }
    }

    fn is_at_rest(&self) -> bool {
        self.is_over() && self.asked.is_over()
    }

    fn waits_for(&self) -> String {
        format!("the end of {:?}", self.stage)
    }
}
