//! Describes and alters the configs of topics, brokers and groups.

use quipu_client::Target;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult,
    DescribeConfigsResponse, DescribeConfigsResult,
};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};
use quipu_protocol::wire::resource_type::{BROKER, GROUP, TOPIC};

use crate::connection::Connection;
use crate::error::{AdminError, Missing, accepted};

/// The operations of IncrementalAlterConfigs.
const SET: i8 = 0;

const DELETE: i8 = 1;

/// Whether a change is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The broker only checks the change.
    Validate,
    /// The broker makes the change.
    Apply,
}

/// The owner of configs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceKind {
    /// A topic, by its name.
    Topic,
    /// A broker, by its id. An empty name stands for the defaults of all brokers.
    Broker,
    /// A group of any kind, by its id.
    Group,
}

impl ResourceKind {
    fn code(self) -> i8 {
        match self {
            ResourceKind::Topic => TOPIC,
            ResourceKind::Broker => BROKER,
            ResourceKind::Group => GROUP,
        }
    }

    /// Returns the source that DescribeConfigs gives a config that was set for one such resource.
    pub fn own_source(self) -> i8 {
        match self {
            ResourceKind::Topic => 1,
            ResourceKind::Broker => 2,
            ResourceKind::Group => 8,
        }
    }
}

/// Changes to the configs of one resource.
#[derive(Clone, Debug, Default)]
pub struct ConfigChanges {
    /// The names and the new values.
    pub set: Vec<(String, String)>,
    /// The names of the configs that return to their defaults.
    pub delete: Vec<String>,
}

/// Makes all changes to a resource, or none.
pub async fn alter(
    cluster: &Connection,
    kind: ResourceKind,
    name: &str,
    changes: &ConfigChanges,
    mode: Mode,
) -> Result<(), AdminError> {
    let configs = operations(&changes.set, &changes.delete);
    let resource =
        AlterConfigsResource { resource_type: kind.code(), resource_name: name.into(), configs };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        validate_only: mode == Mode::Validate,
    };

    let target = named_broker(kind.code(), name).unwrap_or(Target::Controller);
    let response: IncrementalAlterConfigsResponse = cluster.send(target, request).await?;
    let result =
        response.responses.into_iter().next().ok_or(AdminError::Incomplete(Missing::Configs))?;
    accepted(result.error_code, &result.error_message)
}

/// Returns all configs of these topics, or of one broker, with their synonyms.
pub async fn describe(
    cluster: &Connection,
    kind: ResourceKind,
    names: &[String],
) -> Result<Vec<DescribeConfigsResult>, AdminError> {
    let Some(first) = names.first() else { return Ok(Vec::new()) };
    let resource_type = kind.code();
    let resource = |name: &String| DescribeConfigsResource {
        resource_type,
        resource_name: name.clone(),
        configuration_keys: None,
    };

    let resources = names.iter().map(resource).collect();
    let request =
        DescribeConfigsRequest { resources, include_synonyms: true, ..Default::default() };
    let target = named_broker(resource_type, first).unwrap_or(Target::Any);
    Ok(cluster.send::<DescribeConfigsResponse>(target, request).await?.results)
}

/// Returns all configs of one resource, sorted by name.
pub async fn describe_one(
    cluster: &Connection,
    kind: ResourceKind,
    name: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, AdminError> {
    let mut configs = configs_in(describe(cluster, kind, &[name.into()]).await?)?;
    configs.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(configs)
}

/// Requests configs of one resource by their names. Quipu reports its state in such configs.
pub(crate) async fn describe_named(
    cluster: &Connection,
    target: Target,
    kind: ResourceKind,
    name: &str,
    configs: &[&str],
) -> Result<Vec<DescribeConfigsResourceResult>, AdminError> {
    let resource = DescribeConfigsResource {
        resource_type: kind.code(),
        resource_name: name.into(),
        configuration_keys: Some(configs.iter().map(|name| name.to_string()).collect()),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };

    configs_in(cluster.send::<DescribeConfigsResponse>(target, request).await?.results)
}

/// Returns the configs of the only resource of a response, or its error.
fn configs_in(
    mut results: Vec<DescribeConfigsResult>,
) -> Result<Vec<DescribeConfigsResourceResult>, AdminError> {
    let result = results.pop().ok_or(AdminError::Incomplete(Missing::Configs))?;
    accepted(result.error_code, &result.error_message).map(|()| result.configs)
}

/// Returns the operations that set and delete these configs.
fn operations(set: &[(String, String)], deleted: &[String]) -> Vec<AlterableConfig> {
    let change = |name: &String, config_operation, value| AlterableConfig {
        name: name.clone(),
        config_operation,
        value,
    };
    let set = set.iter().map(|(name, value)| change(name, SET, Some(value.clone())));
    set.chain(deleted.iter().map(|name| change(name, DELETE, None))).collect()
}

/// Returns the broker that a config resource names. Only that broker knows its configs.
fn named_broker(resource_type: i8, name: &str) -> Option<Target> {
    name.parse().ok().filter(|_| resource_type == BROKER).map(|id| Target::Broker(BrokerId(id)))
}
