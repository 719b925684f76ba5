//! An operator who restarts brokers in turn with `quipu cluster maintenance`, and may forget to end
//! it. The decisions are those of the command line.

use quipu_base::balancer::command::BalancerCommand;
use quipu_base::balancer::reasons::Exclusion;
use quipu_client::maintenance::{Hindrance, PlannedStop, replicas_behind};
use quipu_client::{CallError, Event, Target, metadata_of};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use quipu_protocol::wire::messages::elect_leaders::ElectLeadersRequest;
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::resource_type::TOPIC;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use serde::{Deserialize, Serialize};

use super::balancer_operator::{Task, error_of};
use super::cluster_queries::{balancer_status, describe_balancer, describe_quorum, quorum_state};
use super::pending_requests::PendingRequests;
use super::{Env, Workload};
use crate::coverage::sometimes;
use crate::history::restarts::Restart;

/// The time between two requests, in milliseconds.
const EVERY_MS: u64 = 30;
/// How often a step may fail or wait before the operator goes on with the next broker.
const PATIENCE: u32 = 20;

/// The plan of the operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MaintainerPlan {
    /// The ids of the brokers, in their order.
    pub brokers: Vec<i32>,
    /// The earliest time of the first command, in milliseconds.
    pub at_ms: u64,
    /// How long each broker is down, in milliseconds.
    pub down_ms: u64,
    /// Whether the brokers are left in maintenance.
    pub forgets_end: bool,
}

/// What the operator does next.
#[derive(Debug)]
enum Stage {
    Begin,
    ReadStatus,
    ReadPartitions(PlannedStop),
    ReadConfigs(PlannedStop, MetadataResponse),
    ReadQuorum(PlannedStop),
    Stop,
    AwaitReplicas,
    End,
    Elect,
    NextBroker,
}

/// The client.
pub struct Maintainer {
    plan: MaintainerPlan,
    /// The place of the present broker, and how often its steps have failed or waited.
    turn: usize,
    setbacks: u32,
    stage: Stage,
    /// The time before which it does nothing, in microseconds.
    paused_until: u64,
    asked: PendingRequests<()>,
}

impl Maintainer {
    /// Creates the client.
    pub fn new(plan: MaintainerPlan) -> Maintainer {
        Maintainer {
            turn: 0,
            setbacks: 0,
            stage: Stage::Begin,
            paused_until: plan.at_ms * 1_000,
            asked: PendingRequests::new(),
            plan,
        }
    }

    fn act(&mut self, env: &mut Env<'_>, broker: i32) {
        let command = |command: BalancerCommand| Task::Command(command.to_string()).request();

        let request = match &self.stage {
            Stage::Begin => command(BalancerCommand::Maintain(BrokerId(broker))),
            Stage::ReadStatus => describe_balancer(),
            Stage::ReadPartitions(_) | Stage::AwaitReplicas => metadata_of(None),
            Stage::ReadConfigs(_, metadata) => describe_min_insync(metadata),
            Stage::ReadQuorum(_) => describe_quorum(),
            Stage::Stop => return self.stop(env, broker),
            Stage::End if !self.plan.forgets_end => {
                command(BalancerCommand::Include(BrokerId(broker)))
            }
            Stage::Elect => {
                ElectLeadersRequest { election_type: 0, topic_partitions: None, timeout_ms: 5_000 }
                    .into()
            }
            Stage::End | Stage::NextBroker => {
                self.turn += 1;
                self.setbacks = 0;
                self.stage = Stage::Begin;
                return;
            }
        };

        self.asked.ask(env, (), Target::Any, request);
    }

    fn stop(&mut self, env: &mut Env<'_>, broker: i32) {
        let down_ms = self.plan.down_ms;

        sometimes("operators: a broker in maintenance is safe to stop");
        env.say(|| format!("broker {broker} is safe to stop"));
        env.history.restarts.push(Restart { broker, down_ms, change: None });

        self.paused_until = env.now + down_ms * 1_000;
        self.setbacks = 0;
        self.stage = Stage::AwaitReplicas;
    }

