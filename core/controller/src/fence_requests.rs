//! The active controller fences the brokers that ask for it, once other brokers are shown to do
//! better.
//!
//! All disks of a cluster may be slow at once, and fencing would then only add elections to the
//! wait. So the controller first appends a record that changes nothing. A broker that has applied
//! it is alive, and has written to its disk since the request. A controller that asks to be fenced
//! itself resigns, and its successor decides.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quipu_base::status::EventKind;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::heartbeats::{self, Heartbeat};
use quipu_protocol::ids::{BrokerId, Offset};
use quipu_protocol::time::Instant;
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;

use crate::decide::{confirm_office, decide, is_unfenced_run};
use crate::{Active, ActiveController, Event, NodeView};

/// The controller looks at the requests this often within `quipu.disk.timeout.ms`, and grants them
/// at the second look that finds other brokers working. Disks that recover at about the same time
/// therefore cause no failover.
const LOOKS: u32 = 10;

/// The requests to be fenced that are not granted yet.
#[derive(Debug, Default)]
pub(crate) struct FenceRequests {
    /// The brokers that ask, each with its run.
    pub(crate) asking: BTreeMap<BrokerId, u64>,
    /// The brokers that have applied the metadata up to `proof`, and do not ask.
    pub(crate) working: BTreeSet<BrokerId>,
    /// The end of the record that was appended after the latest request.
    pub(crate) proof: Offset,
    pub(crate) next_look: Instant,
    /// True if the last look has found that other brokers can take over.
    pub(crate) was_possible: bool,
}

impl FenceRequests {
    /// Returns whether a broker asks to be fenced.
    pub(crate) fn asks(&self, broker: BrokerId) -> bool {
        self.asking.contains_key(&broker)
    }
}

/// Handles the part of a heartbeat that asks for fencing, and returns the heartbeat without a
/// request that is not granted. Returns `None` if this controller has resigned.
pub(crate) fn weigh_fence_request(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
    beat: Heartbeat,
) -> Option<Heartbeat> {
    if !is_unfenced_run(metadata, beat.broker, beat.incarnation) {
        let requests = &mut controller.active.as_mut()?.fence_requests;
        requests.asking.retain(|id, run| (*id, *run) != (beat.broker, beat.incarnation));
        return Some(beat);
    }

    note_fence_request(metadata, controller, step, beat);
    if beat.wants_fence && others_can_take_over(metadata, controller, step.now.mono) {
        if should_resign(metadata, controller, node) {
            resign_for_disk(controller, step);
            return None;
        }
        grant_fence_requests(metadata, controller, step);
    }

    Some(Heartbeat {
        wants_fence: !is_unfenced_run(metadata, beat.broker, beat.incarnation),
        ..beat
    })
}

impl ActiveController {
    /// Resigns as the active controller without a proof, if a majority of the voters has had the
    /// time to report a stall too, and has not. They cannot get the proof if it, or a record before
    /// it, is not in this broker's memory.
    pub fn resign_if_only_this_disk_hangs(
        &mut self,
        metadata: &Metadata,
        node: NodeView,
        step: &mut StepContext,
        busy_for: Duration,
    ) {
        let (Some(active), Some(quorum)) = (&self.active, node.quorum) else {
            return;
        };
        let now = step.now.mono;
        let timeout = metadata.config().disk_timeout;
        if busy_for < timeout * 2 + timeout / LOOKS {
            return;
        }

        let late = self.late_brokers(now);
        let seems_well = |id: &BrokerId| {
            *id != metadata.me() && !late.contains(id) && !active.fence_requests.asks(*id)
        };
        if quorum.voters().are_majority(quorum.voters().nodes().filter(seems_well).count()) {
            resign_for_disk(self, step);
        }
    }
}

fn resign_for_disk(controller: &mut ActiveController, step: &mut StepContext) {
    step.warn("this broker resigns as the active controller, because its disk does not work");
    controller.events.push_back(Event::Resigns);
}

