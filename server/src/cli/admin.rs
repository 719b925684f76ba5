//! Admin requests about topics, configs and groups. They return the broker's answer, which the
//! caller puts into words.

use quipu_client::Target;
use quipu_core::ids::BrokerId;
use quipu_core::wire::ErrorCode;
use quipu_core::wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
};
use quipu_core::wire::messages::create_topics::{
    CreatableTopic, CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse,
};
use quipu_core::wire::messages::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};
use quipu_core::wire::messages::delete_topics::{
    DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use quipu_core::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse, DescribeConfigsResult,
};
use quipu_core::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use quipu_core::wire::messages::list_groups::{ListGroupsRequest, ListGroupsResponse, ListedGroup};
use quipu_core::wire::resource_type::BROKER;

use super::remote::{Cluster, Failed};

/// The operations of IncrementalAlterConfigs.
const SET: i8 = 0;
const DELETE: i8 = 1;

/// The broker's error code for a change, and its message.
pub(crate) type Verdict = (ErrorCode, Option<String>);

pub(crate) async fn create_topic(
    cluster: &Cluster,
    topic: CreatableTopic,
) -> Result<CreatableTopicResult, Failed> {
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: timeout_ms(cluster),
        ..Default::default()
    };
    let r: CreateTopicsResponse = cluster.ask(Target::Controller, request).await?;
    only(r.topics, "the topic")
}

pub(crate) async fn delete_topics(
    cluster: &Cluster,
    names: &[String],
) -> Result<DeleteTopicsResponse, Failed> {
    let topic = |name: &String| DeleteTopicState { name: Some(name.clone()), ..Default::default() };
    let topics = names.iter().map(topic).collect();
    let request =
        DeleteTopicsRequest { topics, timeout_ms: timeout_ms(cluster), ..Default::default() };
    cluster.ask(Target::Controller, request).await
}

pub(crate) async fn add_partitions(
    cluster: &Cluster,
    topic: CreatePartitionsTopic,
    validate_only: bool,
) -> Result<Verdict, Failed> {
    let request = CreatePartitionsRequest {
        topics: vec![topic],
        timeout_ms: timeout_ms(cluster),
        validate_only,
    };
    let r: CreatePartitionsResponse = cluster.ask(Target::Controller, request).await?;
    only(r.results, "the topic").map(|r| (r.error_code, r.error_message))
}

/// Returns the operations that set and delete these configs.
pub(crate) fn config_changes(set: &[(String, String)], deleted: &[String]) -> Vec<AlterableConfig> {
    let change = |name: &String, config_operation, value| AlterableConfig {
        name: name.clone(),
        config_operation,
        value,
    };
    let set = set.iter().map(|(name, value)| change(name, SET, Some(value.clone())));
    set.chain(deleted.iter().map(|name| change(name, DELETE, None))).collect()
}

pub(crate) async fn alter_configs(
    cluster: &Cluster,
    resource: AlterConfigsResource,
    validate_only: bool,
) -> Result<Verdict, Failed> {
    let target =
        named_broker(resource.resource_type, &resource.resource_name).unwrap_or(Target::Controller);
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], validate_only };
    let r: IncrementalAlterConfigsResponse = cluster.ask(target, request).await?;
    only(r.responses, "the configs").map(|r| (r.error_code, r.error_message))
}

/// Returns all configs of these topics, or of one broker, with their synonyms.
pub(crate) async fn describe_configs(
    cluster: &Cluster,
    resource_type: i8,
    names: &[String],
) -> Result<Vec<DescribeConfigsResult>, Failed> {
    let Some(first) = names.first() else { return Ok(Vec::new()) };
    let resource = |name: &String| DescribeConfigsResource {
        resource_type,
        resource_name: name.clone(),
        configuration_keys: None,
    };
    let resources = names.iter().map(resource).collect();
    let request =
        DescribeConfigsRequest { resources, include_synonyms: true, ..Default::default() };
    let target = named_broker(resource_type, first).unwrap_or(Target::Any);
    Ok(cluster.ask::<DescribeConfigsResponse>(target, request).await?.results)
}

/// Returns the groups sorted by name, and why brokers failed. It asks every broker: only its
/// coordinator knows a group.
pub(crate) async fn list_groups(
    cluster: &Cluster,
) -> Result<(Vec<ListedGroup>, Vec<String>), Failed> {
    let brokers = cluster.metadata(Some(&[])).await?.brokers;
    let code = |r: &ListGroupsResponse| r.error_code;
    let (answers, wrong) =
        cluster.ask_each(&brokers, &ListGroupsRequest::default().into(), code).await;
    let mut groups: Vec<_> = answers.into_iter().flat_map(|(_, r)| r.groups).collect();
    groups.sort_by(|a, b| a.group_id.cmp(&b.group_id));
    Ok((groups, wrong))
}

pub(crate) async fn delete_group(cluster: &Cluster, group: &str) -> Result<ErrorCode, Failed> {
    let request = DeleteGroupsRequest { groups_names: vec![group.into()] };
    let r: DeleteGroupsResponse = cluster.ask(Target::Group(group.into()), request).await?;
    only(r.results, &format!("group {group}")).map(|r| r.error_code)
}

/// Returns the broker that a config resource names. Only that broker knows its configs.
fn named_broker(resource_type: i8, name: &str) -> Option<Target> {
    name.parse().ok().filter(|_| resource_type == BROKER).map(|id| Target::Broker(BrokerId(id)))
}

fn timeout_ms(cluster: &Cluster) -> i32 {
    i32::try_from(cluster.timeout.as_millis()).unwrap_or(i32::MAX)
}

fn only<T>(results: Vec<T>, what: &str) -> Result<T, Failed> {
    results
        .into_iter()
        .next()
        .ok_or_else(|| Failed::one(format!("the broker's response does not contain {what}")))
}
