//! The active controller's responses to this broker's heartbeats and ISR proposals.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::heartbeats::BrokerControlState;
use quipu_replicas::MetadataStore;
use quipu_step::peer::message::FromController;
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::lifecycle::{clock_check, cut_off, self_fencing, shutdown};

impl Membership {
    /// Handles an answer of the active controller.
    pub fn controller_message(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
        message: FromController,
    ) {
        match message {
            FromController::NotRegistered(why) => {
                if self.lifecycle.refused != why {
                    step.warn(format!(
                        "the cluster has refused to register this broker; it tries again: {why}"
                    ));
                    self.lifecycle.refused = why;
                }
            }
            FromController::Standing(run, Some(BrokerControlState::MayStop))
                if run == metadata.run() && self.lifecycle.is_leaving() =>
            {
                shutdown::stop_at_once(metadata, replicas, self, step);
            }
            FromController::Standing(run, standing) if run == metadata.run() => {
                if standing.is_some() {
                    cut_off::controller_answered(replicas, self, step);
                }

                self_fencing::standing_received(metadata, replicas, self, step, standing);
            }
            FromController::NotChanged(run, refused) if run == metadata.run() => {
                replicas.isr_refused(metadata, step, &refused);
            }
            FromController::Clock(run, verdict, clock) if run == metadata.run() => {
                clock_check::take_verdict(&mut self.lifecycle, step, verdict, clock)
            }
            // These are for an earlier run.
            FromController::Standing(..)
            | FromController::NotChanged(..)
            | FromController::Clock(..) => {}
            FromController::ReportUsage(asked_at) => replicas.usage_asked(metadata, step, asked_at),
        }
    }
}
