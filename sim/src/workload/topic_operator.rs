//! An operator who creates the topics of the load. It then creates and deletes other topics, moves
//! replicas, and deletes records.

use std::collections::BTreeMap;

use bytes::Bytes;
use quipu_client::{CallError, Command, Event, Target, TopicPartition};
use quipu_protocol::record::BatchBuilder;
use quipu_protocol::wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use quipu_protocol::wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use quipu_protocol::wire::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use quipu_protocol::wire::{ErrorCode, Request, Response};
use serde::{Deserialize, Serialize};

use super::reassignments::ReassignmentsPlan;
pub use super::topic_plan::TopicPlan;
use super::{Env, Workload, produce_by_hand};
use crate::history::{Fate, Trim};

/// The actions from the creation of a topic to its deletion by mistake.
const ACTIONS_A_MISTAKE: u64 = 7;

/// The plan of an operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TopicOperatorPlan {
    /// The topics of the load. They are created first, and requested again until they exist. An operator
    /// without any fills a topic and deletes it by mistake, over and over.
    pub topics: Vec<TopicPlan>,
    /// The approximate time between other actions, in milliseconds; 0 for no others.
    pub every_ms: u64,
    /// The percentage of actions that delete records from the topics of the load.
    pub trims_percent: u64,
    /// With this, records are deleted only from this topic, and each time beyond the earlier
    /// deletions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trimmed_topic: Option<String>,
    /// The plan for moving leaders and replicas, if there are several brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moves: Option<ReassignmentsPlan>,
}

enum Deed {
    Make(usize),
    /// A DeleteRecords request, by its index in the history.
    Trim(usize),
    Other,
}

/// An operator who manages topics.
pub struct TopicOperator {
    plan: TopicOperatorPlan,
    made: Vec<bool>,
    asked: BTreeMap<u64, Deed>,
    /// The topics to request again at the next tick.
    refused: Vec<usize>,
    tags: u64,
    /// The number of actions so far on topics that come and go, from which their names are made.
    others: u64,
}

impl TopicOperator {
    /// Creates an operator that follows the plan.
    pub fn new(plan: TopicOperatorPlan) -> TopicOperator {
        let made = vec![false; plan.topics.len()];
        TopicOperator {
            plan,
            made,
            asked: BTreeMap::new(),
            refused: Vec::new(),
            tags: 0,
            others: 0,
        }
    }

    fn ask(&mut self, env: &mut Env<'_>, deed: Deed, target: Target, request: Request) {
        self.tags += 1;
        self.asked.insert(self.tags, deed);
        env.commands.push(Command::Call { tag: self.tags, target, request, timeout_ms: 10_000 });
    }

    fn make(&mut self, env: &mut Env<'_>, which: usize) {
        let request = creation(&self.plan.topics[which]);
        self.ask(env, Deed::Make(which), Target::Controller, request);
    }

    fn do_something(&mut self, env: &mut Env<'_>) {
        if self.plan.topics.is_empty() {
            return self.fill_and_delete(env);
        }
        if let Some(moves) = self.plan.moves.clone().filter(|moves| env.rng.percent(moves.percent))
        {
            let request = moves.draw(env.rng, &self.plan.topics);
            return self.ask(env, Deed::Other, Target::Controller, request);
        }
        if env.rng.percent(self.plan.trims_percent) {
            return self.trim(env);
        }
        let name = format!("other-{}", self.others % 3);
        self.others += 1;
        let request = if env.rng.percent(40) {
            return self.write(env, name);
        } else if env.rng.percent(50) {
            plain_creation(env, name)
        } else {
            topic_deletion(name)
        };
        self.ask(env, Deed::Other, Target::Controller, request);
    }

    fn fill_and_delete(&mut self, env: &mut Env<'_>) {
        let name = "mistaken".to_owned();
        self.others += 1;

        let request = match self.others % ACTIONS_A_MISTAKE {
            1 => plain_creation(env, name),
            0 => topic_deletion(name),
            _ => return self.write(env, name),
        };
        self.ask(env, Deed::Other, Target::Controller, request);
    }

    /// Writes a record to a topic that comes and goes, if it exists. Deleted topics then contain
    /// something.
    fn write(&mut self, env: &mut Env<'_>, name: String) {
        let batch =
            BatchBuilder::plain(env.wall, &[(None, Some(Bytes::from_static(b"soon forgotten")))]);
        let partition = TopicPartition::new(name, 0);
        let request = produce_by_hand::produce(&partition, batch.to_bytes());
        self.ask(env, Deed::Other, Target::Leader(partition), request);
    }

