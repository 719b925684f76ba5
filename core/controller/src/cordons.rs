//! Recording the static cordons that brokers report (KIP-1066).

use quipu_metadata::Metadata;
use quipu_metadata::cluster::cordon::REPORTED;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::wire::Request as Api;
use quipu_protocol::wire::messages::incremental_alter_configs::AlterableConfig;
use quipu_protocol::wire::resource_type::BROKER;
use quipu_step::step_context::StepContext;

use crate::decide::decide;
use crate::{ActiveController, replication_factor};

impl ActiveController {
    /// Records a broker's static cordon if a forwarded request reports it. Returns false for any
    /// other request.
    pub fn record_static_cordon(
        &mut self,
        metadata: &mut Metadata,
        step: &mut StepContext,
        by: BrokerId,
        api: &Api,
    ) -> bool {
        let Some(config) = reported_config(api, by) else { return false };

        if let Some(record) =
            metadata.draft().record_reported(by, &config.name, config.value.clone())
        {
            decide(metadata, self, step, vec![record]);
            replication_factor::extend_topics(metadata, self, step);
        }
        true
    }
}

/// Returns the config in a request, if a broker reports it about itself.
fn reported_config(api: &Api, by: BrokerId) -> Option<&AlterableConfig> {
    let Api::IncrementalAlterConfigs(request) = api else { return None };
    let [resource] = &request.resources[..] else { return None };
    let [config] = &resource.configs[..] else { return None };

    let is_own = resource.resource_type == BROKER && resource.resource_name.parse() == Ok(by.0);
    (is_own && REPORTED.contains(&config.name.as_str())).then_some(config)
}
