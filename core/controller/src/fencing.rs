//! Fencing the brokers that are silent, and registering those that return.
//!
//! A broker that returns after a crash leaves the ISR together with the others that have crashed,
//! so that all of them stay eligible to lead.

use std::collections::BTreeSet;

use quipu_base::status::EventKind;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::{broker_registration, heartbeats};
use quipu_protocol::ids::BrokerId;
use quipu_protocol::time::Instant;
use quipu_step::log_line::Subject;
use quipu_step::peer::message::FromController;
use quipu_step::step_context::StepContext;

use crate::decide::decide;
use crate::{ActiveController, NodeView, reported_settings};

impl ActiveController {
    /// Returns the brokers that the active controller has not heard from for a while.
    pub(crate) fn late_brokers(&self, now: Instant) -> Vec<BrokerId> {
        self.active.as_ref().map(|active| active.liveness.late(now)).unwrap_or_default()
    }

    /// Notes that a broker is known to be gone, so that it is fenced next.
    pub fn lost_connection_to(&mut self, broker: BrokerId) {
        if let Some(active) = &mut self.active {
            active.liveness.lost(broker);
        }
    }

    /// Returns whether the active controller knows of trouble with a broker's disk.
    pub(crate) fn has_disk_trouble(&self, broker: BrokerId, now: Instant) -> bool {
        self.active.as_ref().is_some_and(|active| {
            active.fence_requests.asks(broker)
                || active.relieved.get(&broker).is_some_and(|until| now < *until)
        })
    }
}

/// Registers the returning brokers. If only silent replicas would remain in an ISR without
/// them, they wait until those are heard from or fenced.
pub(crate) fn let_return(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
) {
    let ended = ended_runs(metadata, controller);
    let leaving: Vec<BrokerId> = ended.iter().map(|(broker, _)| *broker).collect();
    if controller
        .view(metadata)
        .leaves_only_silent(&leaving, &silent_brokers(metadata, controller, node, step.now.mono))
    {
        return;
    }

    if ended.len() > 1 {
        let records = heartbeats::fence_together(&controller.view(metadata), &ended);
        decide(metadata, controller, step, records);
    }

    let returning = controller.active.as_mut().map(|active| std::mem::take(&mut active.returning));
    for (broker, request) in returning.unwrap_or_default() {
        decide_registration(metadata, controller, node, step, broker, &request);
    }
}

/// Returns whether a broker that is not fenced registers as another run, with the same
/// directory.
pub(crate) fn is_another_run(
    metadata: &Metadata,
    request: &broker_registration::RegistrationRequest,
) -> bool {
    let known = metadata.draft().brokers().get(&request.broker).filter(|known| !known.fenced);
    known.is_some_and(|known| {
        known.directory == Some(request.directory) && known.incarnation != request.incarnation
    })
}

pub(crate) fn decide_registration(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
    from: BrokerId,
    request: &broker_registration::RegistrationRequest,
) {
    let settings = match reported_settings::admit(metadata, controller, request) {
        Ok(record) => record,
        Err(why) => {
            return step.send_as_controller(from, FromController::NotRegistered(why.to_string()));
        }
    };

    let Some((view, liveness)) = controller.view_with_liveness(metadata) else { return };
    let end = metadata.log_end();
    let mut records =
        match broker_registration::register(&view, liveness, request, step.now.mono, end) {
            Ok(records) if records.is_empty() => return,
            Ok(records) => records,
            Err((_, why)) => {
                return step.send_as_controller(from, FromController::NotRegistered(why));
            }
        };

    records.extend(settings);
    step.cluster_changed(Subject::broker(from).line(format!("broker {from} registers")));
    decide(metadata, controller, step, records);

    if !request.lost_tail {
        let of_peer = node.peers.get(from).map_or(&[][..], |peer| &peer.runs);
        let runs = if from == metadata.me() { node.runs } else { of_peer };
        let held = metadata.draft().returned(from, request.directory, runs);
        decide(metadata, controller, step, held);
    }
}

/// Fences the brokers that were silent for too long, in one decision. If only silent replicas
/// would remain in an ISR, it waits until one of them is heard from or has been silent for too
/// long as well. Otherwise a controller that is cut off would leave each partition to the
/// replica that it heard from last, which may have lost its disk meanwhile.
pub(crate) fn fence_expired_brokers(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
) {
    let now = step.now.mono;
    if node.peers.after_grace(now) > now {
        return;
    }

    let Some(active) = &mut controller.active else { return };
    let expired = active.liveness.expired(metadata.draft(), now);
    if expired.is_empty() {
        return;
    }
    // The earlier runs of returning brokers have ended, too. They must not be left as the only
    // ones in sync.
    let ended: BTreeSet<(BrokerId, u64)> =
        expired.iter().copied().chain(ended_runs(metadata, controller)).collect();
    let ended: Vec<(BrokerId, u64)> = ended.into_iter().collect();
    let leaving: Vec<BrokerId> = ended.iter().map(|(broker, _)| *broker).collect();
    let silent = silent_brokers(metadata, controller, node, now);
    // Other replicas may have the records that this broker has lost. They stay in the ISR until
    // it has left.
    let has_to_leave_first = node.lost_tail && !metadata.is_registered();
    if has_to_leave_first || controller.view(metadata).leaves_only_silent(&leaving, &silent) {
        return controller.active.iter_mut().for_each(|active| active.liveness.wait(now));
    }
    let returning = ended_runs(metadata, controller);
    for (broker, _) in expired.iter().filter(|run| !returning.contains(run)) {
        let why = match node.peers.is_absent(*broker) {
            true => "its address refuses connections".to_owned(),
            false => {
                let session = metadata.config().cluster.session_ms;
                format!("it sent no heartbeat for {session} ms (broker.session.timeout.ms)")
            }
        };

        step.note_event(EventKind::Broker, None, format!("broker {broker} is fenced: {why}"));
        step.warn(Subject::broker(*broker).line(format!(
            "broker {broker} is fenced: {why}; other replicas become leaders of its partitions"
        )));
    }

    let Some((view, liveness)) = controller.view_with_liveness(metadata) else { return };
    expired.iter().for_each(|(broker, _)| liveness.fenced(*broker, metadata.log_end()));
    let records = heartbeats::fence_together(&view, &ended);
    decide(metadata, controller, step, records);
    let_return(metadata, controller, node, step);
}

/// Returns the registered runs of the brokers that wait to return as another run.
fn ended_runs(metadata: &Metadata, controller: &ActiveController) -> Vec<(BrokerId, u64)> {
    let returning = controller.active.iter().flat_map(|active| active.returning.values());
    let brokers = metadata.draft().brokers();

    returning
        .filter(|request| is_another_run(metadata, request))
        .map(|request| (request.broker, brokers[&request.broker].incarnation))
        .collect()
}

/// Returns the brokers that may be gone. A broker that waits to return is alive. The registered
/// run of this broker is gone if it is an earlier one.
fn silent_brokers(
    metadata: &Metadata,
    controller: &ActiveController,
    node: NodeView,
    now: Instant,
) -> Vec<BrokerId> {
    let Some(active) = &controller.active else { return Vec::new() };

    let mut silent = active.liveness.silent(now);
    let own = metadata.draft().brokers().get(&metadata.me()).filter(|own| !own.fenced);
    if own.is_some_and(|own| {
        own.directory == Some(node.directory) && own.incarnation != metadata.run().0
    }) {
        silent.push(metadata.me());
    }

    silent.retain(|broker| !active.returning.contains_key(broker));
    silent
}
