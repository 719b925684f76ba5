//! AlterConfigs and IncrementalAlterConfigs in one form. The first is the second with `Set` for
//! every config, except that it also resets the configs that it does not name.

use quipu_base::config::AlterOp;
use quipu_metadata::cluster::api_error::{ApiError, split_result};
use quipu_protocol::wire::messages::{alter_configs, incremental_alter_configs as incremental};
use quipu_protocol::wire::{ApiKey, Request as Api, Response};

/// A resource whose configs a request alters.
pub struct AlteredResource<'a> {
    /// The resource type.
    pub kind: i8,
    /// The name of the topic, group or subscription, or the id of the broker.
    pub name: &'a str,
    /// The configs that the request names.
    pub configs: Vec<AlteredConfig<'a>>,
}

/// One config of an [`AlteredResource`].
pub struct AlteredConfig<'a> {
    /// The name of the config.
    pub name: &'a str,
    /// The operation, or its code if that is unknown.
    pub op: Result<AlterOp, i8>,
    /// The operand.
    pub value: Option<&'a str>,
}

/// The result for one resource: its type, its name, and why it was not altered.
pub type Outcome = (i8, String, Result<(), ApiError>);

/// Returns the resources of a request, in its order. Requests of other APIs have none.
pub fn resources(api: &Api) -> Vec<AlteredResource<'_>> {
    let mut all = Vec::new();
    let mut add = |kind, name, configs| all.push(AlteredResource { kind, name, configs });

    if let Api::AlterConfigs(request) = api {
        for resource in &request.resources {
            let configs = resource.configs.iter().map(|config| AlteredConfig {
                name: &config.name,
                op: Ok(AlterOp::Set),
                value: config.value.as_deref(),
            });
            add(resource.resource_type, resource.resource_name.as_str(), configs.collect());
        }
    } else if let Api::IncrementalAlterConfigs(request) = api {
        for resource in &request.resources {
            let configs = resource.configs.iter().map(|config| AlteredConfig {
                name: &config.name,
                op: AlterOp::from_code(config.config_operation).ok_or(config.config_operation),
                value: config.value.as_deref(),
            });
            add(resource.resource_type, resource.resource_name.as_str(), configs.collect());
        }
    }
    all
}

/// Returns the response of one of the two APIs.
pub fn response(key: ApiKey, outcomes: Vec<Outcome>) -> Response {
    let mut response = Response::empty(key);

    for (resource_type, resource_name, result) in outcomes {
        let ((), error_code, error_message) = split_result(result);

        match &mut response {
            Response::AlterConfigs(r) => {
                r.responses.push(alter_configs::AlterConfigsResourceResponse {
                    error_code,
                    error_message,
                    resource_type,
                    resource_name,
                })
            }
            Response::IncrementalAlterConfigs(r) => {
                r.responses.push(incremental::AlterConfigsResourceResponse {
                    error_code,
                    error_message,
                    resource_type,
                    resource_name,
                })
            }
            _ => unreachable!("{key} alters no configs"),
        }
    }
    response
}
