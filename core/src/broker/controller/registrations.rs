//! The active controller's checks of a broker's request to be registered.

use crate::broker::controller::fencing;
use crate::broker::controller::state::ActiveController;
use crate::broker::lifecycle::handshakes;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::broker_registration;
use crate::ids::BrokerId;

/// Handles a broker's request to be registered.
pub(crate) fn register(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    lifecycle: &Lifecycle,
    logs: &mut Logs,
    step: &mut StepContext,
    from: BrokerId,
    request: &broker_registration::RegistrationRequest,
) {
    // A broker may only register itself.
    if request.broker != from {
        return;
    }
    if lifecycle.is_older_copy(metadata, from) {
        return handshakes::report_later_run(metadata, lifecycle, step, from);
    }

    // The request was sent before the broker took a new directory id, since this directory is
    // an older copy.
    if lifecycle.directory_of(from).is_some_and(|directory| directory != request.directory) {
        return;
    }

    if request.lost_tail {
        // Other replicas may have the records that this broker lost, and must not leave the ISR
        // before it does.
        fencing::decide_registration(metadata, controller, lifecycle, logs, step, from, request);
        return fencing::let_return(metadata, controller, lifecycle, logs, step);
    }

    if fencing::is_another_run(metadata, request)
        && let Some(active) = &mut controller.active
    {
        active.returning.insert(from, request.clone());
        // Brokers that are gone leave the ISR first.
        fencing::fence_expired_brokers(metadata, controller, lifecycle, logs, step);
        return fencing::let_return(metadata, controller, lifecycle, logs, step);
    }

    fencing::decide_registration(metadata, controller, lifecycle, logs, step, from, request);
}
