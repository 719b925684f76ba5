//! The active controller: it handles the messages of brokers, decides what follows, and fences
//! silent brokers.

use std::collections::{BTreeMap, BTreeSet};

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::logs::Logs;
use crate::broker::membership::fence_requests::FenceRequests;
use crate::broker::membership::hand_over::Relieved;
use crate::broker::membership::log_comparisons::LogComparisons;
use crate::broker::step_context::StepContext;
use crate::cluster::alter_partition::{AlterPartition, IsrMember, alter_partition};
use crate::cluster::clock_check::Clocks;
use crate::cluster::compaction_watermarks::CompactionReports;
use crate::cluster::elections::settle_eligible;
use crate::cluster::image::Configs;
use crate::cluster::liveness::Liveness;
use crate::cluster::records::{ConfigOwner, MetadataRecord};
use crate::cluster::{heartbeats, membership, producer_ids, view::ControllerView};
use crate::config::BrokerConfig;
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::peer::message::{FromController, Report, ToController, TopicShape};
use crate::replica::isr::{NotChanged, Proposal};
use crate::replica::messages::Incarnation;
use crate::time::Instant;
use crate::wire::error::ErrorCode;

/// The most topics that one broker may request at once for its clients.
pub(crate) const TOPICS_AT_ONCE: usize = 1000;

/// The state that only the active controller has.
#[derive(Debug)]
pub(crate) struct Active {
    pub(super) liveness: Liveness,
    /// The broker's configs with the dynamic configs of all brokers, and without the dynamic
    /// configs of this one.
    config: BrokerConfig,
    /// The newest report of each broker, and the run that sent it.
    pub(crate) reports: BTreeMap<BrokerId, (u64, Report)>,
    /// The wall clocks of the brokers.
    pub(crate) clocks: Clocks,
    /// Registrations that wait until it is known which other replicas are alive.
    pub(super) returning: BTreeMap<BrokerId, membership::RegistrationRequest>,
    /// True if internal topics may get more replicas once a reassignment has ended.
    pub(crate) extends_later: bool,
    /// The time until which new internal topics wait for voters that have not registered, if it has
    /// not passed.
    pub(crate) awaits_voters_until: Option<Instant>,
    /// The reports about partitions without a leader.
    pub(super) comparisons: LogComparisons,
    pub(super) fence_requests: FenceRequests,
    pub(super) relieved: Relieved,
    /// How far the replicas have compacted their logs.
    pub(crate) compactions: CompactionReports,
}

impl Cluster {
    /// Applies a change of the dynamic configs of all brokers.
    pub(crate) fn reconfigure_active(&mut self) {
        let config = self.common_config();
        if let Some(active) = &mut self.active {
            active.config = config;
        }
    }

    fn common_config(&self) -> BrokerConfig {
        let altered = self
            .controller
            .draft()
            .broker_configs(ConfigOwner::Cluster)
            .cloned()
            .unwrap_or_default();
        self.config.altered(&altered, &Configs::new()).0
    }

