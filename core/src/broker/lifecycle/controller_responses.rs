//! The active controller's responses to this broker's heartbeats and ISR proposals.

use crate::broker::lifecycle::{clock_check, cut_off, self_fencing, shutdown};
use crate::broker::partitions::usage_reports;
use crate::broker::parts::Parts;
use crate::broker::replication::leader_updates;
use crate::broker::step_context::StepContext;
use crate::cluster::heartbeats::BrokerControlState;
use crate::peer::message::FromController;

/// Handles an answer of the active controller.
pub(crate) fn handle(parts: &mut Parts, step: &mut StepContext, message: FromController) {
    match message {
        FromController::NotRegistered(why) => {
            if parts.lifecycle.refused != why {
                step.warn(format!(
                    "the cluster has refused to register this broker; it tries again: {why}"
                ));
                parts.lifecycle.refused = why;
            }
        }
        FromController::Standing(run, Some(BrokerControlState::MayStop))
            if run == parts.lifecycle.run && parts.lifecycle.is_leaving() =>
        {
            shutdown::stop_at_once(parts, step);
        }
        FromController::Standing(run, standing) if run == parts.lifecycle.run => {
            if standing.is_some() {
                cut_off::controller_answered(parts, step);
            }

            self_fencing::standing_received(
                &mut parts.lifecycle,
                &parts.logs,
                &mut parts.waiting,
                step,
                standing,
            );
        }
        FromController::Standing(..) => {}
        FromController::NotChanged(run, refused) if run == parts.lifecycle.run => {
            leader_updates::isr_refused(&parts.metadata, &mut parts.logs, step, &refused);
        }
        FromController::NotChanged(..) => {}
        FromController::Clock(run, verdict, clock) if run == parts.lifecycle.run => {
            clock_check::take_verdict(&mut parts.lifecycle, step, verdict, clock)
        }
        FromController::Clock(..) => {}
        FromController::ReportUsage(asked_at) => {
            usage_reports::usage_asked(&mut parts.logs, step, asked_at)
        }
    }
}
