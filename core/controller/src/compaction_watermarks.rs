//! Raising the compaction watermarks by the replicas' reports
//! ([`quipu_metadata::cluster::compaction_watermarks`]).

use std::collections::BTreeMap;

use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::compaction_watermarks::{CompactedLog, Raise};
use quipu_metadata::cluster::view::ControllerView;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::decide::decide;

/// Handles a broker's reports as the active controller.
pub(crate) fn compactions_reported(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    from: BrokerId,
    run: Incarnation,
    reports: Vec<CompactedLog>,
) {
    let Some(active) = &mut controller.active else { return };
    let view = ControllerView { image: metadata.draft(), config: &active.config };

    // Each partition only once: all decisions use the same state.
    let reports: BTreeMap<LogId, CompactedLog> =
        reports.into_iter().map(|one| (one.log, one)).collect();
    let mut records = Vec::new();
    for (log, report) in reports {
        if let Some(raise) = active.compactions.report(&view, step.now.mono, from, run.0, report) {
            warn_of_left_behind(&view, step, log, &raise);
            records.extend(raise.records);
        }
    }

    decide(metadata, controller, step, records);
}

fn warn_of_left_behind(view: &ControllerView, step: &mut StepContext, log: LogId, raise: &Raise) {
    let Some(topic) = view.image.topic_by_id(log.topic) else { return };

    for broker in &raise.left_behind {
        step.warn(Subject::broker(*broker).line(format!(
            "{}-{}: compaction no longer waits for broker {broker}, which has been away for {} ms \
             (quipu.cleaner.replica.timeout.ms). When it returns, it copies the log anew",
            topic.name, log.partition, view.config.cleaner.replica_timeout_ms
        )));
    }
}
