//! The balancer's reassignments: it starts them, a few for each broker at a time, calls off those
//! that cannot end, and elects the preferred leaders of those that have.

use std::collections::BTreeMap;

use quipu_base::balancer::plan::{PlannedMove, Standing};
use quipu_base::balancer::reasons::Reason;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::balancer::state::BalancerRecord;
use quipu_metadata::cluster::leader_selection::{Election, Target};
use quipu_metadata::cluster::partition::PartitionState;
use quipu_metadata::cluster::reassign::{Reassignment, reassign};
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::view::ControllerView;
use quipu_protocol::ids::{BrokerId, LogId};

use crate::balancer::leader_turns::LeaderTurns;
use crate::balancer::rounds;
use crate::balancer::standings::Standings;
use crate::balancer::state::CurrentPlan;

/// The most moves in progress in the whole cluster. Each tick looks at all of them.
const MOVES_AT_ONCE: usize = 1_000;

/// Makes the records for the moves of one tick.
pub(crate) struct Mover<'a> {
    metadata: &'a Metadata,
    standings: Standings<'a>,
    view: ControllerView<'a>,
    late: Vec<BrokerId>,
    pub(crate) records: Vec<MetadataRecord>,
}

impl<'a> Mover<'a> {
    pub(crate) fn new(metadata: &'a Metadata, standings: Standings<'a>) -> Mover<'a> {
        Mover {
            metadata,
            standings,
            view: standings.controller.view(metadata),
            late: standings.controller.late_brokers(standings.now),
            records: Vec::new(),
        }
    }

    /// Returns the moves in progress, by the metadata.
    pub(crate) fn running(&self) -> BTreeMap<LogId, PlannedMove> {
        let Standings { image, balancer, .. } = self.standings;
        let running = image.balancer().moves().iter().filter_map(|(log, reason)| {
            let state = image.partition(*log)?;
            let planned = PlannedMove {
                log: *log,
                from: state.original_replicas(),
                to: state.target_replicas(),
                bytes: balancer.size_of(*log),
                reason: *reason,
            };
            Some((*log, planned))
        });

        running.collect()
    }

    /// Returns whether a move that has ended has given the partition its new replicas. Its preferred
    /// leader is elected then.
    pub(crate) fn complete(&mut self, ended: &PlannedMove) -> bool {
        let state = self.view.image.partition(ended.log);
        let Some(state) = state.filter(|it| it.replicas == ended.to) else { return false };

        if !state.has_preferred_leader() && self.standings.of(ended.to[0]) == Standing::Open {
            self.change(ended.log, state, Target::of(state));
        }
        true
    }

    /// Calls off the moves in progress that cannot end, or that nobody wants any more.
    pub(crate) fn call_off_stuck(&mut self, running: &BTreeMap<LogId, PlannedMove>) {
        for planned in running.values() {
            if self.is_stuck(planned) {
                self.reassign(planned.log, None);
            }
        }
    }

    /// Starts those of the next `at_once` moves of a plan whose brokers are not busy. Moves that no
    /// longer fit the cluster are dropped.
    pub(crate) fn start(
        &mut self,
        plan: &mut CurrentPlan,
        turns: &mut LeaderTurns,
        at_once: usize,
    ) {
        let Standings { image, config, .. } = self.standings;
        let mut copies = self.copies_in_progress();
        let room = MOVES_AT_ONCE.saturating_sub(image.balancer().moves().len());

        for _ in 0..plan.queue.len().min(at_once).min(room) {
            let Some(planned) = plan.queue.pop_front() else { return };
            let Some(state) = image.partition(planned.log).filter(|it| self.fits(&planned, it))
            else {
                plan.queued.remove(planned.copied_bytes());
                continue;
            };

            let busy: Vec<BrokerId> = planned.targets().chain(state.leader).collect();
            let is_full = |id| copies.get(id).is_some_and(|it| *it >= config.moves_per_broker);
            let is_busy = planned.reason != Reason::Leaders && busy.iter().any(is_full);
            if is_busy || !self.take_turn(&planned, state, turns) {
                plan.queue.push_back(planned);
                continue;
            }

            plan.queued.remove(planned.copied_bytes());
            if planned.reason == Reason::Leaders {
                let target = Target { replicas: planned.to.clone(), ..Target::of(state) };
                self.change(planned.log, state, target);
            } else if self.reassign(planned.log, Some(&planned.to)) {
                self.records.push(BalancerRecord::MoveStarted(planned.log, planned.reason).into());
                busy.into_iter().for_each(|id| *copies.entry(id).or_default() += 1);
            }
            plan.count(&planned);
        }
    }

    /// Takes the topic's turn if a move changes the leader. Returns false if the move must wait for
    /// it. Healing never waits.
    fn take_turn(
        &self,
        planned: &PlannedMove,
        state: &PartitionState,
        turns: &mut LeaderTurns,
    ) -> bool {
        let Standings { image, config, now, .. } = self.standings;
        let topic = planned.log.topic;
        let partitions = image.topic_by_id(topic).map_or(1, |topic| topic.partitions.len());

        state.leader == Some(planned.to[0])
            || planned.reason == Reason::Heal
            || turns.take(config, topic, partitions, now)
    }

    /// Counts for each broker the replicas that are being copied from or to it. Stalled moves take
    /// no turn from others.
    fn copies_in_progress(&self) -> BTreeMap<BrokerId, usize> {
        let image = self.view.image;
        let mut copies = BTreeMap::new();

        let moving =
            |log: &LogId| image.partition(*log).filter(|it| self.standings.is_moving(*log, it));

        for state in image.balancer().moves().keys().filter_map(moving) {
            let mut behind = state.adding.iter().filter(|id| !state.isr.contains(id)).peekable();
            let source = behind.peek().and(state.leader);
            behind.copied().chain(source).for_each(|id| *copies.entry(id).or_default() += 1);
        }
        copies
    }

    /// Returns whether what a move was planned for still holds.
    fn fits(&self, planned: &PlannedMove, state: &PartitionState) -> bool {
        let standings = self.standings;
        let moves_for = rounds::moves_for(standings.image.balancer(), planned.log, state);
        let is_open = |id: BrokerId| standings.of(id) == Standing::Open;
        let has_cause = match planned.reason {
            Reason::Drain | Reason::Heal => planned.sources().all(|id| {
                standings.of(id) == Standing::Leaving(planned.reason)
                    || standings.is_lost(planned.log, state, id)
            }),
            Reason::Leaders => is_open(planned.to[0]),
            _ => planned.to.iter().all(|id| standings.image.is_active(*id)),
        };

        state.target_replicas() == planned.from
            && moves_for.is_some_and(|least_urgent| planned.reason <= least_urgent)
            && planned.targets().all(is_open)
            && has_cause
    }

    fn is_stuck(&self, running: &PlannedMove) -> bool {
        let Standings { image, config, balancer, now, .. } = self.standings;
        let is_lost = |id: BrokerId| {
            !image.brokers().contains_key(&id) || balancer.is_away_for(id, config.interval_ms, now)
        };
        let is_closed =
            |id: BrokerId| image.is_active(id) && self.standings.of(id) != Standing::Open;

        let is_unwanted = match running.reason {
            Reason::Drain => !running.sources().any(|id| image.is_draining(id)),
            Reason::Heal => false,
            _ => running.to.iter().copied().any(is_lost),
        };
        is_unwanted || running.targets().any(|id| is_lost(id) || is_closed(id))
    }

    /// Starts or cancels a reassignment as an operator would. Returns whether it is in progress then.
    fn reassign(&mut self, log: LogId, replicas: Option<&[BrokerId]>) -> bool {
        let Some(topic) = self.view.image.topic_by_id(log.topic) else { return false };
        let asked = Reassignment {
            topic: topic.name.clone(),
            partition: log.partition,
            replicas: replicas.map(|replicas| replicas.iter().map(|id| id.0).collect()),
        };
        let Ok(Some(record)) = reassign(&self.view, &asked, false, &self.late) else {
            return false;
        };

        let mut state = topic.partitions[log.partition as usize].clone();
        if let MetadataRecord::PartitionChanged { change, .. } = &record {
            state.apply(change);
        }
        self.records.push(record);
        state.is_reassigning()
    }

    /// Changes a partition, and elects its preferred leader unless that may be gone or has a wrong
    /// clock.
    fn change(&mut self, log: LogId, state: &PartitionState, target: Target) {
        let Some(topic) = self.view.image.topic_by_id(log.topic) else { return };
        let preferred = target.replicas[0];
        let is_fit = !self.late.contains(&preferred)
            && !self.standings.controller.has_wrong_clock(self.metadata, preferred);

        let election = if is_fit { Election::Preferred } else { Election::Online };
        let place = (topic, log.partition, state);
        self.records.extend(self.view.change(place, target, Some(election)));
    }
}

impl CurrentPlan {
    /// Changes the totals of the brokers by a move that has started.
    fn count(&mut self, started: &PlannedMove) {
        for (position, id) in started.from.iter().enumerate() {
            self.totals.entry(*id).or_default().remove(started.bytes, position == 0);
        }
        for (position, id) in started.to.iter().enumerate() {
            self.totals.entry(*id).or_default().add(started.bytes, position == 0);
        }
    }
}
