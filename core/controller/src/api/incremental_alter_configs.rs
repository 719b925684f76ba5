//! IncrementalAlterConfigs (KIP-339): single configs of a resource are set, deleted or extended.

use quipu_base::config::AlterOp;
use quipu_base::config::remote::COMMAND as STORE_COMMAND;
use quipu_base::security::acl::{CLUSTER, Operation, ResourceType};
use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::balancer::command::COMMAND as BALANCER_COMMAND;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::incremental_alter_configs as incremental;
use quipu_protocol::wire::resource_type::BROKER;
use quipu_step::authorization::check::denial;
use quipu_step::request_context::{RequestContext, split_result};

use crate::config_changes::{AlterScope, Resource};
use crate::{ActiveController, balancer, config_changes, replication_factor, store_commands};

/// Handles IncrementalAlterConfigs (KIP-339).
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: incremental::IncrementalAlterConfigsRequest,
) {
    let now = context.step.now.mono;
    let commanded = match command_in(&request) {
        Some((BALANCER_COMMAND, command)) => {
            Some(balancer::commands::decide(metadata, controller, context.client, now, command))
        }
        Some((STORE_COMMAND, command)) => {
            Some(store_commands::decide(metadata, context.client, context.step.draw(), command))
        }
        _ => None,
    };
    if let Some((decided, (name, command))) = commanded.zip(command_in(&request)) {
        if matches!(decided, Err((ErrorCode::CLUSTER_AUTHORIZATION_FAILED, _))) {
            let what = denial(Operation::Alter, ResourceType::Cluster, CLUSTER);
            context
                .step
                .audit()
                .denied(&format!("{what}: {name}={}", quoted(command)), context.client);
        }

        let decided =
            decided.map(|records| if request.validate_only { Vec::new() } else { records });
        return answer_command(context, metadata, controller, decided);
    }

    let resources = request.resources.into_iter().map(|r| {
        let asked =
            r.configs.into_iter().map(|c| Ok((c.name, operation(c.config_operation)?, c.value)));
        (Resource(r.resource_type, r.resource_name), asked.collect())
    });

    let (decided, records) = config_changes::decide_resources(
        &mut context,
        metadata,
        controller,
        resources.collect(),
        AlterScope::NamedConfigs,
    );

    let responses = decided
        .into_iter()
        .map(|(Resource(resource_type, resource_name), error_code, error_message)| {
            incremental::AlterConfigsResourceResponse {
                error_code,
                error_message,
                resource_type,
                resource_name,
            }
        })
        .collect();

    let response = incremental::IncrementalAlterConfigsResponse { responses, ..Default::default() };
    let records = if request.validate_only {
        Vec::new()
    } else {
        config_changes::with_what_follows(metadata, records)
    };

    controller.decide_and_answer(context.reborrow(), metadata, records.clone(), response.into());

    replication_factor::extend_after_cordon(metadata, controller, context.step, &records);
}

/// Returns the name and the value of the only config in a request, if that is for all brokers. A command
/// has that form.
fn command_in(request: &incremental::IncrementalAlterConfigsRequest) -> Option<(&str, &str)> {
    let [resource] = &request.resources[..] else { return None };
    let [config] = &resource.configs[..] else { return None };
    let is_for_all = resource.resource_type == BROKER && resource.resource_name.is_empty();

    Some((config.name.as_str(), config.value.as_deref().filter(|_| is_for_all)?))
}

fn answer_command(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    decided: Result<Vec<MetadataRecord>, ApiError>,
) {
    let (records, error_code, error_message) = split_result(decided);
    let result = incremental::AlterConfigsResourceResponse {
        error_code,
        error_message,
        resource_type: BROKER,
        resource_name: String::new(),
    };
    let response = incremental::IncrementalAlterConfigsResponse {
        responses: vec![result],
        ..Default::default()
    };
    controller.decide_and_answer(context, metadata, records, response.into());
}

fn operation(code: i8) -> Result<AlterOp, ApiError> {
    AlterOp::from_code(code).ok_or_else(|| {
        (ErrorCode::INVALID_REQUEST, format!("There is no config operation {code}."))
    })
}
