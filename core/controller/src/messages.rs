//! The messages of brokers to the active controller, each passed to the module that decides it.

use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::producer_ids;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::mix::mix;
use quipu_protocol::time::Instant;
use quipu_step::peer::message::{ToController, TopicShape};
use quipu_step::step_context::StepContext;

use crate::decide::decide;
use crate::failing_leaders::hand_over;
use crate::{
    ActiveController, NodeView, balancer, compaction_watermarks, heartbeats, isr_changes,
    log_comparisons, lowered_factors, registrations, remote_logs, reported_settings,
    topic_creation,
};

impl ActiveController {
    /// Handles a broker's message to the active controller. Any other broker ignores it, and the
    /// sender finds the right one.
    pub fn handle_message(
        &mut self,
        metadata: &mut Metadata,
        node: NodeView,
        step: &mut StepContext,
        from: BrokerId,
        message: ToController,
    ) {
        if !self.decides_here(metadata) {
            return;
        }

        match message {
            ToController::Register(request) => {
                registrations::register(metadata, self, node, step, from, &request)
            }
            ToController::Settings(run, settings) => {
                reported_settings::reported(metadata, self, step, from, run, *settings)
            }
            ToController::Intact(run, intact) => {
                lowered_factors::intact_reported(metadata, self, step, from, run, intact)
            }
            ToController::Heartbeat(beat) => {
                heartbeats::heartbeat(metadata, self, node, step, from, beat)
            }
            ToController::Report(beat, report) => {
                heartbeats::reported(metadata, self, node, step, from, beat, report)
            }
            ToController::ProducerIds(run) => {
                grant_producer_ids(metadata, self, node, step, from, run)
            }
            ToController::Isr(run, proposals) => {
                isr_changes::decide_isr(metadata, self, step, from, run, proposals)
            }
            ToController::Topics(names) => {
                let shape = TopicShape::of(metadata);
                topic_creation::make_topics(metadata, self, node, step, &names, shape)
            }
            ToController::ShapedTopics(names, shape) => {
                topic_creation::make_topics(metadata, self, node, step, &names, shape)
            }
            ToController::DeadLetterTopic(name, shape) => {
                topic_creation::make_dead_letter_topic(metadata, self, node, step, name, shape)
            }
            ToController::Lease(run, since) => grant_lease(metadata, self, step, from, run, since),
            ToController::Logs(run, reports) => {
                log_comparisons::compare_logs(metadata, self, step, from, run, reports)
            }
            ToController::HandOver(run, request) => {
                hand_over(metadata, self, step, from, run, request)
            }
            ToController::NoRoom(run, full) => {
                isr_changes::remove_full_follower(metadata, self, step, from, run, full)
            }
            ToController::Compacted(run, reports) => compaction_watermarks::compactions_reported(
                metadata, self, step, from, run, reports,
            ),
            ToController::Trouble(report) => {
                balancer::reports::trouble_reported(self, step.now.mono, from, report)
            }
            ToController::Usage(report) => {
                balancer::reports::usage_reported(metadata, self, step.now.mono, from, report)
            }
            ToController::Remote(proposals) => {
                remote_logs::decide_changes(metadata, self, step, &proposals)
            }
            ToController::Store(change) => {
                remote_logs::decide_for_store(metadata, self, step, *change)
            }
            ToController::Unused => {}
            ToController::Damaged(run, damaged) => {
                isr_changes::replace_damaged(metadata, self, step, from, run, damaged)
            }
        }
    }
}

fn grant_producer_ids(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
    from: BrokerId,
    run: Incarnation,
) {
    let next = metadata.draft().next_producer_id();
    let mut lowest = node.quorum.map_or(0, |quorum| {
        producer_ids::lowest_free_id(metadata.config(), quorum.epoch(), step.now.wall)
    });
    if !controller.has_granted_producer_ids {
        let random = mix(metadata.run().0 ^ controller.epoch.0 as u64);
        lowest = producer_ids::lowest_id_of_new_controller(next, lowest, random);
    }

    let granted = if metadata.is_alone() {
        Some(MetadataRecord::ProducerIdsAllocated { next: next.max(lowest) + producer_ids::BLOCK })
    } else {
        producer_ids::grant_from(&controller.view(metadata), from, run.0, lowest).ok()
    };

    controller.has_granted_producer_ids |= granted.is_some();
    decide(metadata, controller, step, Vec::from_iter(granted));
}

/// Grants a lease, as the active controller.
fn grant_lease(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    broker: BrokerId,
    run: Incarnation,
    since: Instant,
) {
    let lease = MetadataRecord::LeaseGranted { broker, incarnation: run.0, since };
    decide(metadata, controller, step, vec![lease]);
}
