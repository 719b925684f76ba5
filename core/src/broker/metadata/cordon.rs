//! A broker's part in its cordon (KIP-1066): it checks the paths that clients name, since only it
//! knows its data directory, and it tells the active controller when its static configs cordon it.

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::Caller;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::cordon::STATIC_CORDON;
use crate::cluster::records::MetadataRecord;
use crate::config::AlterOp;
use crate::config::cordon::{CORDONED_LOG_DIRS, cordons};
use crate::ids::BrokerId;
use crate::wire::messages::{alter_configs as replacing, incremental_alter_configs as incremental};
use crate::wire::resource_type::BROKER;
use crate::wire::{ErrorCode, Request as Api};

/// The numbers of [`AlterOp::Set`] and [`AlterOp::Delete`] in the protocol.
const SET: i8 = 0;
const DELETE: i8 = 1;

impl Cluster {
    fn has_static_cordon(&self) -> bool {
        cordons(self.config.settings().static_cordon())
    }

    /// Returns the record that a single broker decides at its start, if its static cordon has
    /// changed.
    pub(crate) fn own_static_cordon(&self) -> Option<MetadataRecord> {
        self.controller.draft().record_static_cordon(self.me, self.has_static_cordon())
    }

    /// Asks the active controller to record the static cordon, if the metadata says otherwise. The
    /// request is one that a controller of any release reads. It follows the registration and
    /// precedes each heartbeat, so the cordon is recorded before the broker is unfenced.
    pub(crate) fn report_static_cordon(&mut self, step: &mut StepContext) {
        let is_cordoned = self.has_static_cordon();
        if self.image().has_static_cordon(self.me) == is_cordoned {
            return;
        }

        let config = incremental::AlterableConfig {
            name: STATIC_CORDON.into(),
            config_operation: if is_cordoned { SET } else { DELETE },
            value: is_cordoned.then(|| "true".into()),
        };
        let resource = incremental::AlterConfigsResource {
            resource_type: BROKER,
            resource_name: self.me.to_string(),
            configs: vec![config],
        };
        let request = incremental::IncrementalAlterConfigsRequest {
            resources: vec![resource],
            validate_only: false,
        };
        self.forward_own(step, &request.into());
    }

    /// Records a broker's static cordon if a forwarded request reports it. Returns false for any
    /// other request.
    pub(crate) fn static_cordon_reported(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        by: BrokerId,
        api: &Api,
    ) -> bool {
        let Some(is_cordoned) = reported_cordon(api, by) else { return false };

        if let Some(record) = self.controller.draft().record_static_cordon(by, is_cordoned) {
            self.decide(logs, step, vec![record]);
            self.extend_internal_topics(logs, step);
        }
        true
    }

    /// Returns why a client may not give a config of a resource this value, as far as cordons are
    /// concerned.
    fn wrong_cordon(&self, resource: &str, name: &str, value: Option<&str>) -> Option<String> {
        match (name, value) {
            (STATIC_CORDON, _) => {
                Some(format!("{STATIC_CORDON} cannot be altered; alter {CORDONED_LOG_DIRS}"))
            }
            (CORDONED_LOG_DIRS, Some(_)) if resource.is_empty() => Some(format!(
                "Cannot update these configs at default cluster level, broker id must be \
                 specified: [{name}]"
            )),
            (CORDONED_LOG_DIRS, Some(value)) if resource.parse() == Ok(self.me.0) => {
                self.config.settings().check_cordon(value).err().map(|why| why.to_string())
            }
            _ => None,
        }
    }

    /// Takes the resources with a wrong cordon out of a request, and returns their results.
    fn take_wrong_incremental(
        &self,
        request: &mut incremental::IncrementalAlterConfigsRequest,
    ) -> Vec<incremental::AlterConfigsResourceResponse> {
        let mut refused = Vec::new();
        request.resources.retain(|resource| {
            let why =
                resource.configs.iter().filter(|_| resource.resource_type == BROKER).find_map(
                    |config| {
                        let adds = matches!(
                            AlterOp::from_code(config.config_operation),
                            Some(AlterOp::Set | AlterOp::Append)
                        );
                        self.wrong_cordon(
                            &resource.resource_name,
                            &config.name,
                            config.value.as_deref().filter(|_| adds),
                        )
                    },
                );
            let Some(why) = why else { return true };

            refused.push(incremental::AlterConfigsResourceResponse {
                error_code: ErrorCode::INVALID_REQUEST,
                error_message: Some(why),
                resource_type: BROKER,
                resource_name: resource.resource_name.clone(),
            });
            false
        });
        refused
    }

    /// Does the same for a request that replaces all configs of its resources.
    fn take_wrong_replacing(
        &self,
        request: &mut replacing::AlterConfigsRequest,
    ) -> Vec<replacing::AlterConfigsResourceResponse> {
        let mut refused = Vec::new();
        request.resources.retain(|resource| {
            let why =
                resource.configs.iter().filter(|_| resource.resource_type == BROKER).find_map(
                    |config| {
                        self.wrong_cordon(
                            &resource.resource_name,
                            &config.name,
                            config.value.as_deref(),
                        )
                    },
                );
            let Some(why) = why else { return true };

            refused.push(replacing::AlterConfigsResourceResponse {
                error_code: ErrorCode::INVALID_REQUEST,
                error_message: Some(why),
                resource_type: BROKER,
                resource_name: resource.resource_name.clone(),
            });
            false
        });
        refused
    }
}

impl Broker {
    /// Refuses the resources of a request whose cordon is wrong, before the rest goes to the active
    /// controller (Kafka: `ConfigAdminManager.preprocess`).
    pub(crate) fn refuse_wrong_cordons(&mut self, to: Caller, api: &mut Api) {
        let refused = match api {
            Api::IncrementalAlterConfigs(request) => {
                let responses = self.cluster.take_wrong_incremental(request);
                (!responses.is_empty()).then(|| {
                    incremental::IncrementalAlterConfigsResponse { responses, ..Default::default() }
                        .into()
                })
            }
            Api::AlterConfigs(request) => {
                let responses = self.cluster.take_wrong_replacing(request);
                (!responses.is_empty()).then(|| {
                    replacing::AlterConfigsResponse { responses, ..Default::default() }.into()
                })
            }
            _ => None,
        };

        if let Some(refused) = refused {
            self.amendments.entry(to).or_default().add_refused(refused);
        }
    }
}

/// Returns whether a broker has a static cordon, if the request is its report of that.
fn reported_cordon(api: &Api, by: BrokerId) -> Option<bool> {
    let Api::IncrementalAlterConfigs(request) = api else { return None };
    let [resource] = &request.resources[..] else { return None };
    let [config] = &resource.configs[..] else { return None };

    let is_own = resource.resource_type == BROKER && resource.resource_name.parse() == Ok(by.0);
    (is_own && config.name == STATIC_CORDON).then_some(config.config_operation == SET)
}
