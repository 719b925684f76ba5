//! AlterConfigs, which replaces all configs of a resource, and IncrementalAlterConfigs (KIP-339), which
//! sets, deletes or extends single ones.

use quipu_base::balancer::command::COMMAND as BALANCER_COMMAND;
use quipu_base::config::remote::COMMAND as STORE_COMMAND;
use quipu_base::security::acl::{CLUSTER, Operation, ResourceType};
use quipu_metadata::Metadata;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::messages::incremental_alter_configs::IncrementalAlterConfigsRequest;
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ApiKey, ErrorCode, Request as Api};
use quipu_step::authorization::check::denial;
use quipu_step::config_requests;
use quipu_step::request_context::RequestContext;

use crate::config_changes::{self, AlterScope};
use crate::{ActiveController, balancer, replication_factor, store_commands};

/// Handles both APIs.
pub(crate) fn handle(
    mut context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    api: &Api,
) {
    let (scope, validate_only) = match api {
        Api::AlterConfigs(request) => (AlterScope::AllConfigs, request.validate_only),
        Api::IncrementalAlterConfigs(request) => match command_in(request) {
            Some(command) => {
                return handle_command(
                    context,
                    metadata,
                    controller,
                    command,
                    request.validate_only,
                );
            }
            None => (AlterScope::NamedConfigs, request.validate_only),
        },
        other => unreachable!("{} alters no configs", other.key()),
    };

    let resources = config_requests::resources(api);
    let (outcomes, records) =
        config_changes::decide_resources(&mut context, metadata, controller, resources, scope);
    let records = if validate_only {
        Vec::new()
    } else {
        config_changes::with_what_follows(metadata, records)
    };

    let response = config_requests::response(api.key(), outcomes);
    controller.decide_and_answer(context.reborrow(), metadata, records.clone(), response);

    replication_factor::extend_after_cordon(metadata, controller, context.step, &records);
}

/// A command for the balancer or the remote storage: the name of a config that is never stored, and its
/// value.
struct Command<'a> {
    name: &'a str,
    text: &'a str,
}

/// Returns the command in a request. It must be the only config, and for all brokers.
fn command_in(request: &IncrementalAlterConfigsRequest) -> Option<Command<'_>> {
    let [resource] = &request.resources[..] else { return None };
    let [config] = &resource.configs[..] else { return None };
    let command = Command { name: &config.name, text: config.value.as_deref()? };

    let is_for_all = resource.resource_type == BROKER && resource.resource_name.is_empty();
    (is_for_all && matches!(command.name, BALANCER_COMMAND | STORE_COMMAND)).then_some(command)
}

fn handle_command(
    context: RequestContext,
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    Command { name, text }: Command,
    validate_only: bool,
) {
    let client = context.client;
    let decided = if name == BALANCER_COMMAND {
        balancer::commands::decide(metadata, controller, client, context.step.now.mono, text)
    } else {
        store_commands::decide(metadata, client, context.step.draw(), text)
    };

    if matches!(decided, Err((ErrorCode::CLUSTER_AUTHORIZATION_FAILED, _))) {
        let what = denial(Operation::Alter, ResourceType::Cluster, CLUSTER);
        context.step.audit().denied(&format!("{what}: {name}={}", quoted(text)), client);
    }

    let (records, result) = match decided {
        Ok(records) => (if validate_only { Vec::new() } else { records }, Ok(())),
        Err(refusal) => (Vec::new(), Err(refusal)),
    };
    let outcomes = vec![(BROKER, String::new(), result)];
    let response = config_requests::response(ApiKey::IncrementalAlterConfigs, outcomes);
    controller.decide_and_answer(context, metadata, records, response);
}
