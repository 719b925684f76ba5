//! The messages of brokers to the active controller, each passed to the module that decides it.

use crate::broker::controller::decide::decide;
use crate::broker::controller::failing_leaders::hand_over;
use crate::broker::controller::{
    balancer, compaction_watermarks, heartbeats, isr_changes, log_comparisons, lowered_factors,
    registrations, remote_logs, reported_settings, topic_creation,
};
use crate::broker::coordinators;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::cluster::producer_ids;
use crate::cluster::records::MetadataRecord;
use crate::ids::BrokerId;
use crate::peer::message::ToController;
use crate::replica::messages::Incarnation;
use crate::time::Instant;

/// Handles a broker's message to the active controller. Any other broker ignores it, and the
/// sender finds the right one.
pub(crate) fn handle(
    parts: &mut Parts,
    step: &mut StepContext,
    from: BrokerId,
    message: ToController,
) {
    if !parts.controller.is_active() {
        return;
    }

    let Parts { metadata, controller, lifecycle, logs, .. } = parts;
    match message {
        ToController::Register(request) => {
            registrations::register(metadata, controller, lifecycle, logs, step, from, &request)
        }
        ToController::Settings(run, settings) => {
            reported_settings::reported(metadata, controller, logs, step, from, run, *settings)
        }
        ToController::Intact(run, intact) => {
            lowered_factors::intact_reported(metadata, controller, logs, step, from, run, intact)
        }
        ToController::Heartbeat(beat) => heartbeats::heartbeat(parts, step, from, beat),
        ToController::Report(beat, report) => heartbeats::reported(parts, step, from, beat, report),
        ToController::ProducerIds(run) => grant_producer_ids(parts, step, from, run),
        ToController::Isr(run, proposals) => {
            isr_changes::decide_isr(metadata, controller, logs, step, from, run, proposals)
        }
        ToController::Topics(names) => {
            let shape = metadata.topic_shape();
            topic_creation::make_topics(parts, step, &names, shape)
        }
        ToController::ShapedTopics(names, shape) => {
            topic_creation::make_topics(parts, step, &names, shape)
        }
        ToController::DeadLetterTopic(name, shape) => {
            topic_creation::make_dead_letter_topic(parts, step, name, shape)
        }
        ToController::Lease(run, since) => grant_lease(metadata, logs, step, from, run, since),
        ToController::Logs(run, reports) => {
            log_comparisons::compare_logs(metadata, controller, logs, step, from, run, reports)
        }
        ToController::HandOver(run, request) => {
            hand_over(metadata, controller, logs, step, from, run, request)
        }
        ToController::NoRoom(run, full) => {
            isr_changes::remove_full_follower(metadata, controller, logs, step, from, run, full)
        }
        ToController::Compacted(run, reports) => compaction_watermarks::compactions_reported(
            metadata, controller, logs, step, from, run, reports,
        ),
        ToController::Trouble(report) => {
            balancer::reports::trouble_reported(controller, step.now.mono, from, report)
        }
        ToController::Usage(report) => {
            balancer::reports::usage_reported(metadata, controller, step.now.mono, from, report)
        }
        ToController::Remote(proposals) => {
            remote_logs::decide_changes(metadata, logs, step, &proposals)
        }
        ToController::Store(change) => remote_logs::decide_for_store(metadata, logs, step, *change),
        ToController::ManifestAhead(number) => {
            remote_logs::overtake_manifest(metadata, logs, step, number)
        }
        ToController::Damaged(run, damaged) => {
            isr_changes::replace_damaged(metadata, controller, logs, step, from, run, damaged)
        }
    }
}

fn grant_producer_ids(parts: &mut Parts, step: &mut StepContext, from: BrokerId, run: Incarnation) {
    let Parts { metadata, metadata_log, controller, logs, .. } = parts;
    let lowest = coordinators::producer_ids::lowest_producer_id(metadata_log, step);
    let decided = controller.deciding(metadata, logs, step.now.mono, |view, _, _| {
        producer_ids::grant_from(view, from, run.0, lowest)
    });

    if let Some(Ok(record)) = decided {
        decide(metadata, logs, step, vec![record]);
    }
}

/// Grants a lease, as the active controller.
fn grant_lease(
    metadata: &mut Metadata,
    logs: &mut Logs,
    step: &mut StepContext,
    broker: BrokerId,
    run: Incarnation,
    since: Instant,
) {
    decide(
        metadata,
        logs,
        step,
        vec![MetadataRecord::LeaseGranted { broker, incarnation: run.0, since }],
    );
}
