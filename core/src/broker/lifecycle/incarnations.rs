//! The runs of a broker that the cluster may know, as the broker's directory stores them.
//!
//! Each run is stored beside the election state before it registers. A long run also marks its
//! directory from time to time, and marks are stored like runs. A directory that lacks the newest
//! one that the cluster knows is an older copy. Marks count up from their run, so that every
//! controller can tell a late report of a mark from a new one.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::lifecycle::stored_runs::MAX_RUNS;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::driver::drive_quorum;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::quorum::Quorum;

/// Handles the end of a write of the election state: a run that waited for it registers, and a
/// new mark is reported.
pub(crate) fn runs_kept(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &mut Lifecycle,
    step: &mut StepContext,
) {
    if metadata_log.quorum().is_some_and(Quorum::is_kept)
        && let Some(mark) = lifecycle.marks.next.take()
    {
        lifecycle.marks.newest = mark;
    }

    let waits = lifecycle.runs.contains(&lifecycle.run.0) && !lifecycle.is_registered(metadata);
    if waits && metadata_log.quorum().is_some_and(Quorum::is_kept) {
        lifecycle.beat_at(step.now.mono);
    }
}

/// Returns whether this run may register: it must be stored on disk first.
pub(crate) fn may_register(parts: &mut Parts, step: &mut StepContext) -> bool {
    let run = parts.lifecycle.run.0;
    if !parts.lifecycle.runs.contains(&run) {
        keep_run(parts, step, run);
    }
    parts.metadata_log.quorum().is_some_and(Quorum::is_kept)
}

/// Marks the data directory if a mark is due.
pub(crate) fn mark_directory(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, lifecycle, .. } = parts;

    let now = step.now.mono;
    let next = now.after_ms(metadata.config().cluster.mark_ms);
    let due = *lifecycle.marks.due.get_or_insert(next);
    let level = metadata.draft().level();

    if now < due
        || level < FeatureLevel::RUNS
        || !lifecycle.is_registered(metadata)
        || lifecycle.marks.next.is_some()
    {
        return;
    }

    let mark = lifecycle.marks.newest.wrapping_add(1);
    (lifecycle.marks.next, lifecycle.marks.due) = (Some(mark), Some(next));
    keep_run(parts, step, mark);
}

fn keep_run(parts: &mut Parts, step: &mut StepContext, run: u64) {
    parts.lifecycle.runs.push(run);
    let more = parts.lifecycle.runs.len().saturating_sub(MAX_RUNS);
    parts.lifecycle.runs.drain(..more);
    drive_quorum(parts, step, |quorum, _, _, out| quorum.keep_again(out));
}
