//! Creates, lists, describes, alters and deletes topics.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_client::{Target, TopicPartition};
use quipu_protocol::ids::TopicId;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsResponse,
    CreatePartitionsTopic,
};
use quipu_protocol::wire::messages::create_topics::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
    CreateTopicsResponse,
};
use quipu_protocol::wire::messages::delete_topics::{
    DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use quipu_protocol::wire::messages::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponseTopic, TopicRequest,
};
use quipu_protocol::wire::messages::metadata::{MetadataResponse, MetadataResponseTopic};

use crate::configs::{self, ConfigChanges, Mode, ResourceKind};
use crate::connection::Connection;
use crate::error::{AdminError, BrokerError, Missing, Partial};
use crate::offsets::{END, START, list_offsets, queries};
use crate::paged_metadata::pages;

/// A topic to create. The broker's defaults apply to what is not given.
#[derive(Clone, Debug, Default)]
pub struct NewTopic {
    /// The name of the topic.
    pub name: String,
    /// The number of partitions.
    pub partitions: Option<i32>,
    /// The number of replicas of each partition.
    pub replication_factor: Option<i16>,
    /// The brokers of each partition, instead of the two numbers.
    pub assignments: Vec<Vec<i32>>,
    /// The names and values of its configs.
    pub configs: Vec<(String, String)>,
    /// Whether it is no error that the topic already exists.
    pub may_exist: bool,
}

/// The result of creating a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatedTopic {
    /// True if the topic was there before. The other fields say nothing about it then.
    pub existed: bool,
    /// The id of the topic.
    pub id: TopicId,
    /// The number of partitions, or -1 if the broker does not report it.
    pub partitions: i32,
    /// The number of replicas of each partition, or -1 if the broker does not report it.
    pub replication_factor: i16,
}

/// The start or end offsets of a topic, by partition. A partition without a leader is missing.
pub type PartitionOffsets = BTreeMap<i32, Result<i64, ErrorCode>>;

/// A topic with its configs and offsets.
#[derive(Clone, Debug)]
pub struct TopicDescription {
    /// The partitions, with their leaders and replicas.
    pub metadata: MetadataResponseTopic,
    /// The configs that were set for the topic. A sensitive one has no value.
    pub configs: Vec<(String, Option<String>)>,
    /// Why the broker has not sent the configs. `configs` says nothing about the topic then.
    pub configs_error: Option<BrokerError>,
    /// The log start offsets.
    pub starts: PartitionOffsets,
    /// The high watermarks.
    pub ends: PartitionOffsets,
}

impl TopicDescription {
    /// Returns why parts of the description are missing. A partition without a leader is no error.
    pub fn failures(&self) -> Vec<AdminError> {
        let topic = self.metadata.name.as_deref().unwrap_or_default();
        let of_configs = self
            .configs_error
            .iter()
            .map(|cause| AdminError::TopicConfigs { topic: topic.into(), cause: cause.clone() });

        // An ACL applies to all partitions, so one of them is named.
        let denied = self.starts.iter().chain(&self.ends).find_map(|(partition, offset)| {
            let code = offset.err().filter(|code| code.is_denial())?;
            let partition = TopicPartition::new(topic, *partition);
            Some(AdminError::Offsets { partition, cause: BrokerError::new(code, None) })
        });

        of_configs.chain(denied).collect()
    }
}

/// Creates a topic.
pub async fn create(cluster: &Connection, new: NewTopic) -> Result<CreatedTopic, AdminError> {
    let config = |(name, value)| CreatableTopicConfig { name, value: Some(value) };
    let assignment =
        |(partition_index, broker_ids)| CreatableReplicaAssignment { partition_index, broker_ids };
    let topic = CreatableTopic {
        name: new.name.clone(),
        num_partitions: new.partitions.unwrap_or(-1),
        replication_factor: new.replication_factor.unwrap_or(-1),
        assignments: (0..).zip(new.assignments).map(assignment).collect(),
        configs: new.configs.into_iter().map(config).collect(),
    };

    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: cluster.timeout_ms(),
        ..Default::default()
    };
    let response: CreateTopicsResponse = cluster.send(Target::Controller, request).await?;
    let result =
        response.topics.into_iter().next().ok_or(AdminError::Incomplete(Missing::TopicResult))?;

    let existed = new.may_exist && result.error_code == ErrorCode::TOPIC_ALREADY_EXISTS;
    if !existed {
        check(&new.name, result.error_code, result.error_message.as_deref())?;
    }

    Ok(CreatedTopic {
        existed,
        id: result.topic_id,
        partitions: result.num_partitions,
        replication_factor: result.replication_factor,
    })
}

