//! An operator who alters topic configs, compares their values on all brokers, and sends other
//! read-only admin requests.

use quipu_client::{CallError, Event, Target, TopicPartition};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::add_raft_voter::AddRaftVoterRequest;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use quipu_protocol::wire::messages::incremental_alter_configs as alter;
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::messages::remove_raft_voter::RemoveRaftVoterRequest;
use quipu_protocol::wire::resource_type::TOPIC;
use quipu_protocol::wire::{ErrorCode, Request, Response};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::topic_plan::TopicPlan;
use super::{Env, Workload, admin_queries};
use crate::history::{Alteration, Fate, OffsetLookup, Shown};

/// A config that has no effect on topics that are not compacted. Each alteration gives it a
/// different value.
pub(crate) const IDLE_CONFIG: &str = "delete.retention.ms";
/// The ListOffsets timestamp that requests the record with the highest timestamp (KIP-734).
pub(crate) const LATEST_TIME: i64 = -3;

/// The plan of an administrator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConfigOperatorPlan {
    /// The topics of the load.
    pub topics: Vec<TopicPlan>,
    /// The groups to describe.
    pub groups: Vec<String>,
    /// The number of brokers.
    pub brokers: usize,
    /// The approximate time between actions, in milliseconds.
    pub every_ms: u64,
    /// The percentage of actions that change `min.insync.replicas` of a topic.
    pub in_sync_percent: u64,
    /// The percentage of actions that remove or add a voter of the metadata quorum.
    #[serde(default)]
    pub votes_percent: u64,
    /// The brokers that may be added as voters.
    #[serde(default)]
    pub voters: Vec<i32>,
}

enum Deed {
    /// An alteration, by its index in the history.
    Alter(usize),
    /// A request for the config of a topic: the broker, and the time of the request.
    Read {
        topic: String,
        broker: i32,
        asked_at: u64,
    },
    LatestTime {
        partition: TopicPartition,
        asked_at: u64,
    },
    Look,
    Other,
}

/// An administrator.
pub struct ConfigOperator {
    plan: ConfigOperatorPlan,
    asked: PendingRequests<Deed>,
}

impl ConfigOperator {
    /// Creates an administrator that follows the plan.
    pub fn new(plan: ConfigOperatorPlan) -> ConfigOperator {
        ConfigOperator { plan, asked: PendingRequests::new() }
    }

    fn do_something(&mut self, env: &mut Env<'_>) {
        let topic = self.plan.topics[env.rng.below(self.plan.topics.len() as u64) as usize].clone();
        if env.rng.percent(self.plan.in_sync_percent) {
            let number = 1 + env.rng.below(topic.replicas.unwrap_or(1).max(1) as u64);
            let request = alteration(&topic.name, "min.insync.replicas", Some(number.to_string()));
            return self.asked.ask(env, Deed::Other, Target::Any, request);
        }
        if self.plan.votes_percent > 0 && env.rng.percent(self.plan.votes_percent) {
            let voter_id = self.plan.voters[env.rng.below(self.plan.voters.len() as u64) as usize];
            // Voters are added more often than removed. Otherwise there would be a single voter
            // most of the time.
            let request = match env.rng.percent(30) {
                true => RemoveRaftVoterRequest { voter_id, ..Default::default() }.into(),
                false => AddRaftVoterRequest { voter_id, ..Default::default() }.into(),
            };
            return self.asked.ask(env, Deed::Other, Target::Any, request);
        }
        match env.rng.below(10) {
            0..3 => self.alter(env, topic.name),
            3..6 => self.read(env, topic.name),
            6 => self.ask_latest_time(env, &topic),
            _ => {
                let ConfigOperatorPlan { topics, groups, .. } = &self.plan;
                let (target, request) = admin_queries::draw(env.rng, topics, groups);
                self.asked.ask(env, Deed::Look, target, request);
            }
        }
    }

    /// Gives the idle config a value that it never had, or removes its value. Each topic has one
    /// alteration in progress at a time, so that their order is known.
    fn alter(&mut self, env: &mut Env<'_>, topic: String) {
        let changes = &env.history.alterations;
        let under_way =
            |deed: &Deed| matches!(deed, Deed::Alter(place) if changes[*place].topic == topic);
        if self.asked.open().any(under_way) {
            return;
        }
        let value = (!env.rng.percent(20)).then(|| (1_000_000 + changes.len()).to_string());
        let place = changes.len();
        env.history.alterations.push(Alteration {
            topic: topic.clone(),
            value: value.clone(),
            at: env.now,
            done_at: u64::MAX,
            fate: Fate::Open,
        });
        let target = if env.rng.percent(50) { Target::Any } else { Target::Controller };
        self.asked.ask(env, Deed::Alter(place), target, alteration(&topic, IDLE_CONFIG, value));
    }

