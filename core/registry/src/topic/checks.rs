//! What must hold before each change: no registry of another make runs, the topic with the schemas
//! exists and keeps its records, and the topic of ids exists.

use quipu_client::{Target, metadata_of};
use quipu_protocol::wire::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use quipu_protocol::wire::messages::describe_groups::{
    DescribeGroupsRequest, DescribeGroupsResponse,
};
use quipu_protocol::wire::messages::metadata::MetadataResponse;
use quipu_protocol::wire::{ErrorCode, Response};

use crate::error::ApiError;
use crate::skipped_ids::RESTORED_AT;
use crate::topic::calls::{self, Called, Failure, Step, Topic};

/// The topic whose number of replicas the registry's gets.
const CONSUMER_OFFSETS: &str = "__consumer_offsets";
/// The number of replicas if that topic cannot be seen, and there are so many brokers.
const REPLICAS: usize = 3;
const CLEANUP_POLICY: &str = "cleanup.policy";
/// The resource type of a topic in DescribeConfigs.
const TOPIC: i8 = 2;

/// The checks, in their order.
#[derive(Clone, Copy, Debug)]
pub(super) enum Check {
    ForeignGroup,
    Replicas(Topic),
    /// Whether the cluster's default gives as many replicas. A small cluster may add more to it later.
    DefaultReplicas {
        topic: Topic,
        replicas: usize,
    },
    Creation {
        topic: Topic,
        replicas: Option<usize>,
    },
    Compaction,
    IdsTopic,
}

/// What follows a check that has passed.
pub(super) enum Passed {
    Next(Check),
    /// It was the last one of the schemas' topic. The cluster was restored at this time, or never if
    /// it is 0.
    Schemas {
        restored_at: i64,
    },
    /// It was the last one of the topic of ids.
    Ids,
}

impl Check {
    /// Returns the topic that it is about.
    pub(super) fn topic(self) -> Topic {
        match self {
            Check::ForeignGroup | Check::Compaction => Topic::Schemas,
            Check::Replicas(topic)
            | Check::DefaultReplicas { topic, .. }
            | Check::Creation { topic, .. } => topic,
            Check::IdsTopic => Topic::Ids,
        }
    }

    /// Sends its request, and returns the tag.
    pub(super) fn ask(self, step: &mut Step<'_>) -> u64 {
        let topic = step.name(self.topic());

        match self {
            Check::ForeignGroup => {
                let group = step.settings.foreign_group.clone();
                let request =
                    DescribeGroupsRequest { groups: vec![group.clone()], ..Default::default() };
                step.call(Target::Group(group), request)
            }
            Check::IdsTopic => step.call(Target::Any, metadata_of(Some(&[topic]))),
            Check::Replicas(_) => {
                step.call(Target::Any, metadata_of(Some(&[CONSUMER_OFFSETS.into()])))
            }
            Check::DefaultReplicas { .. } => {
                let trial = CreateTopicsRequest { validate_only: true, ..creation(topic, None) };
                step.call(Target::Controller, trial)
            }
            Check::Creation { replicas, .. } => {
                step.call(Target::Controller, creation(topic, replicas))
            }
            Check::Compaction => {
                let resource = DescribeConfigsResource {
                    resource_type: TOPIC,
                    resource_name: topic,
                    configuration_keys: Some(vec![CLEANUP_POLICY.into(), RESTORED_AT.into()]),
                };
                let request =
                    DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
                step.call(Target::Any, request)
            }
        }
    }

