//! Sending messages to the active controller.

use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::step_context::StepContext;
use crate::peer::message::{PeerMessage, ToController};

/// Sends a message to the active controller. If there is none, the message is dropped, and a
/// sender that needs an answer retries.
pub(crate) fn send(metadata_log: &MetadataLog, step: &mut StepContext, message: ToController) {
    if let Some(to) = metadata_log.known_controller() {
        step.send(to, PeerMessage::ToController(message));
    }
}

/// Sends a heartbeat to all voters. A broker that cannot store its election state sends nothing
/// in the quorum, so it may never learn of a new controller. The other voters ignore the
/// heartbeat.
pub(crate) fn send_to_voters(
    metadata_log: &MetadataLog,
    step: &mut StepContext,
    heartbeat: &ToController,
) {
    let voters = metadata_log.quorum().map(|quorum| quorum.voters().ids()).unwrap_or_default();
    for voter in voters {
        step.send(voter, PeerMessage::ToController(heartbeat.clone()));
    }
}
