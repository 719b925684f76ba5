//! The active controller fences the brokers that ask for it, once other brokers are shown to do
//! better.
//!
//! All disks of a cluster may be slow at once, and fencing would then only add elections to the
//! wait. So the controller first appends a record that changes nothing. A broker that has applied
//! it is alive, and has written to its disk since the request. A controller that asks to be fenced
//! itself resigns, and its successor decides.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::heartbeats::{self, Heartbeat};
use crate::ids::{BrokerId, Offset};
use crate::time::Instant;

/// The controller looks at the requests this often within `quipu.disk.timeout.ms`, and grants them
/// at the second look that finds other brokers working. Disks that recover at about the same time
/// therefore cause no failover.
const LOOKS: u32 = 10;

/// The requests to be fenced that are not granted yet.
#[derive(Debug, Default)]
pub(crate) struct FenceRequests {
    /// The brokers that ask, each with its run.
    asking: BTreeMap<BrokerId, u64>,
    /// The brokers that have applied the metadata up to `proof`, and do not ask.
    working: BTreeSet<BrokerId>,
    /// The end of the record that was appended after the latest request.
    proof: Offset,
    next_look: Instant,
    /// True if the last look has found that other brokers can take over.
    was_possible: bool,
}

impl FenceRequests {
    /// Returns whether a broker asks to be fenced.
    pub(crate) fn asks(&self, broker: BrokerId) -> bool {
        self.asking.contains_key(&broker)
    }
}

impl Broker {
    /// Handles the part of a heartbeat that asks for fencing, and returns the heartbeat without a
    /// request that is not granted. Returns `None` if this controller has resigned.
    pub(crate) fn weigh_fence_request(
        &mut self,
        step: &mut StepContext,
        beat: Heartbeat,
    ) -> Option<Heartbeat> {
        if !self.cluster.is_unfenced_run(beat.broker, beat.incarnation) {
            let requests = &mut self.cluster.active.as_mut()?.fence_requests;
            requests.asking.retain(|id, run| (*id, *run) != (beat.broker, beat.incarnation));
            return Some(beat);
        }

        self.cluster.note_fence_request(&mut self.logs, step, beat);
        if beat.wants_fence && self.cluster.others_can_take_over(step.now.mono) {
            if self.cluster.should_resign() {
                self.resign_for_disk(step);
                return None;
            }
            self.cluster.grant_fence_requests(&mut self.logs, step);
        }

        Some(Heartbeat {
            wants_fence: !self.cluster.is_unfenced_run(beat.broker, beat.incarnation),
            ..beat
        })
    }

    /// Resigns as the active controller without a proof, if a majority of the voters has had the
    /// time to report a stall too, and has not. They cannot get the proof if it, or a record before
    /// it, is not in this broker's memory.
    pub(crate) fn resign_if_only_this_disk_hangs(&mut self, step: &mut StepContext) {
        let (Some(active), Some(quorum)) = (&self.cluster.active, &self.cluster.quorum) else {
            return;
        };
        let now = step.now.mono;
        let timeout = self.cluster.config.disk_timeout;
        if self.disk_busy_for(now) < timeout * 2 + timeout / LOOKS {
            return;
        }

        let late = self.cluster.late_brokers(now);
        let seems_well = |id: &BrokerId| {
            *id != self.cluster.me && !late.contains(id) && !active.fence_requests.asks(*id)
        };
        if quorum.voters().are_majority(quorum.voters().nodes().filter(seems_well).count()) {
            self.resign_for_disk(step);
        }
    }

    fn resign_for_disk(&mut self, step: &mut StepContext) {
        step.warn("this broker resigns as the active controller, because its disk does not work");
        self.drive_quorum(step, |quorum, now, _, out| quorum.resign(now, out));
    }
}

