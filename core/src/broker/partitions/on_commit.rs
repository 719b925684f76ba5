//! A new high watermark: it answers the requests that wait for it, and applies committed metadata.

use crate::broker::api;
use crate::broker::coordinators::{share_state, transactions};
use crate::broker::interface::Note;
use crate::broker::metadata::apply_metadata;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::delayed_answers::Pending;
use crate::broker::waiting::{completion, delayed_fetches};
use crate::ids::LogId;
use crate::wire::Response;

/// Handles a new high watermark.
pub(crate) fn committed(parts: &mut Parts, step: &mut StepContext, log: LogId) {
    let Some(partition) = parts.logs.partitions.get(&log) else { return };
    let high = partition.log.high_watermark();
    step.note(Note::Committed { log, high });
    parts.logs.tasks.mark_moved();

    if log == LogId::METADATA {
        apply_metadata::metadata_committed(parts, step, high);
    }

    parts.coordinators.shard_committed(&parts.logs, log, high);
    while let Some(part) = parts.logs.partitions.get_mut(&log).and_then(|p| p.waiters.pop(high)) {
        if log == LogId::METADATA
            && let Some(Pending { response: Response::Metadata(response), .. }) =
                parts.waiting.answers.get_mut(part.answer)
        {
            api::metadata::add_created_topics(&parts.metadata, &parts.logs, response);
        }
        completion::part_is_done(&parts.metadata, &mut parts.waiting, step, part);
    }

    transactions::decisions_committed(parts, step, log, high);
    let Parts { metadata, logs, waiting, coordinators, shares, .. } = parts;

    share_state::share_state_committed(coordinators, step, log, high);
    shares.log_changed(log);
    logs.changed_for_followers.push(log);
    delayed_fetches::wake_fetches(metadata, logs, waiting, step, log);
}
