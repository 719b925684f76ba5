//! The end of all service, after a failure of the disk or a start that must be refused.

use quipu_metadata::Metadata;
use quipu_metadata::cache::phase::Phase;
use quipu_step::interface::{Effect, Note};
use quipu_step::step_context::StepContext;

use crate::metadata_log::errors::StartRefusal;
use crate::{Event, Membership};

/// Ends all service because the log directory cannot be used.
pub(crate) fn die(
    metadata: &mut Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    why: String,
) {
    end_service(metadata, membership, step, Note::DiskDead(why.clone()), why);
}

/// Ends all service after a fatal error: nothing is acknowledged from here on. If the broker was
/// stopping, it has stopped.
pub(crate) fn end_service(
    metadata: &mut Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    note: Note,
    why: String,
) {
    let stopping = *metadata.phase() == Phase::Stopping || membership.lifecycle.is_leaving();

    membership.lifecycle.leave();
    membership.metadata_log.quorum = None;
    membership.events.push_back(Event::Deposed);
    step.note(note);

    membership.decided_answers.refuse_all(step, &why);
    metadata.enter(Phase::Dead(why));
    for held in std::mem::take(&mut membership.held) {
        step.close(held.to, "the broker could not start");
    }

    if stopping {
        step.emit(Effect::Stopped);
    }
}

/// Stops a broker that must not run with its start options. Nothing was changed.
pub(crate) fn refuse(
    metadata: &mut Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    refusal: &StartRefusal,
) {
    let why = refusal.to_string();
    end_service(metadata, membership, step, Note::Refused(why.clone()), why);
}