    fn read(&mut self, env: &mut Env<'_>, topic: String) {
        let broker = 1 + env.rng.below(self.plan.brokers as u64) as i32;
        let request = description(&topic);
        let deed = Deed::Read { topic, broker, asked_at: env.now };
        self.asked.ask(env, deed, Target::Broker(BrokerId(broker)), request);
    }

    fn ask_latest_time(&mut self, env: &mut Env<'_>, topic: &TopicPlan) {
        let partition_index = env.rng.below(topic.partitions as u64) as i32;
        let asked = ListOffsetsPartition {
            partition_index,
            current_leader_epoch: -1,
            timestamp: LATEST_TIME,
        };
        let topics = vec![ListOffsetsTopic { name: topic.name.clone(), partitions: vec![asked] }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let partition = TopicPartition::new(topic.name.as_str(), partition_index);
        let deed = Deed::LatestTime { partition: partition.clone(), asked_at: env.now };
        self.asked.ask(env, deed, Target::Leader(partition), request.into());
    }
}

/// Returns a request that sets one config of a topic, or removes its value (KIP-339).
fn alteration(topic: &str, config: &str, value: Option<String>) -> Request {
    let config_operation = i8::from(value.is_none());
    let configs = vec![alter::AlterableConfig { name: config.into(), config_operation, value }];
    let resource =
        alter::AlterConfigsResource { resource_type: TOPIC, resource_name: topic.into(), configs };
    alter::IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }.into()
}

/// Returns a request for the idle config of a topic.
pub(super) fn description(topic: &str) -> Request {
    let resource = DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: topic.into(),
        configuration_keys: Some(vec![IDLE_CONFIG.into()]),
    };
    DescribeConfigsRequest {
        resources: vec![resource],
        include_synonyms: true,
        include_documentation: true,
    }
    .into()
}

/// Returns the idle config of a topic from a response. The inner `None` means that the topic has no
/// value of its own.
pub(super) fn described(response: &Response) -> Option<Option<String>> {
    let Response::DescribeConfigs(response) = response else { return None };
    let result = response.results.first().filter(|result| result.error_code.is_none())?;
    let config = result.configs.first()?;
    let own =
        config.synonyms.iter().any(|synonym| synonym.name == IDLE_CONFIG && synonym.source == 1);
    Some(config.value.clone().filter(|_| own))
}

fn altered(result: &Result<Response, CallError>) -> Fate {
    match result {
        Ok(Response::IncrementalAlterConfigs(r)) => match r.responses.first().map(|r| r.error_code)
        {
            Some(ErrorCode::NONE) => Fate::Done(None),
            Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Fate::Failed,
            _ => Fate::Unknown,
        },
        Err(CallError::Failed(_) | CallError::Unsupported(_)) => Fate::Failed,
        _ => Fate::Unknown,
    }
}

impl Workload for ConfigOperator {
    fn kind(&self) -> &'static str {
        "administrator"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !env.loading {
            return;
        }
        if self.asked.open().len() < 20 {
            self.do_something(env);
        }
        env.tick_about_ms(self.plan.every_ms);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(deed) = self.asked.answered(tag) else { return };
        env.trace.mark(&[env.now, tag, u64::from(result.is_ok())]);
        match (deed, &result) {
            (Deed::Alter(place), _) => {
                let alteration = &mut env.history.alterations[place];
                (alteration.fate, alteration.done_at) = (altered(&result), env.now);
            }
            (Deed::Read { topic, broker, asked_at }, Ok(response)) => {
                if let Some(value) = described(response) {
                    let by = Some(broker);
                    env.history.shown.push(Shown { topic, by, value, asked_at, at: env.now });
                }
            }
            (Deed::LatestTime { partition, asked_at }, Ok(Response::ListOffsets(r))) => {
                let told = r.topics.first().and_then(|t| t.partitions.first());
                if let Some(told) = told.filter(|told| told.error_code.is_none()) {
                    let (what, found) = (LATEST_TIME, (told.offset, told.timestamp));
                    env.history.lookups.push(OffsetLookup {
                        partition,
                        what,
                        found,
                        asked_at,
                        at: env.now,
                    });
                }
            }
            (Deed::Look, Ok(response)) => {
                if let Err(why) = admin_queries::judge(response) {
                    env.history.nonsense.push(format!("{why}: {response:?}"));
                }
            }
            _ => {}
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