/// Returns all topics, including the internal ones, sorted by name.
pub async fn list(cluster: &Connection) -> Result<Vec<MetadataResponseTopic>, AdminError> {
    let mut topics = cluster.metadata(None).await?.topics;
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(topics)
}

/// Returns the metadata of one topic. Fails if it does not exist.
pub async fn find(cluster: &Connection, name: &str) -> Result<MetadataResponseTopic, AdminError> {
    let metadata = cluster.metadata(Some(&[name.to_owned()])).await?;
    topic_of(&metadata, name).cloned()
}

/// Returns whether a topic does not exist. A broker learns of a new topic a moment after the
/// controller, so that one is asked too, briefly.
pub async fn is_missing(cluster: &Connection, name: &str) -> bool {
    const PATIENCE: Duration = Duration::from_secs(2);

    if !matches!(find(cluster, name).await, Err(AdminError::TopicNotFound { .. })) {
        return false;
    }

    let topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions: -1,
        replication_factor: -1,
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: cluster.timeout_ms(),
        validate_only: true,
    };

    let answer = tokio::time::timeout(PATIENCE, cluster.send(Target::Controller, request)).await;
    let Ok(Ok(CreateTopicsResponse { topics, .. })) = answer else { return true };
    topics.iter().all(|it| it.error_code != ErrorCode::TOPIC_ALREADY_EXISTS)
}

/// Returns why the list of all topics lacks a topic: it does not exist, or the user may not see it.
pub(crate) async fn why_not_listed(cluster: &Connection, name: &str) -> AdminError {
    match find(cluster, name).await {
        Ok(_) | Err(AdminError::TopicNotFound { .. }) => {
            AdminError::TopicNotListed { topic: name.into() }
        }
        Err(error) => error,
    }
}

/// Describes one topic, or all that are not internal. If a leader does not answer, the offsets are
/// left out.
pub async fn describe(
    cluster: &Connection,
    name: Option<&str>,
) -> Result<Partial<TopicDescription>, AdminError> {
    let topics = match name {
        Some(name) => vec![find(cluster, name).await?],
        None => list(cluster).await?.into_iter().filter(|topic| !topic.is_internal).collect(),
    };

    let offsets = async {
        let starts = offsets_by_topic(cluster, &topics, START).await?;
        Ok((starts, offsets_by_topic(cluster, &topics, END).await?))
    };
    let mut failures = Vec::new();
    let (mut starts, mut ends) = offsets.await.unwrap_or_else(|error| {
        failures.push(error);
        Default::default()
    });
    let mut configs = changed_configs(cluster, &topics).await?;

    let describe = |metadata: MetadataResponseTopic| {
        let name = metadata.name.as_deref().unwrap_or_default();
        let configs = configs.remove(name).unwrap_or(Ok(Vec::new()));
        TopicDescription {
            configs_error: configs.as_ref().err().cloned(),
            configs: configs.unwrap_or_default(),
            starts: starts.remove(name).unwrap_or_default(),
            ends: ends.remove(name).unwrap_or_default(),
            metadata,
        }
    };

    Ok(Partial { values: topics.into_iter().map(describe).collect(), failures })
}

/// Requests the partitions of these topics, page by page. Metadata lacks the eligible leader
/// replicas.
pub async fn describe_partitions(
    cluster: &Connection,
    names: &[String],
) -> Result<BTreeMap<String, DescribeTopicPartitionsResponseTopic>, AdminError> {
    let topics = names.iter().map(|name| TopicRequest { name: name.clone() }).collect();
    let request = DescribeTopicPartitionsRequest { topics, ..Default::default() };
    let found = pages(cluster, Target::Any, request).await?;

    Ok(found.into_iter().map(|topic| (topic.name.clone().unwrap_or_default(), topic)).collect())
}

/// Changes the configs of a topic and raises its number of partitions. Both are validated before
/// either is applied. Returns the number of partitions that it had.
pub async fn alter(
    cluster: &Connection,
    name: &str,
    changes: &ConfigChanges,
    partitions: Option<i32>,
    mode: Mode,
) -> Result<usize, AdminError> {
    let topic = find(cluster, name).await?;
    let before = topic.partitions.len();

    // Quipu refuses this itself, and Kafka does not.
    if topic.is_internal && partitions.is_some() {
        return Err(AdminError::InternalPartitions { topic: name.into() });
    }

    let passes: &[Mode] = match mode {
        Mode::Validate => &[Mode::Validate],
        Mode::Apply => &[Mode::Validate, Mode::Apply],
    };

    for &pass in passes {
        if !changes.set.is_empty() || !changes.delete.is_empty() {
            match configs::alter(cluster, ResourceKind::Topic, name, changes, pass).await {
                Err(AdminError::Refused(cause)) => {
                    return Err(AdminError::Topic { topic: name.into(), cause });
                }
                other => other?,
            }
        }

        if let Some(count) = partitions {
            add_partitions(cluster, name, count, None, pass).await?;
        }
    }

    Ok(before)
}