    /// Returns the stage after a response. The error is the stage with which a command tries again.
    fn next_stage(&mut self, result: Result<Response, CallError>) -> Result<Stage, Stage> {
        let broker = self.plan.brokers[self.turn];
        let is_done = error_of(&result) == Some(ErrorCode::NONE);

        match (std::mem::replace(&mut self.stage, Stage::Begin), result) {
            (Stage::Begin, _) if is_done => Ok(Stage::ReadStatus),
            (Stage::ReadStatus, Ok(response)) => {
                let brokers = balancer_status(&response).ok_or(Stage::Begin)?.brokers.into_iter();
                let maintained = brokers.filter(|it| it.exclusion == Some(Exclusion::Maintenance));
                let in_maintenance = maintained.map(|it| it.id.0).collect();

                Ok(Stage::ReadPartitions(PlannedStop { broker, in_maintenance }))
            }
            (Stage::ReadPartitions(stop), Ok(Response::Metadata(metadata))) => {
                Ok(Stage::ReadConfigs(stop, metadata))
            }
            (Stage::ReadConfigs(stop, metadata), Ok(Response::DescribeConfigs(configs))) => {
                match stop.hindrance_in_partitions(&metadata, |topic| min_insync(&configs, topic)) {
                    None => Ok(Stage::ReadQuorum(stop)),
                    Some(Hindrance::OnlyReplica(_)) => Ok(Stage::End),
                    Some(_) => Err(Stage::ReadStatus),
                }
            }
            (Stage::ReadQuorum(stop), Ok(response)) => {
                let quorum = quorum_state(&response).ok_or(Stage::Begin)?;
                let hindrance = stop.hindrance_in_quorum(&quorum.current_voters, |voter| {
                    voter.log_end_offset >= quorum.high_watermark
                });

                hindrance.map_or(Ok(Stage::Stop), |_| Err(Stage::ReadStatus))
            }
            (Stage::AwaitReplicas, Ok(Response::Metadata(metadata)))
                if replicas_behind(&metadata, broker) == 0 =>
            {
                Ok(Stage::End)
            }
            (Stage::End, _) if is_done => Ok(Stage::Elect),
            (Stage::Elect, _) => Ok(Stage::NextBroker),
            (stage @ (Stage::AwaitReplicas | Stage::End), _) => Err(stage),
            _ => Err(Stage::Begin),
        }
    }
}

fn describe_min_insync(metadata: &MetadataResponse) -> Request {
    let resource = |name: &String| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: name.clone(),
        configuration_keys: Some(vec!["min.insync.replicas".into()]),
    };
    let resources = metadata.topics.iter().flat_map(|topic| &topic.name).map(resource).collect();

    DescribeConfigsRequest { resources, ..Default::default() }.into()
}

fn min_insync(configs: &DescribeConfigsResponse, topic: &str) -> usize {
    let own = configs.results.iter().find(|it| it.resource_name == topic);

    own.and_then(|it| it.configs.first()?.value.as_ref()?.parse().ok()).unwrap_or(1)
}

impl Workload for Maintainer {
    fn kind(&self) -> &'static str {
        "operator who maintains brokers"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(EVERY_MS);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        let Some(&broker) = self.plan.brokers.get(self.turn).filter(|_| env.loading) else {
            return;
        };

        if self.asked.is_over() && env.now >= self.paused_until {
            self.act(env, broker);
        }
        env.tick_about_ms(EVERY_MS);
    }

    fn told(&mut self, _: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(()) = self.asked.answered(tag) else { return };

        self.stage = self.next_stage(result).unwrap_or_else(|again| {
            self.setbacks += 1;
            if self.setbacks < PATIENCE { again } else { Stage::NextBroker }
        });
    }

    fn ended(&mut self) {
        self.asked.forget();
        self.stage = Stage::Begin;
    }

    fn is_at_rest(&self) -> bool {
        self.asked.is_over()
    }

    fn waits_for(&self) -> String {
        self.asked.waits_for()
    }
}
