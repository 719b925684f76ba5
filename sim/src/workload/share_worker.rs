//! A member of a share group. It accepts, releases, rejects, renews, delays and forgets records,
//! and leaves or dies. After the load it rests only once the group has finished all records.

use quipu_client::share::{Acknowledgement, Delivery, ShareConsumer, has_finished, offsets_of};
use quipu_client::{Command, Event, Target};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, RequestedPartition, RequestedTopic,
};
use quipu_protocol::wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use quipu_protocol::wire::messages::delete_groups::DeleteGroupsRequest;
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::{ErrorCode, Request, Response, resource_type};
use serde::{Deserialize, Serialize};

use super::topic_plan::TopicPlan;
use super::{Env, Workload};

/// The share group.
pub const GROUP: &str = "workers";
/// Its dead-letter topic, if it has one.
pub const DEAD_LETTER_TOPIC: &str = "dlq.workers";
/// How often a record is delivered: Kafka's default.
pub const DELIVERY_LIMIT: i16 = 5;

/// The plan of a worker.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ShareWorkerPlan {
    /// The topics.
    pub topics: Vec<String>,
    /// The configs of the group.
    pub configs: Vec<(String, String)>,
    /// The approximate time between requests, in milliseconds.
    pub every_ms: u64,
    /// How many records it does not accept at once.
    pub fails_percent: u64,
    /// Whether it tries to reset or delete the group after it has left.
    pub resets: bool,
    /// The dead-letter topic that it creates, at some time after it has joined. It gets fewer
    /// replicas if there are fewer brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_letter_topic: Option<TopicPlan>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Configures,
    Works,
    Leaves,
    /// It leaves for good.
    Rests,
}

/// A worker. It has one request under way at a time.
pub struct ShareWorker {
    plan: ShareWorkerPlan,
    member: ShareConsumer,
    stage: Stage,
    held: Vec<Delivery>,
    tags: u64,
    is_busy: bool,
    /// What it was told last of the group's lag.
    news: String,
}

/// Returns the request that sets configs of a group.
pub(crate) fn configure(group: &str, configs: Vec<(String, String)>) -> Request {
    let configs = configs
        .into_iter()
        .map(|(name, value)| AlterableConfig { name, config_operation: 0, value: Some(value) })
        .collect();
    let resources = vec![AlterConfigsResource {
        resource_type: resource_type::GROUP,
        resource_name: group.into(),
        configs,
    }];
    IncrementalAlterConfigsRequest { resources, validate_only: false }.into()
}

/// Returns the request that sets the start offset of a share group in the first partition of a
/// topic.
pub(crate) fn reset(group: &str, topic: &str, start_offset: i64) -> Request {
    let topics = vec![RequestedTopic {
        topic_name: topic.into(),
        partitions: vec![RequestedPartition { partition_index: 0, start_offset }],
    }];
    AlterShareGroupOffsetsRequest { group_id: group.into(), topics }.into()
}

fn create(topic: &TopicPlan) -> Request {
    let config = |(name, value): &(String, String)| CreatableTopicConfig {
        name: name.clone(),
        value: Some(value.clone()),
    };
    let topic = CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions,
        replication_factor: topic.replicas.unwrap_or(-1),
        configs: topic.configs.iter().map(config).collect(),
        ..Default::default()
    };

    CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..Default::default() }.into()
}

impl ShareWorker {
    /// Creates a worker that follows the plan.
    pub fn new(plan: ShareWorkerPlan) -> ShareWorker {
        let (member, held, news) = Default::default();
        ShareWorker { plan, member, stage: Stage::Configures, held, tags: 0, is_busy: false, news }
    }

    fn join(&mut self, env: &Env<'_>) {
        self.member = ShareConsumer::new(
            GROUP.into(),
            format!("w{}-{}", env.user, self.tags),
            self.plan.topics.clone(),
        );
        (self.stage, self.held) = (Stage::Works, Vec::new());
    }

    fn process(&mut self, env: &mut Env<'_>) {
        for one in std::mem::take(&mut self.held) {
            match if env.loading && env.rng.percent(self.plan.fails_percent) {
                env.rng.below(20)
            } else {
                20
            } {
                0 => self.member.acknowledge(&one, Acknowledgement::Renew),
                1 => self.member.acknowledge(&one, Acknowledgement::Reject),
                2..4 => {}
                4..10 => self.held.push(one),
                10..20 => self.member.acknowledge(&one, Acknowledgement::Release),
                _ => self.member.acknowledge(&one, Acknowledgement::Accept),
            }
        }
    }