    /// Judges its response.
    pub(super) fn answered(
        self,
        step: &Step<'_>,
        called: Called,
        has_topic: bool,
    ) -> Result<Passed, Failure> {
        let topic = step.name(self.topic());
        let doing = match self {
            Check::ForeignGroup => {
                format!(
                    "describe group {} (and topic {CONSUMER_OFFSETS})",
                    step.settings.foreign_group
                )
            }
            Check::Replicas(_) | Check::DefaultReplicas { .. } | Check::Creation { .. } => {
                format!("create topic {topic}")
            }
            Check::IdsTopic => format!("read, write and create topic {topic}"),
            Check::Compaction => format!("describe the configs of topic {topic}"),
        };

        match calls::response(called, &doing)? {
            Response::DescribeGroups(groups) => {
                check_alone(&groups, &doing)?;
                let creation = Check::Replicas(Topic::Schemas);
                Ok(Passed::Next(if has_topic { Check::Compaction } else { creation }))
            }
            Response::Metadata(metadata) if matches!(self, Check::IdsTopic) => {
                match metadata.topics.first().ok_or_else(Failure::incomplete)?.error_code {
                    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
                        Ok(Passed::Next(Check::Replicas(Topic::Ids)))
                    }
                    code => calls::check(code, &doing).map(|()| Passed::Ids),
                }
            }
            Response::Metadata(metadata) => Ok(Passed::Next(match replicas(&metadata) {
                replicas @ ..REPLICAS => Check::DefaultReplicas { topic: self.topic(), replicas },
                replicas => Check::Creation { topic: self.topic(), replicas: Some(replicas) },
            })),
            Response::CreateTopics(trial)
                if let Check::DefaultReplicas { topic, replicas } = self =>
            {
                let is_enough = trial.topics.first().is_some_and(|tried| {
                    tried.error_code.is_none() && tried.replication_factor >= replicas as i16
                });
                Ok(Passed::Next(Check::Creation {
                    topic,
                    replicas: (!is_enough).then_some(replicas),
                }))
            }
            Response::CreateTopics(created) => {
                let code = created.topics.first().ok_or_else(Failure::incomplete)?.error_code;
                if code != ErrorCode::TOPIC_ALREADY_EXISTS {
                    calls::check(code, &doing)?;
                }
                Ok(match self.topic() {
                    Topic::Schemas => Passed::Next(Check::Compaction),
                    Topic::Ids => Passed::Ids,
                })
            }
            Response::DescribeConfigs(configs) => {
                check_compacted(&configs, &doing)?;

                let restored_at = value_of(&configs, RESTORED_AT).and_then(|it| it.parse().ok());
                Ok(Passed::Schemas { restored_at: restored_at.unwrap_or(0) })
            }
            _ => Err(Failure::incomplete()),
        }
    }
}

/// Registries of other makes elect one writer in a group, and would give out the same ids.
fn check_alone(groups: &DescribeGroupsResponse, doing: &str) -> Result<(), Failure> {
    let group = groups.groups.first().ok_or_else(Failure::incomplete)?;
    if group.error_code != ErrorCode::GROUP_ID_NOT_FOUND {
        calls::check(group.error_code, doing)?;
    }

    match group.members.first() {
        Some(member) => Err(Failure::Final(ApiError::store(format!(
            "another schema registry runs at {}, as a member of group {}. Both would give out the \
             same ids, so this one only reads; stop the other one",
            member.client_host.trim_start_matches('/'),
            group.group_id
        )))),
        None => Ok(()),
    }
}

fn replicas(metadata: &MetadataResponse) -> usize {
    let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
    let of_offsets = partitions.map(|partition| partition.replica_nodes.len()).min();

    of_offsets.unwrap_or(REPLICAS.min(metadata.brokers.len()))
}

fn creation(name: String, replicas: Option<usize>) -> CreateTopicsRequest {
    let mut configs = vec![
        (CLEANUP_POLICY, "compact"),
        ("unclean.leader.election.enable", "false"),
        // So no change is refused because two clocks differ.
        ("message.timestamp.type", "LogAppendTime"),
    ];
    configs.extend((replicas >= Some(REPLICAS)).then_some(("min.insync.replicas", "2")));
    let config = |(name, value): (&str, &str)| CreatableTopicConfig {
        name: name.into(),
        value: Some(value.into()),
    };

    let topic = CreatableTopic {
        name,
        num_partitions: 1,
        replication_factor: replicas.map_or(-1, |count| count as i16),
        configs: configs.into_iter().map(config).collect(),
        ..Default::default()
    };
    CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: calls::CALL_MS as i32,
        ..Default::default()
    }
}

fn value_of<'a>(configs: &'a DescribeConfigsResponse, name: &str) -> Option<&'a str> {
    let mut all = configs.results.iter().flat_map(|result| &result.configs);

    all.find(|config| config.name == name)?.value.as_deref()
}

fn check_compacted(configs: &DescribeConfigsResponse, doing: &str) -> Result<(), Failure> {
    let result = configs.results.first().ok_or_else(Failure::incomplete)?;
    calls::check(result.error_code, doing)?;

    match value_of(configs, CLEANUP_POLICY).ok_or_else(Failure::incomplete)? {
        "compact" => Ok(()),
        other => Err(Failure::Final(ApiError::store(format!(
            "topic {0} has {CLEANUP_POLICY}={other}, so retention would delete schemas. If it is \
             meant for them, run `quipu topic alter {0} --config {CLEANUP_POLICY}=compact`",
            result.resource_name
        )))),
    }
}
