//! An operator who gives commands to the balancer and changes the voters, each at its time.

use quipu_base::balancer::command::COMMAND;
use quipu_client::{CallError, Event, Target};
use quipu_protocol::wire::messages::add_raft_voter::AddRaftVoterRequest;
use quipu_protocol::wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};

/// The time between two attempts, in milliseconds.
const EVERY_MS: u64 = 200;
/// How often a task is tried. A refusal may be right, as that of a drain while a broker is down.
const ATTEMPTS: u32 = 15;

/// The plan of the operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BalancerOperatorPlan {
    /// The tasks in order, each with its earliest time in milliseconds.
    pub tasks: Vec<(u64, Task)>,
}

/// What the operator does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Task {
    /// A command to the balancer, as text.
    Command(String),
    /// Gives a vote to the broker with this id.
    AddVoter(i32),
    /// Takes it away.
    RemoveVoter(i32),
    /// Reassigns a partition, which pins it.
    Pin {
        /// The name of its topic.
        topic: String,
        /// Its index.
        partition: i32,
        /// Its new replicas.
        replicas: Vec<i32>,
    },
}

/// The client.
pub struct BalancerOperator {
    plan: BalancerOperatorPlan,
    /// The place of the present task, and how often it has failed.
    next: usize,
    failures: u32,
    asked: PendingRequests<()>,
}

impl BalancerOperator {
    /// Creates the client.
    pub fn new(plan: BalancerOperatorPlan) -> BalancerOperator {
        BalancerOperator { plan, next: 0, failures: 0, asked: PendingRequests::new() }
    }
}

impl Task {
    pub(super) fn request(&self) -> Request {
        match self.clone() {
            Task::AddVoter(voter_id) => {
                AddRaftVoterRequest { voter_id, ..Default::default() }.into()
            }
            Task::RemoveVoter(voter_id) => {
                RemoveRaftVoterRequest { voter_id, ..Default::default() }.into()
            }
            Task::Pin { topic, partition, replicas } => {
                let partition =
                    ReassignablePartition { partition_index: partition, replicas: Some(replicas) };
                let topics = vec![ReassignableTopic { name: topic, partitions: vec![partition] }];

                AlterPartitionReassignmentsRequest { topics, ..Default::default() }.into()
            }
            Task::Command(text) => {
                let config = AlterableConfig {
                    name: COMMAND.into(),
                    value: Some(text),
                    ..Default::default()
                };
                let resource = AlterConfigsResource {
                    resource_type: BROKER,
                    resource_name: String::new(),
                    configs: vec![config],
                };

                IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }
                    .into()
            }
        }
    }
}

pub(super) fn error_of(result: &Result<Response, CallError>) -> Option<ErrorCode> {
    match result {
        Ok(Response::AddRaftVoter(response)) => Some(response.error_code),
        Ok(Response::RemoveRaftVoter(response)) => Some(response.error_code),
        Ok(Response::UnregisterBroker(response)) => Some(response.error_code),
        Ok(Response::AlterPartitionReassignments(response)) => {
            Some(response.responses.first()?.partitions.first()?.error_code)
        }
        Ok(Response::IncrementalAlterConfigs(response)) => {
            response.responses.first().map(|resource| resource.error_code)
        }
        _ => None,
    }
}

impl Workload for BalancerOperator {
    fn kind(&self) -> &'static str {
        "operator of the balancer"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(EVERY_MS);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        let Some((at_ms, task)) = self.plan.tasks.get(self.next).filter(|_| env.loading) else {
            return;
        };

        // Topics cannot be created with all replicas while a broker is drained.
        let has_begun = env.history.missing_topics.is_empty();

        if self.asked.is_over() && has_begun && env.now >= at_ms * 1_000 {
            self.asked.ask(env, (), Target::Any, task.request());
        }
        env.tick_about_ms(EVERY_MS);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(()) = self.asked.answered(tag) else { return };
        env.say(|| format!("{:?}: {result:?}", self.plan.tasks[self.next].1));

        self.failures += 1;
        if error_of(&result) == Some(ErrorCode::NONE) || self.failures == ATTEMPTS {
            self.next += 1;
            self.failures = 0;
        }
    }

    fn ended(&mut self) {
        self.asked.forget();
    }

    fn is_at_rest(&self) -> bool {
        self.asked.is_over()
    }

    fn waits_for(&self) -> String {
        self.asked.waits_for()
    }
}
