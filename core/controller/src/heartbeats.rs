//! The active controller's handling of heartbeats, and of the reports that they carry.

use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::heartbeats::{self, BrokerControlState};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_protocol::ids::BrokerId;
use quipu_step::log_line::Subject;
use quipu_step::peer::message::{FromController, Report};
use quipu_step::step_context::StepContext;

use crate::decide::{decide, is_registered_run};
use crate::{
    ActiveController, NodeView, balancer, clock_checks, feature_level, fence_requests, regrowth,
    replication_factor, security_changes, voter_upkeep,
};

pub(crate) fn heartbeat(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
    from: BrokerId,
    beat: heartbeats::Heartbeat,
) {
    if beat.broker != from {
        return;
    }
    let Some(beat) = fence_requests::weigh_fence_request(metadata, controller, node, step, beat)
    else {
        return;
    };

    let decided = controller.view_with_liveness(metadata).map(|(view, liveness)| {
        heartbeats::heartbeat(&view, liveness, beat, step.now.mono, metadata.log_end())
    });

    let standing = match decided {
        Some(Ok((standing, records))) => {
            if !records.is_empty() {
                step.cluster_changed(
                    Subject::broker(from).line(format!("broker {from} is {standing:?} now")),
                );
            }

            let joins = records
                .iter()
                .any(|record| matches!(record, MetadataRecord::BrokerUnfenced { .. }));
            decide(metadata, controller, step, records);

            if joins {
                regrowth::allow_voters(metadata, controller, step);
            }

            // The controller's own heartbeat is the timer for topics that had to wait.
            let waits = controller.active.as_ref().is_some_and(|active| active.extends_later);
            if joins || waits && from == metadata.me() {
                replication_factor::extend_topics(metadata, controller, step);
            }

            voter_upkeep::give_back_vote(metadata, controller, node, step, from);

            balancer::reports::ask_if_due(metadata, controller, step, from);
            voter_upkeep::resign_without_vote(metadata, controller, node, step);
            Some(once_own_fence_is_committed(metadata, from, standing))
        }
        _ => None,
    };

    let run = Incarnation(beat.incarnation);
    step.send_as_controller(from, FromController::Standing(run, standing));
}

/// Keeps the active controller running until its own fencing is committed. Otherwise that decision
/// would end with it, and clients would be sent to it until its session ends.
fn once_own_fence_is_committed(
    metadata: &Metadata,
    broker: BrokerId,
    standing: BrokerControlState,
) -> BrokerControlState {
    let is_listed = metadata.image().brokers().get(&broker).is_some_and(|it| !it.fenced);

    match standing {
        BrokerControlState::MayStop if broker == metadata.me() && is_listed => {
            BrokerControlState::Stopping
        }
        other => other,
    }
}

/// Handles a heartbeat with a report.
pub(crate) fn reported(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
    from: BrokerId,
    beat: heartbeats::Heartbeat,
    report: Report,
) {
    let is_registered = is_registered_run(metadata, from, beat.incarnation);
    if let Some(active) = controller.active.as_mut().filter(|_| is_registered) {
        active.clocks.reported(from, report.clock, step.now.mono);
        let Report { mark, clock, .. } = report;
        let said = |(run, report): &(u64, Report)| (*run, report.voters.clone());
        let now = (beat.incarnation, report);
        let is_news = active.reports.get(&from).map(said) != Some(said(&now));

        active.reports.insert(from, now);
        if is_news {
            voter_upkeep::compare_voter_lists(metadata, controller, step, from);

            let users = security_changes::initial_user_records(metadata, step);
            decide(metadata, controller, step, users);
        }

        feature_level::raise_if_supported(metadata, controller, node, step);

        if metadata.draft().is_new_mark(from, mark) {
            let incarnation = beat.incarnation;
            let marked = MetadataRecord::DirectoryMarked { broker: from, incarnation, mark };
            decide(metadata, controller, step, vec![marked]);
        }

        if let Some(verdict) = clock_checks::check_clock(metadata, controller, step, from) {
            let run = Incarnation(beat.incarnation);
            step.send_as_controller(from, FromController::Clock(run, verdict, clock));
        }
    }

    heartbeat(metadata, controller, node, step, from, beat);
}
