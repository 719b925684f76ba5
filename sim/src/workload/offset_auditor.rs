//! Sends ListOffsets and OffsetFetch requests again and again, and records the responses for the
//! claims.

use quipu_client::{Event, Target, TopicPartition};
use quipu_protocol::wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use quipu_protocol::wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use quipu_protocol::wire::{ErrorCode, Response};
use serde::{Deserialize, Serialize};

use super::pending_requests::PendingRequests;
use super::{Env, Workload};
use crate::history::{OffsetLookup, Sighting};

/// The plan of an auditor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OffsetAuditorPlan {
    /// The partitions that it asks about.
    pub partitions: Vec<(String, i32)>,
    /// The groups whose offsets it fetches.
    pub groups: Vec<String>,
    /// The approximate time between requests, in milliseconds.
    pub every_ms: u64,
}

enum Question {
    Offset { partition: TopicPartition, what: i64, asked_at: u64 },
    Group { group: String, asked_at: u64 },
}

/// A client that audits offsets.
pub struct OffsetAuditor {
    plan: OffsetAuditorPlan,
    asked: PendingRequests<Question>,
}

impl OffsetAuditor {
    /// Creates an auditor that follows the plan.
    pub fn new(plan: OffsetAuditorPlan) -> OffsetAuditor {
        OffsetAuditor { plan, asked: PendingRequests::new() }
    }

    fn ask_offset(&mut self, env: &mut Env<'_>) {
        let (topic, index) =
            self.plan.partitions[env.rng.below(self.plan.partitions.len() as u64) as usize].clone();
        let what = match env.rng.below(3) {
            0 => -1,
            1 => -2,
            _ => env.wall.0 - env.rng.below(20_000) as i64,
        };
        let partitions = vec![ListOffsetsPartition {
            partition_index: index,
            current_leader_epoch: -1,
            timestamp: what,
        }];
        let topics = vec![ListOffsetsTopic { name: topic.clone(), partitions }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let partition = TopicPartition::new(topic, index);
        let question = Question::Offset { partition: partition.clone(), what, asked_at: env.now };
        self.asked.ask(env, question, Target::Leader(partition), request.into());
    }

    fn ask_group(&mut self, env: &mut Env<'_>) {
        let group = self.plan.groups[env.rng.below(self.plan.groups.len() as u64) as usize].clone();
        let mut topics: Vec<OffsetFetchRequestTopics> = Vec::new();
        for (name, index) in &self.plan.partitions {
            match topics.iter_mut().find(|t| t.name == *name) {
                Some(topic) => topic.partition_indexes.push(*index),
                None => topics.push(OffsetFetchRequestTopics {
                    name: name.clone(),
                    partition_indexes: vec![*index],
                    ..Default::default()
                }),
            }
        }
        let asked = OffsetFetchRequestGroup {
            group_id: group.clone(),
            topics: Some(topics),
            ..Default::default()
        };
        let request = OffsetFetchRequest { groups: vec![asked], ..Default::default() };
        let question = Question::Group { group: group.clone(), asked_at: env.now };
        self.asked.ask(env, question, Target::Group(group), request.into());
    }

    fn answered(env: &mut Env<'_>, question: Question, response: &Response) {
        match (question, response) {
            (Question::Offset { partition, what, asked_at }, Response::ListOffsets(r)) => {
                let told = r.topics.first().and_then(|t| t.partitions.first());
                if let Some(told) = told.filter(|t| t.error_code == ErrorCode::NONE) {
                    let found = (told.offset, told.timestamp);
                    env.trace.mark(&[env.now, told.offset as u64]);
                    env.history.lookups.push(OffsetLookup {
                        partition,
                        what,
                        found,
                        asked_at,
                        at: env.now,
                    });
                }
            }
            (Question::Group { group, asked_at }, Response::OffsetFetch(r)) => {
                let topics = r
                    .groups
                    .iter()
                    .filter(|g| g.error_code == ErrorCode::NONE)
                    .flat_map(|g| &g.topics);
                for (topic, told) in
                    topics.flat_map(|t| t.partitions.iter().map(move |p| (&t.name, p)))
                {
                    env.trace.mark(&[env.now, told.committed_offset as u64]);
                    env.history.sightings.push(Sighting {
                        group: group.clone(),
                        partition: TopicPartition::new(topic.as_str(), told.partition_index),
                        offset: told.committed_offset,
                        asked_at,
                        at: env.now,
                    });
                }
            }
            _ => {}
        }
    }
}

impl Workload for OffsetAuditor {
    fn kind(&self) -> &'static str {
        "auditor"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if !env.loading {
            return;
        }
        if self.plan.groups.is_empty() || env.rng.percent(60) {
            self.ask_offset(env);
        } else {
            self.ask_group(env);
        }
        env.tick_about_ms(self.plan.every_ms);
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { tag, result } = event else { return };
        let Some(question) = self.asked.answered(tag) else { return };
        match result {
            Ok(response) => Self::answered(env, question, &response),
            Err(why) => env.say(|| format!("no answer: {why}")),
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
