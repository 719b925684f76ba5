//! Requests about the configs of one resource, built by hand.

use quipu_protocol::wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource,
};
use quipu_protocol::wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use quipu_protocol::wire::{ErrorCode, Response};

use super::Rig;

pub(super) const SET: i8 = 0;
pub(super) const DELETE: i8 = 1;
pub(super) const APPEND: i8 = 2;
pub(super) const SUBTRACT: i8 = 3;

/// Returns a request with these operations, names and values.
pub(super) fn alter(
    resource_type: i8,
    resource: &str,
    changes: &[(i8, &str, &str)],
) -> IncrementalAlterConfigsRequest {
    let configs = changes.iter().map(|&(config_operation, name, value)| AlterableConfig {
        name: name.into(),
        config_operation,
        value: Some(value.into()),
    });
    let resource = AlterConfigsResource {
        resource_type,
        resource_name: resource.into(),
        configs: configs.collect(),
    };

    IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: false }
}

/// Returns the result of each resource.
pub(super) fn results(response: Response) -> Vec<ErrorCode> {
    let Response::IncrementalAlterConfigs(r) = response else { panic!("{response:?}") };
    r.responses.iter().map(|resource| resource.error_code).collect()
}

/// Returns the configs of a resource as `NAME=VALUE`, with spaces between them.
pub(super) fn described(rig: &mut Rig, resource_type: i8, resource: &str) -> String {
    let resource_name = resource.into();
    let resources =
        vec![DescribeConfigsResource { resource_type, resource_name, configuration_keys: None }];
    let response = rig.ask(DescribeConfigsRequest { resources, ..Default::default() });
    let Response::DescribeConfigs(r) = response else { panic!("{response:?}") };

    let configs = r.results[0].configs.iter();
    let pairs = configs.map(|config| format!("{}={}", config.name, config.value.as_ref().unwrap()));
    pairs.collect::<Vec<_>>().join(" ")
}