    fn trim(&mut self, env: &mut Env<'_>) {
        let drawn = &self.plan.topics[env.rng.below(self.plan.topics.len() as u64) as usize];
        let named = self
            .plan
            .topics
            .iter()
            .find(|topic| Some(&topic.name) == self.plan.trimmed_topic.as_ref());
        let topic = named.unwrap_or(drawn);
        let (name, index) = (topic.name.clone(), env.rng.below(topic.partitions as u64) as i32);
        let partition = TopicPartition::new(name.as_str(), index);

        let seen =
            env.history.polls.iter().rev().find(|p| p.partition == partition).map_or(0, |p| p.next);
        let offset = if named.is_some() {
            // Half of what was read stays, so that the cleaner has segments to merge.
            let earlier = env.history.trims.iter().filter(|trim| trim.partition == partition);
            let start = earlier.map(|trim| trim.offset).max().unwrap_or(0);
            start + env.rng.below((seen - start).max(0) as u64 / 2 + 1) as i64
        } else {
            env.rng.below(seen.max(0) as u64 + 1) as i64
        };

        let place = env.history.trims.len();
        env.history.trims.push(Trim {
            partition: partition.clone(),
            offset,
            at: env.now,
            done_at: u64::MAX,
            fate: Fate::Open,
            is_asked: true,
        });
        self.ask(env, Deed::Trim(place), Target::Leader(partition), deletion(&name, index, offset));
    }

    fn make_again(
        &mut self,
        env: &mut Env<'_>,
        which: usize,
        result: &Result<Response, CallError>,
    ) {
        let code = match result {
            Ok(Response::CreateTopics(r)) => r.topics.first().map(|t| t.error_code),
            _ => None,
        };
        if matches!(code, Some(ErrorCode::NONE | ErrorCode::TOPIC_ALREADY_EXISTS)) {
            self.made[which] = true;
            env.history.missing_topics.remove(&self.plan.topics[which].name);
        } else {
            env.say(|| {
                let why = result.as_ref().err();
                format!("{} is not made yet: {code:?} {why:?}", self.plan.topics[which].name)
            });
            // Without enough brokers it is refused at once, for as long as one of them is away.
            if env.loading || code != Some(ErrorCode::INVALID_REPLICATION_FACTOR) {
                self.make(env, which);
            } else {
                self.refused.push(which);
            }
        }
    }
}

/// Returns a DeleteRecords request for one partition.
pub(super) fn deletion(topic: &str, index: i32, offset: i64) -> Request {
    let partitions = vec![DeleteRecordsPartition { partition_index: index, offset }];
    let topics = vec![DeleteRecordsTopic { name: topic.to_string(), partitions }];
    DeleteRecordsRequest { topics, timeout_ms: 5_000 }.into()
}

/// Returns the outcome of a DeleteRecords request for one partition.
pub(super) fn trimmed(result: &Result<Response, CallError>) -> Fate {
    match result {
        Ok(Response::DeleteRecords(r)) => match r.topics.first().and_then(|t| t.partitions.first())
        {
            Some(told) if told.error_code.is_none() => Fate::Done(Some(told.low_watermark)),
            _ => Fate::Unknown,
        },
        Err(CallError::Failed(_) | CallError::Unsupported(_)) => Fate::Failed,
        _ => Fate::Unknown,
    }
}

fn topic_deletion(name: String) -> Request {
    let topics = vec![DeleteTopicState { name: Some(name), ..Default::default() }];
    DeleteTopicsRequest { topics, timeout_ms: 5_000, ..Default::default() }.into()
}

fn plain_creation(env: &mut Env<'_>, name: String) -> Request {
    let partitions = 1 + env.rng.below(3) as i32;
    creation(&TopicPlan { name, partitions, configs: Vec::new(), replicas: Some(1) })
}

fn creation(topic: &TopicPlan) -> Request {
    let configs = topic.configs.iter().map(|(name, value)| CreatableTopicConfig {
        name: name.clone(),
        value: Some(value.clone()),
    });
    let topic = CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions,
        replication_factor: topic.replicas.unwrap_or(-1),
        configs: configs.collect(),
        ..Default::default()
    };
    CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..Default::default() }.into()
}

impl Workload for TopicOperator {
    fn kind(&self) -> &'static str {
        "operator"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        let missing: Vec<usize> = (0..self.made.len()).filter(|i| !self.made[*i]).collect();
        missing.into_iter().for_each(|which| self.make(env, which));
        env.tick_about_ms(self.plan.every_ms.max(500));
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        std::mem::take(&mut self.refused).into_iter().for_each(|which| self.make(env, which));
        if env.loading && self.plan.every_ms > 0 && self.asked.len() < 10 {
            self.do_something(env);
        }
        env.tick_about_ms(self.plan.every_ms.max(500));
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(deed) = self.asked.remove(&tag) else { return };
        env.trace.mark(&[env.now, tag, u64::from(result.is_ok())]);
        match deed {
            Deed::Make(which) => self.make_again(env, which, &result),
            Deed::Trim(place) => {
                let trim = &mut env.history.trims[place];
                (trim.fate, trim.done_at) = (trimmed(&result), env.now);
            }
            Deed::Other => {}
        }
    }

    fn ended(&mut self) {
        self.asked.clear();
        self.refused.clear();
    }

    fn is_at_rest(&self) -> bool {
        self.asked.is_empty() && self.made.iter().all(|made| *made)
    }

    fn waits_for(&self) -> String {
        format!("{} answers; topics made: {:?}", self.asked.len(), self.made)
    }
}