impl Cluster {
    /// Returns whether this run of a broker is registered and not fenced, by the latest decisions.
    pub(super) fn is_unfenced_run(&self, broker: BrokerId, incarnation: u64) -> bool {
        let registration = self.controller.draft().brokers().get(&broker);
        registration.is_some_and(|known| known.incarnation == incarnation && !known.fenced)
    }

    fn note_fence_request(&mut self, logs: &mut Logs, step: &mut StepContext, beat: Heartbeat) {
        let Some(requests) = self.active.as_mut().map(|active| &mut active.fence_requests) else {
            return;
        };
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

        let Some(nothing_new) = self.confirm_office(logs) else { return };
        let proof = self.decide(logs, step, vec![nothing_new]);
        if let Some(active) = &mut self.active {
            active.fence_requests.proof = proof;
        }
    }

    /// Returns the runs that ask to be fenced and are not yet.
    fn asking_runs(&self) -> Vec<(BrokerId, u64)> {
        let asking = self.active.iter().flat_map(|active| &active.fence_requests.asking);
        asking
            .map(|(id, run)| (*id, *run))
            .filter(|(id, run)| self.is_unfenced_run(*id, *run))
            .collect()
    }

    /// Returns whether a node has shown that it works, and is still active.
    fn is_working(&self, node: BrokerId) -> bool {
        let has_shown = self
            .active
            .as_ref()
            .is_some_and(|active| active.fence_requests.working.contains(&node));
        has_shown && self.controller.draft().brokers().get(&node).is_some_and(|known| !known.fenced)
    }

    /// Looks at the requests if that is due. Returns whether this look and the one before it have
    /// found a broker that works, and no partition that would be left to replicas of which nothing
    /// is known.
    fn others_can_take_over(&mut self, now: Instant) -> bool {
        if self.active.as_ref().is_none_or(|active| now < active.fence_requests.next_look) {
            return false;
        }

        let late = self.late_brokers(now);
        let works = |id: &BrokerId| self.is_working(*id) && !late.contains(id);
        let leaving: Vec<BrokerId> = self.asking_runs().into_iter().map(|(id, _)| id).collect();
        let nodes = self.controller.draft().brokers();
        let unknown: Vec<BrokerId> = nodes.keys().filter(|id| !works(id)).copied().collect();
        let is_possible = nodes.iter().any(|(id, node)| works(id) && !node.is_controller_only())
            && !self.view().leaves_only_silent(&leaving, &unknown);

        let Some(requests) = self.active.as_mut().map(|active| &mut active.fence_requests) else {
            return false;
        };
        requests.next_look = now + self.config.disk_timeout / LOOKS;
        std::mem::replace(&mut requests.was_possible, is_possible) && is_possible
    }

    /// Returns whether this controller asks to be fenced, and the voters that work can elect
    /// another one.
    fn should_resign(&self) -> bool {
        let (Some(active), Some(quorum)) = (&self.active, &self.quorum) else { return false };
        let working = quorum.voters().nodes().filter(|id| self.is_working(*id)).count();
        active.fence_requests.asks(self.me) && quorum.voters().are_majority(working)
    }

    /// Fences all brokers that ask in one decision, so that none of them remains as the only
    /// in-sync replica.
    fn grant_fence_requests(&mut self, logs: &mut Logs, step: &mut StepContext) {
        let asking = self.asking_runs();
        for (broker, _) in &asking {
            step.warn(format!(
                "broker {broker} is fenced at its own request: its disk does not work, or it \
                 receives nothing from this controller; other replicas become leaders of its \
                 partitions"
            ));
        }

        let records = self.deciding(logs, step.now.mono, |view, liveness, (_, end)| {
            asking.iter().for_each(|(broker, _)| liveness.fenced(*broker, end));
            heartbeats::fence_together(view, &asking)
        });
        self.decide_some(logs, step, records.unwrap_or_default());

        if let Some(active) = &mut self.active {
            active.fence_requests = FenceRequests::default();
        }
    }
}
