//! The request with which an operator ends the report of this broker's losses. Kafka has none, so it
//! alters a config of the broker that is never stored. It needs no controller.

use quipu_base::health::losses::ACKNOWLEDGE;
use quipu_metadata::Metadata;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::messages::incremental_alter_configs::IncrementalAlterConfigsRequest;
use quipu_protocol::wire::resource_type::BROKER;
use quipu_protocol::wire::{ApiKey, ErrorCode};
use quipu_replicas::Replicas;
use quipu_step::config_requests;
use quipu_step::request_context::RequestContext;

/// Returns whether a request is an acknowledgement, and nothing else.
pub(crate) fn is_one(request: &IncrementalAlterConfigsRequest) -> bool {
    let [resource] = &request.resources[..] else { return false };

    resource.resource_type == BROKER
        && matches!(&resource.configs[..], [config] if config.name == ACKNOWLEDGE)
}

/// Handles such a request.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    replicas: &mut Replicas,
    request: &IncrementalAlterConfigsRequest,
) {
    let resource = &request.resources[0];
    let value = resource.configs[0].value.as_deref().unwrap_or_default();

    let checked = check(metadata, replicas, &resource.resource_name, value);
    let is_due = checked.is_ok() && !request.validate_only;

    let result = checked.map_err(|why| (ErrorCode::INVALID_REQUEST, why));
    let outcomes = vec![(BROKER, resource.resource_name.clone(), result)];
    let response = config_requests::response(ApiKey::IncrementalAlterConfigs, outcomes);

    if is_due {
        replicas.acknowledge_losses(context.step, context.to, response);
    } else {
        context.reply(metadata, response);
    }
}

/// Checks that the operator has seen the newest loss of this broker.
fn check(
    metadata: &Metadata,
    replicas: &Replicas,
    broker: &str,
    value: &str,
) -> Result<(), String> {
    let me = metadata.me();

    if broker.parse() != Ok(me.0) {
        return Err(format!("This is broker {me}, not '{}'.", quoted(broker)));
    }
    if value.parse() != Ok(replicas.newest_loss()) {
        return Err(format!(
            "'{}' is not the newest loss of broker {me}. Run `quipu cluster acknowledge-losses` again.",
            quoted(value)
        ));
    }
    Ok(())
}
