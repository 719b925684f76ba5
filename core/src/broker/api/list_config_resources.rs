//! ListConfigResources: the resources whose configs DescribeConfigs can show (KIP-1142).

use crate::broker::cluster::Cluster;
use crate::broker::interface::{Caller, Client};
use crate::broker::step_context::StepContext;
use crate::wire::error::ErrorCode;
use crate::wire::messages::list_config_resources::{
    ConfigResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use crate::wire::resource_type::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use crate::wire::version_flags::VersionFlags;

/// The resource types that a request may name. Only topics, brokers and groups have configs here.
const TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

impl Cluster {
    /// Handles ListConfigResources.
    pub(crate) fn list_config_resources(
        &self,
        step: &mut StepContext,
        to: Caller,
        (from, version_flags): (&Client, VersionFlags),
        request: &ListConfigResourcesRequest,
    ) {
        let asked = request.resource_types.as_slice();
        let mut response = ListConfigResourcesResponse::default();
        if asked.iter().any(|kind| !TYPES.contains(kind)) {
            response.error_code = ErrorCode::UNSUPPORTED_VERSION;
            return step.reply(to, response.into());
        }
        let wanted =
            |kind| version_flags.list_all_resources && (asked.is_empty() || asked.contains(&kind));
        if wanted(BROKER) {
            let mut brokers = self.reached_by(from);
            brokers.extend(self.fenced(from));
            brokers.sort_by_key(|(id, ..)| *id);
            brokers.dedup_by_key(|(id, ..)| *id);
            response
                .config_resources
                .extend(brokers.iter().map(|(id, ..)| resource(BROKER, id.to_string())));
        }
        if wanted(GROUP) {
            response
                .config_resources
                .extend(self.image().group_configs().keys().map(|id| resource(GROUP, id.clone())));
        }
        if wanted(TOPIC) {
            let topics =
                self.controller.image().topics().map(|topic| resource(TOPIC, topic.name.clone()));
            response.config_resources.extend(topics);
        }
        step.reply(to, response.into());
    }
}

fn resource(resource_type: i8, resource_name: String) -> ConfigResource {
    ConfigResource { resource_name, resource_type }
}
