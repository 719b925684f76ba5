//! AlterConfigs: all configs of a resource are replaced.

use quipu_base::config::AlterOp;
use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::alter_configs::{
    AlterConfigsRequest, AlterConfigsResourceResponse, AlterConfigsResponse,
};
use quipu_step::request_context::RequestContext;

use crate::config_changes::{AlterScope, Resource};
use crate::{ActiveController, config_changes, replication_factor};

/// Handles AlterConfigs: configs that are not named return to their defaults.
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    request: AlterConfigsRequest,
) {
    let resources = request.resources.into_iter().map(|r| {
        let asked = r.configs.into_iter().map(|c| Ok((c.name, AlterOp::Set, c.value)));
        (Resource(r.resource_type, r.resource_name), asked.collect())
    });
    let (decided, records) = config_changes::decide_resources(
        &mut context,
        metadata,
        controller,
        resources.collect(),
        AlterScope::AllConfigs,
    );

    let responses = decided
        .into_iter()
        .map(|(Resource(resource_type, resource_name), error_code, error_message)| {
            AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
        })
        .collect();

    let response = AlterConfigsResponse { responses, ..Default::default() };
    let records = if request.validate_only {
        Vec::new()
    } else {
        config_changes::with_what_follows(metadata, records)
    };

    controller.decide_and_answer(context.reborrow(), metadata, records.clone(), response.into());

    replication_factor::extend_after_cordon(metadata, controller, context.step, &records);
}