fn note_fence_request(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    beat: Heartbeat,
) {
    let Some(Active { fence_requests: requests, .. }) = &mut controller.active else { return };
    if !beat.wants_fence {
        requests.asking.remove(&beat.broker);
        if beat.applied >= requests.proof {
            requests.working.insert(beat.broker);
        }
        return;
    }

    if requests.asking.insert(beat.broker, beat.incarnation) == Some(beat.incarnation) {
        return;
    }
    requests.working.clear();
    requests.was_possible = false;

    let Some(nothing_new) = confirm_office(metadata, controller) else { return };
    decide(metadata, controller, step, vec![nothing_new]);
    if let Some(active) = &mut controller.active {
        active.fence_requests.proof = metadata.log_end();
    }
}

/// Returns the runs that ask to be fenced and are not yet.
fn asking_runs(metadata: &Metadata, controller: &ActiveController) -> Vec<(BrokerId, u64)> {
    let asking = controller.active.iter().flat_map(|active| &active.fence_requests.asking);
    asking
        .map(|(id, run)| (*id, *run))
        .filter(|(id, run)| is_unfenced_run(metadata, *id, *run))
        .collect()
}

/// Returns whether a node has shown that it works, and is still active.
fn is_working(metadata: &Metadata, controller: &ActiveController, node: BrokerId) -> bool {
    let has_shown = controller
        .active
        .as_ref()
        .is_some_and(|active| active.fence_requests.working.contains(&node));
    has_shown && metadata.draft().brokers().get(&node).is_some_and(|known| !known.fenced)
}

/// Looks at the requests if that is due. Returns whether this look and the one before it have
/// found a broker that works, and no partition that would be left to replicas of which nothing
/// is known.
fn others_can_take_over(
    metadata: &Metadata,
    controller: &mut ActiveController,
    now: Instant,
) -> bool {
    if controller.active.as_ref().is_none_or(|active| now < active.fence_requests.next_look) {
        return false;
    }

    let late = controller.late_brokers(now);
    let works = |id: &BrokerId| is_working(metadata, controller, *id) && !late.contains(id);
    let leaving: Vec<BrokerId> =
        asking_runs(metadata, controller).into_iter().map(|(id, _)| id).collect();
    let nodes = metadata.draft().brokers();
    let unknown: Vec<BrokerId> = nodes.keys().filter(|id| !works(id)).copied().collect();
    let is_possible = nodes.iter().any(|(id, node)| works(id) && !node.is_controller_only())
        && !controller.view(metadata).leaves_only_silent(&leaving, &unknown);

    let Some(Active { fence_requests: requests, .. }) = &mut controller.active else {
        return false;
    };
    requests.next_look = now + metadata.config().disk_timeout / LOOKS;
    std::mem::replace(&mut requests.was_possible, is_possible) && is_possible
}

/// Returns whether this controller asks to be fenced, and the voters that work can elect
/// another one.
fn should_resign(metadata: &Metadata, controller: &ActiveController, node: NodeView) -> bool {
    let (Some(active), Some(quorum)) = (&controller.active, node.quorum) else {
        return false;
    };
    let working =
        quorum.voters().nodes().filter(|id| is_working(metadata, controller, *id)).count();
    active.fence_requests.asks(metadata.me()) && quorum.voters().are_majority(working)
}

/// Fences all brokers that ask in one decision, so that none of them remains as the only
/// in-sync replica.
fn grant_fence_requests(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
) {
    let asking = asking_runs(metadata, controller);
    for (broker, _) in &asking {
        let text = format!(
            "broker {broker} is fenced at its own request: its disk does not work, or it receives \
             nothing from this controller"
        );
        step.warn(
            Subject::broker(*broker)
                .line(format!("{text}; other replicas become leaders of its partitions")),
        );
        step.note_event(EventKind::Broker, None, text);
    }

    let Some((view, liveness)) = controller.view_with_liveness(metadata) else { return };
    asking.iter().for_each(|(broker, _)| liveness.fenced(*broker, metadata.log_end()));
    let records = heartbeats::fence_together(&view, &asking);
    decide(metadata, controller, step, records);

    if let Some(active) = &mut controller.active {
        active.fence_requests = FenceRequests::default();
    }
}
