//! ListConfigResources: the resources whose configs DescribeConfigs can show (KIP-1142).

use quipu_metadata::Metadata;
use quipu_protocol::wire::ErrorCode;
use quipu_protocol::wire::messages::list_config_resources::{
    ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use quipu_protocol::wire::resource_type::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use quipu_step::request_context::RequestContext;

/// The resource types that a request may name.
const TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

/// Handles ListConfigResources.
pub(crate) fn handle(
    context: RequestContext,
    metadata: &Metadata,
    request: &ListConfigResourcesRequest,
) {
    let asked = request.resource_types.as_slice();
    let mut response = ListConfigResourcesResponse::default();
    if asked.iter().any(|kind| !TYPES.contains(kind)) {
        response.error_code = ErrorCode::UNSUPPORTED_VERSION;
        return context.reply(metadata, response.into());
    }

    let wanted = |kind| match context.version_flags.list_all_resources {
        true => asked.is_empty() || asked.contains(&kind),
        false => kind == CLIENT_METRICS,
    };

    for kind in [BROKER, BROKER_LOGGER].into_iter().filter(|kind| wanted(*kind)) {
        let mut brokers = metadata.reached_by(context.client);
        brokers.extend(metadata.fenced(context.client));
        brokers.sort_by_key(|(id, ..)| *id);
        brokers.dedup_by_key(|(id, ..)| *id);
        response
            .config_resources
            .extend(brokers.iter().map(|(id, ..)| resource(kind, id.to_string())));
    }

    if wanted(CLIENT_METRICS) {
        let names = metadata.image().client_metrics().keys();
        response.config_resources.extend(names.map(|name| resource(CLIENT_METRICS, name.clone())));
    }

    if wanted(GROUP) {
        response
            .config_resources
            .extend(metadata.image().group_configs().keys().map(|id| resource(GROUP, id.clone())));
    }

    if wanted(TOPIC) {
        let topics = metadata.image().topics().map(|topic| resource(TOPIC, topic.name.clone()));
        response.config_resources.extend(topics);
    }
    context.reply(metadata, response.into());
}

fn resource(resource_type: i8, resource_name: String) -> ConfigResource {
    ConfigResource { resource_name, resource_type }
}