    /// Returns the state that decisions are based on. A standalone broker uses its own configs.
    pub(crate) fn view(&self) -> ControllerView<'_> {
        let config = self.active.as_ref().map_or(&self.config, |active| &active.config);
        ControllerView { image: self.controller.draft(), config }
    }

    fn asked_isr(
        &self,
        leader: (BrokerId, Incarnation),
        log: LogId,
        proposal: &Proposal,
    ) -> AlterPartition {
        let brokers = self.controller.draft().brokers();
        // A leader may keep a replica in the ISR that it has not heard from in its epoch. Then the
        // registered run is meant.
        let run = |broker: &BrokerId| brokers.get(broker).map_or(0, |r| r.incarnation);
        let member = |(broker, seen): &(BrokerId, Option<Incarnation>)| IsrMember {
            broker: *broker,
            incarnation: seen.map_or_else(|| run(broker), |run| run.0),
        };
        AlterPartition {
            log,
            leader: IsrMember { broker: leader.0, incarnation: leader.1.0 },
            leader_epoch: proposal.epoch,
            partition_epoch: proposal.partition_epoch,
            isr: proposal.isr.iter().map(member).collect(),
        }
    }

    /// Returns the brokers that the active controller has not heard from for a while.
    pub(crate) fn late_brokers(&self, now: Instant) -> Vec<BrokerId> {
        self.active.as_ref().map(|active| active.liveness.late(now)).unwrap_or_default()
    }

    /// Notes that a broker is known to be gone, so that it is fenced next.
    pub(crate) fn lost_connection_to(&mut self, broker: BrokerId) {
        if let Some(active) = &mut self.active {
            active.liveness.lost(broker);
        }
    }

    /// Returns when the next broker may have been silent for too long.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        let expiry = self.active.as_ref()?.liveness.next_expiry(self.controller.draft())?;

        Some(self.after_grace(expiry))
    }

    /// Takes over as the active controller.
    pub(crate) fn become_active(&mut self, logs: &mut Logs, step: &mut StepContext) {
        let session = self.config.cluster.session_ms;
        let mut liveness = Liveness::new(self.me, self.controller.draft(), session, step.now.mono)
            .with_heartbeat_interval(self.config.cluster.heartbeat_ms);
        self.member.absent.iter().for_each(|absent| liveness.lost(*absent));
        if let Some((before, at)) = self.member.led_by {
            liveness.silent_since(before, at);
        }
        self.active = Some(Active {
            liveness,
            config: self.common_config(),
            reports: BTreeMap::new(),
            clocks: Clocks::default(),
            returning: BTreeMap::new(),
            extends_later: false,
            awaits_voters_until: Some(step.now.mono.after_ms(session)),
            comparisons: LogComparisons::default(),
            fence_requests: FenceRequests::default(),
            relieved: Relieved::new(),
            compactions: CompactionReports::default(),
        });
        // The previous controller may have had another `min.insync.replicas` in its file.
        let settled = settle_eligible(&self.view());
        self.decide_some(logs, step, settled);
    }

    pub(super) fn deciding<T>(
        &mut self,
        logs: &Logs,
        now: Instant,
        decide: impl FnOnce(&ControllerView<'_>, &mut Liveness, (Instant, Offset)) -> T,
    ) -> Option<T> {
        let end = logs.partitions.get(&LogId::METADATA)?.log.end();
        let Active { liveness, config, .. } = self.active.as_mut()?;
        let view = ControllerView { image: self.controller.draft(), config };
        Some(decide(&view, liveness, (now, end)))
    }

    pub(super) fn decide_some(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        records: Vec<MetadataRecord>,
    ) {
        if !records.is_empty() {
            self.decide(logs, step, records);
        }
    }

    /// Decides the ISR changes that leaders propose, all on the same state: a second proposal for a
    /// partition is stale.
    fn decide_isr(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        (from, run): (BrokerId, Incarnation),
        proposals: Vec<(LogId, Proposal)>,
    ) {
        let mut records = Vec::new();
        let mut refused = Vec::new();
        let mut seen = BTreeSet::new();
        for (log, proposal) in proposals {
            if !seen.insert(log) {
                refused.push((log, proposal.partition_epoch, NotChanged::Stale));
                continue;
            }
            let asked = self.asked_isr((from, run), log, &proposal);
            let decided =
                self.deciding(logs, step.now.mono, |view, _, _| alter_partition(view, &asked));
            match decided {
                Some(Ok((record, _))) => records.extend(record),
                Some(Err((code, _))) => {
                    refused.push((log, proposal.partition_epoch, not_changed(code)))
                }
                None => {}
            }
        }
        self.decide_some(logs, step, records);
        if self.active.as_ref().is_some_and(|active| active.extends_later) {
            self.extend_internal_topics(logs, step);
        }
        if !refused.is_empty() {
            self.tell_as_controller(step, from, FromController::NotChanged(run, refused));
        }
    }

    fn replace_damaged(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        (from, run): (BrokerId, Incarnation),
        damaged: Vec<(LogId, LeaderEpoch)>,
    ) {
        let registered = self.controller.draft().brokers().get(&from).map(|r| r.incarnation);
        if registered != Some(run.0) {
            return;
        }
        // Each partition only once: all decisions use the same state.
        let damaged: BTreeMap<LogId, LeaderEpoch> = damaged.into_iter().collect();
        let replaced = |(log, epoch)| self.view().replace(from, log, epoch);
        let records: Vec<MetadataRecord> = damaged.into_iter().filter_map(replaced).collect();
        self.decide_some(logs, step, records);
    }

    fn make_topics(
        &mut self,
        logs: &mut Logs,
        step: &mut StepContext,
        names: &[String],
        shape: TopicShape,
    ) {
        let mut additions = self.additions(logs);
        for name in names.iter().take(TOPICS_AT_ONCE) {
            self.auto_create(name, shape, &mut additions);
        }
        if let Some(why) = additions.memory_refusal() {
            step.warn(format!("a topic is not created on first use: {why}"));
        }

        self.decide_some(logs, step, additions.into_records());
    }

    /// Fences the brokers that were silent for too long, in one decision. If only silent replicas
    /// would remain in an ISR, it waits until one of them is heard from or has been silent for too
    /// long as well. Otherwise a controller that is cut off would leave each partition to the
    /// replica that it heard from last, which may have lost its disk meanwhile.
    pub(crate) fn wake_active(&mut self, logs: &mut Logs, step: &mut StepContext) {
        let now = step.now.mono;
        if self.after_grace(now) > now {
            return;
        }

        let expired =
            self.deciding(logs, now, |view, liveness, _| liveness.expired(view.image, now));
        let expired = expired.unwrap_or_default();
        if expired.is_empty() {
            return;
        }
        // The earlier runs of returning brokers have ended, too. They must not be left as the only
        // ones in sync.
        let ended: BTreeSet<(BrokerId, u64)> =
            expired.iter().copied().chain(self.ended_runs()).collect();
        let ended: Vec<(BrokerId, u64)> = ended.into_iter().collect();
        let leaving: Vec<BrokerId> = ended.iter().map(|(broker, _)| *broker).collect();
        let silent = self.silent_brokers(now);
        // Other replicas may have the records that this broker has lost. They stay in the ISR until
        // it has left.
        let has_to_leave_first = self.lost_tail && !self.is_registered();
        if has_to_leave_first || self.view().leaves_only_silent(&leaving, &silent) {
            return self.active.iter_mut().for_each(|active| active.liveness.wait(now));
        }
        let returning = self.ended_runs();
        for (broker, _) in expired.iter().filter(|run| !returning.contains(run)) {
            let why = match self.member.absent.contains(broker) {
                true => "its address refuses connections".to_owned(),
                false => {
                    let session = self.config.cluster.session_ms;
                    format!("it sent no heartbeat for {session} ms (broker.session.timeout.ms)")
                }
            };
            step.warn(format!(
                "broker {broker} is fenced: {why}; other replicas become leaders of its partitions"
            ));
        }
        let records = self.deciding(logs, now, |view, liveness, (_, end)| {
            expired.iter().for_each(|(broker, _)| liveness.fenced(*broker, end));
            heartbeats::fence_together(view, &ended)
        });
        self.decide_some(logs, step, records.unwrap_or_default());
        self.let_return(logs, step);
    }
}

