//! The follower's end of replication: it fetches from leaders, appends their batches, truncates its
//! logs, and reports what is on disk.

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::{Effect, Note};
use crate::broker::logs::Logs;
use crate::broker::replication::state::Replication;
use crate::broker::step_context::StepContext;
use crate::cluster::features::FeatureLevel;
use crate::ids::{BrokerId, LogId, Offset};
use crate::log::tail::keeps_its_frame;
use crate::peer::message::{Carried, PeerMessage};
use crate::record::Batch;
use crate::replica::Role;
use crate::replica::divergence::OffsetAndEpoch;
use crate::replica::follower::FollowerStep;
use crate::replica::messages::{News, PartitionAnswer, Position, ReplicaAnswer, ReplicaRefusal};
use crate::storage::ops::StoreOp;

impl Cluster {
    /// Returns the record bytes that each of so many leaders may have in flight to this broker, or
    /// `None` until all brokers support windows. All of them together may send twice as much as may
    /// wait for the disk.
    fn window_bytes(&self, backlog_bytes: usize, leaders: usize) -> Option<u32> {
        let bytes = 2 * backlog_bytes / leaders.max(2);

        (self.image().level() >= FeatureLevel::WINDOWS)
            .then(|| u32::try_from(bytes).unwrap_or(u32::MAX))
    }
}

impl Logs {
    fn cut_follower(&mut self, step: &mut StepContext, log: LogId, to: Offset) {
        let Logs { partitions, tails, .. } = self;
        let Some(partition) = partitions.get_mut(&log) else { return };
        let end = partition.log.end();
        partition.log.truncate(to, tails);
        step.info(format!(
            "{}-{}: the log is truncated from offset {end} to {to}, where it diverges from the \
             leader's",
            partition.topic, log.partition
        ));
        let flushed = partition.log.flushed();
        let cuts = partition.log.truncations();
        let op = StoreOp::Truncate { log, to };
        // Pending writes say nothing about the truncated log, and no other write may follow for
        // long. Once the truncation is done, the whole log is known to be on disk.
        if flushed < to {
            self.lanes.append(step, op, to, cuts);
        } else {
            self.lanes.store(step, op);
        }
    }

    /// Drops a log and restarts it at `at`, since its leader has nothing that the log could
    /// continue from. The watermarks of earlier leaders say nothing about the new log.
    pub(crate) fn restart_follower(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        at: Offset,
        why: &str,
    ) {
        let Logs { partitions, tails, .. } = self;
        let Some(partition) = partitions.get_mut(&log) else { return };
        let end = partition.log.end();
        partition.log.restart(at, None, tails);
        partition.heard = (at, at);
        step.info(format!(
            "{}-{}: the log ended at offset {end} and restarts at {at}: {why}",
            partition.topic, log.partition
        ));
        let cuts = partition.log.truncations();
        self.compactions.forget(log);
        self.lanes.append(step, StoreOp::Restart { log, at, epoch: None }, at, cuts);
    }

    /// Returns whether the leader may lack committed records because of an unclean election after
    /// the last record in this log.
    fn is_lost_by_election(&self, cluster: &Cluster, log: LogId) -> bool {
        let tip =
            self.partitions.get(&log).map(|partition| OffsetAndEpoch::of(&partition.log).epoch);
        let elected = cluster.image().unclean_election(log);
        elected.zip(tip).is_some_and(|(elected, tip)| elected > tip)
    }

    /// Applies the leader's high watermark and log start offset, as far as this broker's disk has
    /// the records.
    pub(crate) fn follow_marks(&mut self, step: &mut StepContext, log: LogId) {
        let Some(partition) = self.partitions.get_mut(&log) else { return };
        let (moved, start) = partition.follow_marks();
        if moved {
            self.moved.insert(log);
        }
        if let Some(start) = start {
            self.trim(step, log, start);
        }
    }

