//! The end of all service, after a failure of the disk or a start that must be refused.

use crate::broker::interface::{Effect, Note};
use crate::broker::lifecycle::phase::Phase;
use crate::broker::metadata_log::errors::StartRefusal;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::state::DelayedRequests;

/// Ends all service because the log directory cannot be used.
pub(crate) fn die(parts: &mut Parts, step: &mut StepContext, why: String) {
    end_service(parts, step, Note::DiskDead(why.clone()), why);
}

/// Ends all service after a fatal error: nothing is acknowledged from here on. If the broker
/// was stopping, it has stopped.
pub(crate) fn end_service(parts: &mut Parts, step: &mut StepContext, note: Note, why: String) {
    let Parts { metadata_log, controller, lifecycle, logs, waiting, .. } = parts;

    let stopping = matches!(logs.phase, Phase::Stopping) || lifecycle.is_leaving();
    lifecycle.leave();
    metadata_log.leave_quorum();
    controller.resign();
    step.note(note);
    logs.phase = Phase::Dead(why);
    refuse_held(waiting, step);

    if stopping {
        step.emit(Effect::Stopped);
    }
}

/// Stops a broker that must not run with its start options. Nothing was changed.
pub(crate) fn refuse(parts: &mut Parts, step: &mut StepContext, refusal: &StartRefusal) {
    let Parts { metadata_log, controller, lifecycle, logs, waiting, .. } = parts;
    let why = refusal.to_string();

    lifecycle.leave();
    metadata_log.leave_quorum();
    controller.resign();
    step.note(Note::Refused(why.clone()));
    logs.phase = Phase::Dead(why);
    refuse_held(waiting, step);
}

/// Closes the connections of requests that waited for a start that failed.
fn refuse_held(waiting: &mut DelayedRequests, step: &mut StepContext) {
    for held in std::mem::take(&mut waiting.held) {
        step.close(held.to, "the broker could not start");
    }
}
