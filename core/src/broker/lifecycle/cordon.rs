//! This broker's static cordon (KIP-1066), which it reports to the active controller.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::peers::forwarding;
use crate::broker::peers::forwards::Forwards;
use crate::broker::step_context::StepContext;
use crate::cluster::cordon::{LOG_DIR_COUNT, STATIC_CORDON};
use crate::cluster::records::MetadataRecord;
use crate::config::cordon::cordons;
use crate::wire::messages::incremental_alter_configs as incremental;
use crate::wire::resource_type::BROKER;

/// The numbers of `AlterOp::Set` and `AlterOp::Delete` in the protocol.
const SET: i8 = 0;

const DELETE: i8 = 1;

/// Returns the records that a single broker decides at its start, if its static cordon or the number
/// of its directories has changed.
pub(crate) fn own_static_cordon(metadata: &Metadata) -> Vec<MetadataRecord> {
    let record = |(name, value)| metadata.draft().record_reported(metadata.me(), name, value);

    reported(metadata).into_iter().filter_map(record).collect()
}

/// Asks the active controller to record them, if the metadata says otherwise. The request is one
/// that a controller of any release reads. It follows the registration and precedes each heartbeat,
/// so the cordon is recorded before the broker is unfenced.
pub(crate) fn report_static_cordon(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    forwards: &mut Forwards,
    step: &mut StepContext,
) {
    for (name, value) in reported(metadata) {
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

        forwarding::forward_own(metadata, metadata_log, lifecycle, forwards, step, &request.into());
    }
}

fn reported(metadata: &Metadata) -> [(&'static str, Option<String>); 2] {
    let settings = metadata.config().settings();
    let dirs = settings.log_dirs().len();

    [
        (LOG_DIR_COUNT, (dirs > 1).then(|| dirs.to_string())),
        (STATIC_CORDON, cordons(settings.static_cordon(), dirs).then(|| "true".into())),
    ]
}
