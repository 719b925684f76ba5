//! IncrementalAlterConfigs (KIP-339): single configs of a resource are set, deleted or extended.

use crate::broker::controller::balancer;
use crate::broker::controller::config_changes::{AlterScope, Resource};
use crate::broker::controller::state::ActiveController;
use crate::broker::controller::voter_upkeep;
use crate::broker::controller::{config_changes, decide, replication_factor};
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::request_context::RequestContext;
use crate::cluster::api_error::ApiError;
use crate::config::AlterOp;
use crate::wire::ErrorCode;
use crate::wire::messages::incremental_alter_configs as incremental;
use crate::wire::resource_type::BROKER;

/// Handles IncrementalAlterConfigs (KIP-339).
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    logs: &mut Logs,
    request: incremental::IncrementalAlterConfigsRequest,
) {
    if let Some(command) = balancer::commands::command_in(&request) {
        return command_balancer(
            context,
            metadata,
            controller,
            logs,
            command,
            request.validate_only,
        );
    }

    let resources = request.resources.into_iter().map(|r| {
        let asked =
            r.configs.into_iter().map(|c| Ok((c.name, operation(c.config_operation)?, c.value)));
        (Resource(r.resource_type, r.resource_name), asked.collect())
    });

    let (decided, records) = config_changes::decide_resources(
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

    decide::decide_and_answer(
        context.reborrow(),
        metadata,
        controller,
        logs,
        records.clone(),
        response.into(),
    );

    replication_factor::extend_after_cordon(metadata, controller, logs, context.step, &records);
}

fn command_balancer(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &ActiveController,
    logs: &mut Logs,
    command: &str,
    validate_only: bool,
) {
    let now = context.step.now.mono;
    let decided = balancer::commands::decide(metadata, controller, context.client, now, command);
    let (mut records, error_code, error_message) = voter_upkeep::split_result(decided);
    if validate_only {
        records.clear();
    }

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
    decide::decide_and_answer(context, metadata, controller, logs, records, response.into());
}

fn operation(code: i8) -> Result<AlterOp, ApiError> {
    AlterOp::from_code(code).ok_or_else(|| {
        (ErrorCode::INVALID_REQUEST, format!("There is no config operation {code}."))
    })
}