    pub(super) fn take_batches(
        &mut self,
        cluster: &Cluster,
        step: &mut StepContext,
        log: LogId,
        batches: &[Batch],
    ) {
        for batch in batches {
            if let Err(why) = self.append_as_is(cluster, step, log, batch) {
                return step.warn(format!("ignored records from the leader of {log:?}: {why}"));
            }
        }
        // Consumers are not sent to this follower, so its copies would only push the leaders'
        // records out of memory.
        if !cluster.config.cluster.reads_in_rack
            && batches.iter().any(keeps_its_frame)
            && let Some(partition) = self.partitions.get_mut(&log)
        {
            partition.log.clear_tail(&mut self.tails);
        }
    }
}

impl Broker {
    /// Handles a leader's answer.
    pub(crate) fn leader_answers(
        &mut self,
        step: &mut StepContext,
        from: BrokerId,
        answer: ReplicaAnswer<Carried>,
    ) {
        let now = step.now.mono;
        let Some(asking) = self.replication.asking.get_mut(&from) else { return };
        for (log, answer) in asking.take(now, from, answer) {
            let throttled = self.cluster.throttles_follower(log);
            let Some(partition) = self.logs.partitions.get_mut(&log) else { continue };
            let Role::Follows(following) = &mut partition.role else { continue };
            let PartitionAnswer { epoch, news, about } = answer;
            if throttled && let News::Records { records, .. } = &news {
                self.replication.throttle.took(
                    now,
                    log,
                    records.batches.iter().map(Batch::size).sum(),
                );
            }
            let high = match &news {
                News::Records { high, .. } if epoch == following.epoch() => Some(*high),
                _ => None,
            };

            let answer =
                PartitionAnswer { epoch, news: news.map(|carried| carried.batches), about };
            for action in following.answered(answer, &partition.log) {
                self.follow_step(step, log, action);
            }
            if let Some(high) = high {
                self.logs.copy_fetched(&self.cluster, step, log, high);
            }
        }
    }

    fn follow_step(&mut self, step: &mut StepContext, log: LogId, action: FollowerStep) {
        match action {
            FollowerStep::Take(batches) => {
                self.logs.take_batches(&self.cluster, step, log, &batches)
            }
            FollowerStep::Cut(to) => {
                self.logs.keep_diverged_tail(&self.cluster, step, log, to);
                self.logs.cut_follower(step, log, to);
            }
            FollowerStep::Restart(at) => {
                self.logs.restart_follower(
                    step,
                    log,
                    at,
                    "its leader has deleted the older records",
                );
                self.logs.begin_as_compacted(&self.cluster, step, log);
            }
            FollowerStep::Commit(high) => {
                if let Some(partition) = self.logs.partitions.get_mut(&log) {
                    partition.heard.0 = high;
                }
                self.logs.follow_marks(step, log);
            }
            FollowerStep::Start(to) => {
                if let Some(partition) = self.logs.partitions.get_mut(&log) {
                    partition.heard.1 = to;
                }
                self.logs.follow_marks(step, log);
            }
            FollowerStep::Lost { anew, to, .. }
                if self.logs.is_lost_by_election(&self.cluster, log) =>
            {
                self.logs.keep_abandoned_tail(step, log, to);

                let why = "its leader was elected without all committed records (unclean leader \
                           election)";
                self.logs.restart_follower(step, log, anew, why);
                self.logs.begin_as_compacted(&self.cluster, step, log);
            }
            FollowerStep::Lost { to, high, .. } => self.leader_lacks_committed(step, log, to, high),
            FollowerStep::Wait(ReplicaRefusal::Offline) => self.read_old_records(step, log),
            // The leader answers again once that changes.
            FollowerStep::Wait(_) => {}
        }
    }

