//! The active controller's checks of a broker's request to be registered.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::broker_registration;
use quipu_protocol::ids::BrokerId;
use quipu_step::step_context::StepContext;

use crate::{ActiveController, NodeView, fencing};

/// Handles a broker's request to be registered.
pub(crate) fn register(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
    from: BrokerId,
    request: &broker_registration::RegistrationRequest,
) {
    // A broker may only register itself.
    if request.broker != from {
        return;
    }
    if node.peers.is_older_copy(metadata, from) {
        return node.peers.report_later_run(metadata, step, from);
    }

    // The request was sent before the broker took a new directory id, since this directory is
    // an older copy.
    if node.peers.directory_of(from).is_some_and(|directory| directory != request.directory) {
        return;
    }

    if request.lost_tail {
        // Other replicas may have the records that this broker lost, and must not leave the ISR
        // before it does.
        fencing::decide_registration(metadata, controller, node, step, from, request);
        return fencing::let_return(metadata, controller, node, step);
    }

    if fencing::is_another_run(metadata, request)
        && let Some(active) = &mut controller.active
    {
        active.returning.insert(from, request.clone());
        // Brokers that are gone leave the ISR first.
        fencing::fence_expired_brokers(metadata, controller, node, step);
        return fencing::let_return(metadata, controller, node, step);
    }

    fencing::decide_registration(metadata, controller, node, step, from, request);
}