impl Broker {
    /// Handles a broker's message to the active controller. Any other broker ignores it, and the
    /// sender finds the right one.
    pub(crate) fn controller_asked(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        message: ToController,
    ) {
        if self.cluster.active.is_none() {
            return;
        }
        match message {
            ToController::Register(request) => {
                self.cluster.register(&mut self.logs, step, from, &request)
            }
            ToController::Heartbeat(beat) => self.heartbeat(step, from, beat),
            ToController::Report(beat, report) => self.reported(step, from, beat, report),
            ToController::ProducerIds(run) => {
                let lowest = self.cluster.lowest_producer_id(step);
                let decided = self.cluster.deciding(&self.logs, step.now.mono, |view, _, _| {
                    producer_ids::grant_from(view, from, run.0, lowest)
                });
                if let Some(Ok(record)) = decided {
                    self.cluster.decide(&mut self.logs, step, vec![record]);
                }
            }
            ToController::Isr(run, proposals) => {
                self.cluster.decide_isr(&mut self.logs, step, (from, run), proposals)
            }
            ToController::Topics(names) => {
                self.cluster.make_topics(&mut self.logs, step, &names, self.cluster.topic_shape())
            }
            ToController::ShapedTopics(names, shape) => {
                self.cluster.make_topics(&mut self.logs, step, &names, shape)
            }
            ToController::Lease(run, since) => {
                self.cluster.grant_lease(&mut self.logs, step, (from, run), since)
            }
            ToController::Logs(run, reports) => {
                self.cluster.compare_logs(&mut self.logs, step, from, run, reports)
            }
            ToController::HandOver(run, request) => {
                self.cluster.hand_over(&mut self.logs, step, from, run, request)
            }
            ToController::NoRoom(run, full) => {
                self.cluster.remove_full_follower(&mut self.logs, step, from, run, full)
            }
            ToController::Compacted(run, reports) => {
                self.cluster.compactions_reported(&mut self.logs, step, from, run, reports)
            }
            ToController::Damaged(run, logs) => {
                self.cluster.replace_damaged(&mut self.logs, step, (from, run), logs)
            }
        }
    }