/// Raises the number of partitions to `count`. `assignments` are the brokers of each new one.
pub async fn add_partitions(
    cluster: &Connection,
    name: &str,
    count: i32,
    assignments: Option<Vec<Vec<i32>>>,
    mode: Mode,
) -> Result<(), AdminError> {
    let assignment = |broker_ids| CreatePartitionsAssignment { broker_ids };
    let assignments = assignments.map(|all| all.into_iter().map(assignment).collect());
    let request = CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic { name: name.into(), count, assignments }],
        timeout_ms: cluster.timeout_ms(),
        validate_only: mode == Mode::Validate,
    };

    let response: CreatePartitionsResponse = cluster.send(Target::Controller, request).await?;
    let result =
        response.results.into_iter().next().ok_or(AdminError::Incomplete(Missing::TopicResult))?;
    check(name, result.error_code, result.error_message.as_deref())
}

/// Deletes topics with all their records. Returns the names of those that were deleted.
pub async fn delete(cluster: &Connection, names: &[String]) -> Result<Partial<String>, AdminError> {
    let topic = |name: &String| DeleteTopicState { name: Some(name.clone()), ..Default::default() };
    let topics = names.iter().map(topic).collect();
    let request =
        DeleteTopicsRequest { topics, timeout_ms: cluster.timeout_ms(), ..Default::default() };
    let response: DeleteTopicsResponse = cluster.send(Target::Controller, request).await?;

    let mut deleted = Partial::default();
    for result in response.responses {
        let name = result.name.unwrap_or_default();
        match check(&name, result.error_code, result.error_message.as_deref()) {
            Ok(()) => deleted.values.push(name),
            Err(error) => deleted.failures.push(error),
        }
    }

    Ok(deleted)
}

/// Returns a topic of a metadata response, or an error if it does not exist.
pub fn topic_of<'a>(
    r: &'a MetadataResponse,
    name: &str,
) -> Result<&'a MetadataResponseTopic, AdminError> {
    match r.topics.iter().find(|t| t.name.as_deref() == Some(name)) {
        Some(topic) if topic.error_code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            Err(AdminError::TopicNotFound { topic: name.to_string() })
        }
        // In old versions, a topic has an error of its own if one of its partitions has no leader.
        Some(topic) if topic.partitions.is_empty() => {
            check(name, topic.error_code, None).map(|()| topic)
        }
        Some(topic) => Ok(topic),
        None => Err(AdminError::Incomplete(Missing::Topic(name.into()))),
    }
}

/// Fails with the error that a response has for a topic, if it has one.
pub fn check(topic: &str, code: ErrorCode, message: Option<&str>) -> Result<(), AdminError> {
    BrokerError::check(code, message)
        .map_err(|cause| AdminError::Topic { topic: topic.into(), cause })
}

async fn offsets_by_topic(
    cluster: &Connection,
    topics: &[MetadataResponseTopic],
    timestamp: i64,
) -> Result<BTreeMap<String, PartitionOffsets>, AdminError> {
    let all: Vec<_> = topics.iter().flat_map(|topic| queries(topic, timestamp).0).collect();
    let mut by_topic: BTreeMap<String, PartitionOffsets> = BTreeMap::new();
    for (of, offset) in list_offsets(cluster, &all).await? {
        by_topic.entry(of.topic.to_string()).or_default().insert(of.partition, offset);
    }
    Ok(by_topic)
}

/// The names and values of the configs that were set for a topic, or why they are not known.
type ChangedConfigs = Result<Vec<(String, Option<String>)>, BrokerError>;

/// Returns the configs that were set for each topic.
async fn changed_configs(
    cluster: &Connection,
    topics: &[MetadataResponseTopic],
) -> Result<BTreeMap<String, ChangedConfigs>, AdminError> {
    let names: Vec<String> = topics.iter().filter_map(|t| t.name.clone()).collect();
    let mut changed = BTreeMap::new();
    for result in configs::describe(cluster, ResourceKind::Topic, &names).await? {
        let checked = BrokerError::check(result.error_code, result.error_message.as_deref());
        let set = result
            .configs
            .into_iter()
            .filter(|c| c.config_source == ResourceKind::Topic.own_source());
        let configs = checked.map(|()| set.map(|c| (c.name, c.value)).collect());
        changed.insert(result.resource_name, configs);
    }
    Ok(changed)
}
