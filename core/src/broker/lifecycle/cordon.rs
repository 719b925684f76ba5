//! This broker's static cordon (KIP-1066), which it reports to the active controller.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::peers::forwarding;
use crate::broker::peers::forwards::Forwards;
use crate::broker::step_context::StepContext;
use crate::cluster::cordon::STATIC_CORDON;
use crate::cluster::records::MetadataRecord;
use crate::config::cordon::cordons;
use crate::wire::messages::incremental_alter_configs as incremental;
use crate::wire::resource_type::BROKER;

/// The numbers of `AlterOp::Set` and `AlterOp::Delete` in the protocol.
pub(crate) const SET: i8 = 0;

const DELETE: i8 = 1;

/// Returns the record that a single broker decides at its start, if its static cordon has
/// changed.
pub(crate) fn own_static_cordon(metadata: &Metadata) -> Option<MetadataRecord> {
    metadata.draft().record_static_cordon(metadata.me(), has_static_cordon(metadata))
}

/// Asks the active controller to record the static cordon, if the metadata says otherwise. The
/// request is one that a controller of any release reads. It follows the registration and
/// precedes each heartbeat, so the cordon is recorded before the broker is unfenced.
pub(crate) fn report_static_cordon(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    forwards: &mut Forwards,
    step: &mut StepContext,
) {
    let is_cordoned = has_static_cordon(metadata);
    if metadata.image().has_static_cordon(metadata.me()) == is_cordoned {
        return;
    }

    let config = incremental::AlterableConfig {
        name: STATIC_CORDON.into(),
        config_operation: if is_cordoned { SET } else { DELETE },
        value: is_cordoned.then(|| "true".into()),
    };
    let resource = incremental::AlterConfigsResource {
        resource_type: BROKER,
        resource_name: metadata.me().to_string(),
        configs: vec![config],
    };
    let request = incremental::IncrementalAlterConfigsRequest {
        resources: vec![resource],
        validate_only: false,
    };
    forwarding::forward_own(metadata, metadata_log, lifecycle, forwards, step, &request.into());
}

fn has_static_cordon(metadata: &Metadata) -> bool {
    cordons(metadata.config().settings().static_cordon())
}
