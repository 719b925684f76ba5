//! This broker's static cordon (KIP-1066), which it reports to the active controller.

use quipu_metadata::Metadata;
use quipu_protocol::wire::messages::incremental_alter_configs as incremental;
use quipu_protocol::wire::resource_type::BROKER;
use quipu_step::cordon_checks;
use quipu_step::step_context::StepContext;

use crate::{Membership, forwarding};

/// The numbers of `AlterOp::Set` and `AlterOp::Delete` in the protocol.
const SET: i8 = 0;

const DELETE: i8 = 1;

/// Asks the active controller to record this broker's static cordon and its number of directories,
/// if the metadata says otherwise. The request is one that a controller of any release reads. It
/// follows the registration and precedes each heartbeat, so the cordon is recorded before the
/// broker is unfenced.
pub(crate) fn report_static_cordon(
    metadata: &Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    for (name, value) in cordon_checks::reported(metadata) {
        if metadata.image().record_reported(metadata.me(), name, value.clone()).is_none() {
            continue;
        }

        let config_operation = if value.is_some() { SET } else { DELETE };
        let resource = incremental::AlterConfigsResource {
            resource_type: BROKER,
            resource_name: metadata.me().to_string(),
            configs: vec![incremental::AlterableConfig {
                name: name.into(),
                config_operation,
                value,
            }],
        };
        let request = incremental::IncrementalAlterConfigsRequest {
            resources: vec![resource],
            validate_only: false,
        };

        forwarding::forward_own(metadata, membership, step, &request.into());
    }
}