    /// Handles the answer to the creation of the dead-letter topic. A topic that exists already may
    /// not be committed, so the worker goes on asking.
    fn topic_answered(&mut self, error: ErrorCode) {
        match (error, &mut self.plan.dead_letter_topic) {
            (ErrorCode::NONE, topic) => *topic = None,
            (ErrorCode::INVALID_REPLICATION_FACTOR, Some(topic)) => {
                topic.replicas = topic.replicas.map(|count| (count - 1).max(1));
            }
            _ => {}
        }
    }

    fn next_request(&mut self, env: &mut Env<'_>) -> Option<(Target, Request)> {
        let coordinator = Target::Group(GROUP.into());
        match (self.stage, env.rng.below(100)) {
            (Stage::Configures, _) => {
                return Some((Target::Any, configure(GROUP, self.plan.configs.clone())));
            }
            (Stage::Rests, _) => return self.member.next_farewell(),
            (Stage::Leaves, draw) => {
                return self.member.next_farewell().or_else(|| {
                    self.join(env);
                    let delete = DeleteGroupsRequest { groups_names: vec![GROUP.into()] }.into();
                    let change = if draw < 30 {
                        delete
                    } else {
                        reset(GROUP, &self.plan.topics[0], draw as i64)
                    };
                    (self.plan.resets && env.loading).then_some((coordinator, change))
                });
            }
            (Stage::Works, 0..2) if env.loading => self.stage = Stage::Leaves,
            (Stage::Works, 2) if env.loading && !self.plan.resets => self.join(env),
            (Stage::Works, 80..90) if let Some(topic) = &self.plan.dead_letter_topic => {
                return Some((Target::Any, create(topic)));
            }
            (Stage::Works, 90..) => return Some((coordinator, offsets_of(GROUP).into())),
            (Stage::Works, _) => self.process(env),
        }
        let mut next = self.member.next_request(
            Instant(env.now),
            if env.loading { 1 + env.rng.below(30) as i32 } else { 500 },
        )?;
        if let Request::ShareFetch(fetch) = &mut next.1 {
            fetch.share_acquire_mode = env.rng.below(2) as i8;
            fetch.max_bytes >>= env.rng.below(if env.loading { 12 } else { 1 });
        }
        Some(next)
    }
}

impl Workload for ShareWorker {
    fn kind(&self) -> &'static str {
        "share worker"
    }

    fn started(&mut self, env: &mut Env<'_>) {
        env.tick_about_ms(self.plan.every_ms);
    }

    fn tick(&mut self, env: &mut Env<'_>) {
        if self.is_busy {
            return;
        }
        if let Some((target, request)) = self.next_request(env) {
            (self.tags, self.is_busy) = (self.tags + 1, true);
            env.commands.push(Command::Call { tag: self.tags, target, request, timeout_ms: 6_000 });
        } else if self.stage != Stage::Rests {
            env.tick_about_ms(100);
        }
    }

    fn told(&mut self, env: &mut Env<'_>, event: Event) {
        let Event::Answered { result, .. } = event else { return };
        self.is_busy = false;
        env.trace.mark(&[env.now, self.tags]);
        env.tick_about_ms(if env.loading || self.stage == Stage::Configures {
            self.plan.every_ms
        } else {
            5
        });
        match result {
            Ok(Response::IncrementalAlterConfigs(r)) if r.responses[0].error_code.is_none() => {
                self.join(env)
            }
            Ok(Response::CreateTopics(r)) => self.topic_answered(r.topics[0].error_code),
            Ok(Response::DescribeShareGroupOffsets(r)) => {
                let topics = &r.groups[0].topics;
                let lags = topics.iter().flat_map(|t| {
                    t.partitions.iter().map(|p| (&t.topic_name, p.start_offset, p.lag))
                });
                self.news = format!(
                    "{}, starts and lags {:?}",
                    r.groups[0].error_code,
                    lags.collect::<Vec<_>>()
                );
                if !env.loading && self.plan.topics.iter().all(|topic| has_finished(topics, topic))
                {
                    self.stage = Stage::Rests;
                }
            }
            other => match self.member.answered(Instant(env.now), other) {
                Ok(more) => {
                    for Delivery { partition, fetched, .. } in &more {
                        env.history.recognise(partition, fetched.record.offset.0, fetched);
                    }
                    self.held.extend(more);
                }
                Err(why) => env.say(|| format!("{GROUP}: {why}")),
            },
        }
    }

    fn ended(&mut self) {
        (self.stage, self.is_busy) = (Stage::Configures, false);
    }

    fn is_at_rest(&self) -> bool {
        self.stage == Stage::Rests
    }

    fn waits_for(&self) -> String {
        format!("its group to finish all records: {:?}, {}", self.stage, self.news)
    }
}