    fn heartbeat(&mut self, step: &mut StepContext, from: BrokerId, beat: heartbeats::Heartbeat) {
        if beat.broker != from {
            return;
        }
        let Some(beat) = self.weigh_fence_request(step, beat) else { return };
        let now = step.now.mono;
        let decided = self.cluster.deciding(&self.logs, now, |view, liveness, (now, end)| {
            heartbeats::heartbeat(view, liveness, beat, now, end)
        });
        let standing = match decided {
            Some(Ok((standing, records))) => {
                if !records.is_empty() {
                    step.cluster_changed(format!("broker {from} is {standing:?} now"));
                }
                let joins = records
                    .iter()
                    .any(|record| matches!(record, MetadataRecord::BrokerUnfenced { .. }));
                self.cluster.decide_some(&mut self.logs, step, records);
                if joins {
                    self.cluster.extend_internal_topics(&mut self.logs, step);
                }
                self.cluster.give_back_vote(&mut self.logs, step, from);
                self.resign_without_vote(step);
                Some(standing)
            }
            _ => None,
        };
        let run = Incarnation(beat.incarnation);
        self.cluster.tell_as_controller(step, from, FromController::Standing(run, standing));
    }

    /// Handles a heartbeat with a report.
    fn reported(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        beat: heartbeats::Heartbeat,
        report: Report,
    ) {
        let registered =
            self.cluster.controller.draft().brokers().get(&from).map(|r| r.incarnation);
        if let Some(active) =
            self.cluster.active.as_mut().filter(|_| registered == Some(beat.incarnation))
        {
            active.clocks.reported(from, report.clock, step.now.mono);
            let mark = report.mark;
            let clock = report.clock;
            let said =
                |(run, report): &(u64, Report)| (*run, report.supports, report.voters.clone());
            let now = (beat.incarnation, report);
            let is_news = active.reports.get(&from).map(said) != Some(said(&now));
            active.reports.insert(from, now);
            if is_news {
                self.cluster.compare_voter_lists(step, from);
                self.cluster.raise_feature_level(&mut self.logs, step);
                self.cluster.create_initial_users(&mut self.logs, step);
            }
            if self.cluster.controller.draft().is_new_mark(from, mark) {
                let incarnation = beat.incarnation;
                self.cluster.decide(
                    &mut self.logs,
                    step,
                    vec![MetadataRecord::DirectoryMarked { broker: from, incarnation, mark }],
                );
            }
            if let Some(verdict) = self.cluster.judge_clock(&mut self.logs, step, from) {
                let run = Incarnation(beat.incarnation);
                self.cluster.tell_as_controller(
                    step,
                    from,
                    FromController::Clock(run, verdict, clock),
                );
            }
        }
        self.heartbeat(step, from, beat);
    }
}

fn not_changed(code: ErrorCode) -> NotChanged {
    match code {
        ErrorCode::INELIGIBLE_REPLICA => NotChanged::Ineligible,
        ErrorCode::NOT_CONTROLLER => NotChanged::Unavailable,
        _ => NotChanged::Stale,
    }
}
