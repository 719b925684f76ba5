//! Recording the static cordons that brokers report (KIP-1066).

use crate::broker::controller::decide::decide;
use crate::broker::controller::replication_factor;
use crate::broker::controller::state::ActiveController;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::cordon::REPORTED;
use crate::ids::BrokerId;
use crate::wire::Request as Api;
use crate::wire::messages::incremental_alter_configs::AlterableConfig;
use crate::wire::resource_type::BROKER;

/// Records a broker's static cordon if a forwarded request reports it. Returns false for any
/// other request.
pub(crate) fn static_cordon_reported(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    logs: &mut Logs,
    step: &mut StepContext,
    by: BrokerId,
    api: &Api,
) -> bool {
    let Some(config) = reported_config(api, by) else { return false };

    if let Some(record) = metadata.draft().record_reported(by, &config.name, config.value.clone()) {
        decide(metadata, logs, step, vec![record]);
        replication_factor::extend_internal_topics(metadata, controller, logs, step);
    }
    true
}

/// Returns the config in a request, if a broker reports it about itself.
fn reported_config(api: &Api, by: BrokerId) -> Option<&AlterableConfig> {
    let Api::IncrementalAlterConfigs(request) = api else { return None };
    let [resource] = &request.resources[..] else { return None };
    let [config] = &resource.configs[..] else { return None };

    let is_own = resource.resource_type == BROKER && resource.resource_name.parse() == Ok(by.0);
    (is_own && REPORTED.contains(&config.name.as_str())).then_some(config)
}