    /// Handles a leader whose log agrees with this one only below `to`, although it is committed
    /// below `high`.
    fn leader_lacks_committed(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        to: Offset,
        high: Offset,
    ) {
        let Some(partition) = self.logs.partitions.get(&log) else { return };
        let why = format!(
            "its leader has records only up to offset {to}, but this broker knows that they were \
             committed up to offset {high}. The other disks have lost records, or a broker was \
             started on an old copy of its disk. This log was not truncated, and may be the only \
             copy. Stop this broker, move the partition's directory out of the data directory, \
             and start it again: it then copies the leader's log. Kafka's kafka-dump-log reads \
             the records from the moved .log files"
        );

        self.logs
            .truncations
            .ahead(log, format!("{}-{} is offline: {why}", partition.topic, log.partition));
        self.partition_lost(step, log, why, Note::LeaderLacksCommitted);
    }

    /// Takes a replica offline that would lose committed records, so that a person can look at it.
    pub(crate) fn partition_lost(
        &mut self,
        step: &mut StepContext,
        log: LogId,
        why: String,
        note: fn(String) -> Note,
    ) {
        let Some(partition) = self.logs.partitions.get_mut(&log) else { return };
        let line = format!("{}-{} is offline: {why}", partition.topic, log.partition);
        step.out.push(Effect::Note(note(line)));
        partition.offline = Some(why);
        if let Role::Follows(following) = std::mem::take(&mut partition.role) {
            self.replication.unfollow(following.leader(), log);
        }
    }

    /// Fetches from every leader without a pending fetch, and tells the others what is on disk and
    /// which log start offsets are durable. Nothing is fetched while the disk is behind with what
    /// was fetched before.
    pub(crate) fn ask_leaders(&mut self, step: &mut StepContext) {
        let now = step.now.mono;
        let backlog_bytes = self.follower_backlog_bytes();
        let round_bytes = u32::try_from(self.round_bytes()).unwrap_or(u32::MAX);

        let Broker { replication, logs: Logs { partitions, lanes, .. }, cluster, .. } = self;
        let is_disk_behind = lanes.fetched.bytes() >= backlog_bytes;

        replication.try_for_room(now);
        replication.try_for_quota(now);
        let Replication { asking, throttle, without_room, .. } = replication;
        let window_bytes = cluster.window_bytes(backlog_bytes, asking.len());
        let mut said = Vec::new();
        for (leader, asking) in asking {
            asking.set_paused(is_disk_behind);
            asking.set_window(window_bytes);

            let fetch = asking.ask(now, |log| {
                let partition = partitions.get_mut(&log)?;
                match &mut partition.role {
                    // Its records would be fetched, and fail to be written, as fast as the leader
                    // answers.
                    Role::Follows(_)
                        if without_room.get(&log).is_some_and(|(from, _)| from == leader) =>
                    {
                        None
                    }
                    Role::Follows(_)
                        if cluster.throttles_follower(log)
                            && throttle.holds_back(now, log, *leader) =>
                    {
                        None
                    }
                    // A crash would remove the copy, so the leader must not count on any of it.
                    Role::Follows(following) if partition.copy.is_some() => {
                        Some(Position { flushed: Offset(0), ..following.ask(&partition.log) })
                    }
                    Role::Follows(following) => Some(following.ask(&partition.log)),
                    Role::Leads(_) | Role::Idle => None,
                }
            });
            let fetch = fetch.map(|mut fetch| {
                throttle.order(&mut fetch.partitions);
                fetch.max_bytes = fetch.max_bytes.min(round_bytes);
                fetch
            });
            let flushed = asking.tell(|log| {
                let partition =
                    partitions.get_mut(&log).filter(|partition| partition.copy.is_none())?;
                match &mut partition.role {
                    Role::Follows(following) => following.flushed(&partition.log),
                    Role::Leads(_) | Role::Idle => None,
                }
            });
            said.extend(fetch.map(|fetch| (*leader, PeerMessage::ReplicaFetch(fetch))));
            said.extend(flushed.map(|flushed| (*leader, PeerMessage::ReplicaFlushed(flushed))));
        }
        said.into_iter().for_each(|(to, message)| self.cluster.tell(step, to, message));
    }
}
