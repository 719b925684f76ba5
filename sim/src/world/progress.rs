//! L6 to L8: clients can write, read and commit within a deadline, or health says why not.
//!
//! After the load, a probe works on every partition: once while the lasting faults are in place
//! (L6), and once after they are healed too (L7). It must succeed wherever enough replicas are
//! healthy. Wherever it fails, whatever the reason, health must report a problem (L8).

use std::collections::{BTreeMap, BTreeSet};

use quipu_base::topic_names::GROUP_OFFSETS;
use quipu_client::TopicPartition;
use quipu_core::broker::Broker;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_protocol::ids::{BrokerId, LogId};

use super::client_process::User;
use super::clock::Clock;
use super::event_queue::Moment;
use super::health::{self, lacks_brokers_for_groups};
use super::lasting_faults::LastingFaults;
use super::replica_convergence::throttled_for;
use super::server::Server;
use super::settling::PATIENCE;
use super::shards::shard_of;
use super::{Phase, World};
use crate::claims::of_runs::{HEALTH_SHOWS_OUTAGES, WORKS_AFTER_HEALING, WORKS_BESIDE_FAULTS};
use crate::committed_partitions::place;
use crate::workload::progress_probe::{ProgressProbe, Step, Task, Tasks};

/// The deadline. It allows for a stalled controller, an election and a lagging follower in turn,
/// each with the longest timeout that is drawn, and for a client's call that times out after each.
const WORKS_IN: Moment = 45_000_000;
/// How long health may find nothing while a task fails: the probe's last call may have begun before
/// the recovery.
const RETRIES_IN: Moment = 12_000_000;

/// The state of the claims.
#[derive(Debug, Default)]
pub struct Progress {
    /// The claims that have demanded something in this run.
    pub applied: BTreeSet<&'static str>,
    lasting: LastingFaults,
    tasks: Tasks,
    /// The index of the probe among the users, once it exists.
    probe: Option<usize>,
    trial: Option<Trial>,
}

/// One round of the probe over all partitions.
#[derive(Clone, Copy, Debug)]
enum Trial {
    /// It waits until the healthy brokers run.
    Waiting,
    Running {
        since: Moment,
        problem_seen: Moment,
    },
}

impl World {
    /// Puts the lasting faults in place again after the healing, and begins the first trial.
    pub(super) fn begin_trials(&mut self) {
        if self.plan.partitions().is_empty() {
            return;
        }

        let lasting = LastingFaults::choose(&self.plan, &self.servers);
        lasting.indexes().iter().for_each(|index| self.keep_fault(*index));

        self.progress.lasting = lasting;
        self.progress.trial = Some(Trial::Waiting);
    }

    /// Returns whether faults have outlasted the load and are still in place.
    pub(super) fn faults_last(&self) -> bool {
        !self.progress.lasting.indexes().is_empty()
    }

    /// Returns whether a fault has outlasted the load and is still in place.
    pub(super) fn is_kept(&self, index: usize) -> bool {
        self.progress.lasting.indexes().contains(&index)
    }

    /// Advances the trial under way, and checks the claims at its deadline.
    pub(super) fn look_at_progress(&mut self) {
        let Some(trial) = self.progress.trial else { return };
        let now = self.queue.now();

        let is_over = match trial {
            _ if self.phase != Phase::Rest || self.history.lost_metadata => true,
            Trial::Waiting if self.healthy_brokers_run() => return self.start_trial(),
            // Claim L reports a broker that never runs.
            Trial::Waiting => now > self.since + PATIENCE,
            Trial::Running { .. } if self.progress.tasks.open().is_empty() => true,
            Trial::Running { since, mut problem_seen } => {
                if now >= since + WORKS_IN / 2 && self.drop_tasks_in_the_way() {
                    self.restart_probe();
                }
                if now + RETRIES_IN >= since + WORKS_IN && self.reported_problem().is_some() {
                    problem_seen = now;
                }

                self.progress.trial = Some(Trial::Running { since, problem_seen });
                now >= since + WORKS_IN && self.judge_trial(now - since, now - problem_seen)
            }
        };

        if is_over {
            self.end_trial(trial);
        }
    }

    /// Drops the tasks that need not succeed while one that must is still open, and returns whether
    /// there were any. A broker answers in order, so a request that waits in vain holds up all
    /// later ones on its connection.
    fn drop_tasks_in_the_way(&mut self) -> bool {
        let open: Vec<Task> = self.progress.tasks.open().keys().cloned().collect();
        let (demanded, others): (Vec<Task>, Vec<Task>) =
            open.into_iter().partition(|task| self.must_succeed(task));
        if demanded.is_empty() || others.is_empty() {
            return false;
        }

        self.progress.tasks.open().retain(|task, _| demanded.contains(task));
        true
    }

    fn healthy_brokers_run(&self) -> bool {
        let victims = self.progress.lasting.victims();
        let is_excused = |server: &Server| {
            self.watch.damaged[server.id]
                || victims.contains(&server.id) && !self.progress.lasting.is_link()
        };
        self.servers
            .staying()
            .all(|server| is_excused(server) || server.is_up() && !server.is_stopping())
    }

    fn start_trial(&mut self) {
        let Progress { lasting, tasks, .. } = &self.progress;
        *tasks.cut_off() = lasting.victims().first().copied().filter(|_| lasting.is_link());

        self.progress.tasks.forget_records();
        for (topic, index) in self.plan.partitions() {
            self.progress.tasks.add(TopicPartition::new(topic, index), Step::Write);
        }
        self.restart_probe();

        let now = self.queue.now();
        self.progress.trial = Some(Trial::Running { since: now, problem_seen: now });
    }

    fn restart_probe(&mut self) {
        let probe = *self.progress.probe.get_or_insert(self.users.len());
        if probe == self.users.len() {
            let clock = Clock { started_at: 0, drift_ppm: 0, off_ms: 0 };
            let workload = Box::new(ProgressProbe::new(self.progress.tasks.clone()));
            let seed = self.rng.bits();
            self.users.push(User::new(probe, seed, clock, workload, self.plan.metadata_max_age_ms));
        } else {
            self.with_user(probe, |user, outside| user.end(outside));
        }
        self.with_user(probe, |user, outside| user.start(outside));
    }

    /// Judges the open tasks once the deadline has passed. Returns whether the trial is over.
    fn judge_trial(&mut self, age: Moment, healthy_for: Moment) -> bool {
        let open = self.progress.tasks.open().clone();
        let describe = |(task, why): (&Task, &String)| {
            let state = self.partition_state(&task.partition);
            format!(
                "after {} s, {} {:?} fails: {why}; {state:?}",
                age / 1_000_000,
                task.partition,
                task.step
            )
        };
        let demanded = open.iter().find(|(task, _)| self.must_succeed(task)).map(describe);
        let failing = open
            .iter()
            .find(|(task, _)| self.partition_state(&task.partition).is_some())
            .map(describe);
        let Some(failing) = failing else { return true };

        self.progress.applied.insert("L8");
        if let Some(story) = &demanded
            && age >= WORKS_IN + throttled_for(&self.plan)
        {
            let story = format!("{story}; health reports {:?}", self.reported_problem());
            let (claim, says) = self.progress_claim();
            self.watch.breaks(claim, says, story);
        } else if healthy_for >= RETRIES_IN {
            let (claim, says) = HEALTH_SHOWS_OUTAGES;
            self.watch.breaks(claim, says, failing);
        }
        demanded.is_none() && healthy_for == 0
    }

    /// Returns a problem that `quipu cluster health` would report now, if there is one.
    fn reported_problem(&self) -> Option<String> {
        health::problem(&self.servers, self.queue.now())
    }

    fn progress_claim(&self) -> (&'static str, &'static str) {
        if self.faults_last() { WORKS_BESIDE_FAULTS } else { WORKS_AFTER_HEALING }
    }

    /// Ends a trial. After the first one, the lasting faults are healed and the second one begins.
    fn end_trial(&mut self, trial: Trial) {
        let write = |(topic, index)| Task {
            partition: TopicPartition::new(topic, index),
            step: Step::Write,
        };
        let demands = self.plan.partitions().into_iter().any(|of| self.must_succeed(&write(of)));
        if demands && matches!(trial, Trial::Running { .. }) && self.phase == Phase::Rest {
            self.progress.applied.insert(self.progress_claim().0);
        }

        self.progress.tasks.open().clear();
        self.progress.trial = self.faults_last().then_some(Trial::Waiting);
        if self.faults_last() {
            let now = self.queue.now();
            self.watch.trace.say(now, || "the remaining faults are healed".to_string());
            self.since = now;

            let lasting = std::mem::take(&mut self.progress.lasting);
            lasting.indexes().iter().for_each(|index| self.end_kept_fault(*index));
            self.look_at_progress();
        }
    }

    fn partition_state(&self, of: &TopicPartition) -> Option<&PartitionState> {
        self.servers.newest()?.image().topic(&of.topic)?.partitions.get(of.partition as usize)
    }

    /// Returns whether a task needs nothing that the lasting faults take away.
    fn must_succeed(&self, task: &Task) -> bool {
        let victims = self.progress.lasting.victims();
        match self.progress.lasting.is_link() {
            true => victims.iter().all(|end| self.can_do_without(task, &[*end])),
            false => self.can_do_without(task, victims),
        }
    }

    fn can_do_without(&self, task: &Task, victims: &[usize]) -> bool {
        let Some(image) = self.servers.newest().map(Broker::image) else { return false };
        let is_healthy = |id: &BrokerId| {
            let server = self.servers.get(place(*id));
            server.is_some_and(|it| {
                // A copy may wait for every other broker.
                let is_witness = !it.was_copied || !self.faults_last();

                is_witness
                    && !it.is_retired
                    && !self.watch.damaged[it.id]
                    && !victims.contains(&it.id)
            })
        };

        // A voter with another disk has no vote until a majority gives it back.
        let has_majority = |voters: &BTreeMap<BrokerId, DirectoryId>| {
            let votes = voters.iter().filter(|(id, directory)| {
                is_healthy(id)
                    && self.servers[place(**id)]
                        .broker()
                        .is_some_and(|it| it.me().directory == **directory)
            });
            votes.count() * 2 > voters.len()
        };
        let has_quorum =
            has_majority(image.voters()) && self.newer_voters().iter().all(has_majority);
        if self.servers.len() > 1 && !has_quorum {
            return false;
        }

        // A commit begins only after the write and the read, which may take all the time if they
        // are not promised.
        if !self.has_enough_replicas(&task.partition, is_healthy) {
            return false;
        }

        let Step::Commit(group) = task.step else { return true };
        match image.topic(GROUP_OFFSETS) {
            Some(offsets) => {
                let shard =
                    TopicPartition::new(GROUP_OFFSETS, shard_of(group, offsets.partitions.len()));
                self.has_enough_replicas(&shard, is_healthy)
            }
            // Creating it may need all brokers.
            None => {
                image.brokers().keys().all(is_healthy)
                    && !(self.faults_last() && lacks_brokers_for_groups(&self.servers, image))
            }
        }
    }

    /// Returns the voters in records that no broker has applied yet. They count already. Without an
    /// active controller, any log may have them, even committed ones that its broker has not
    /// applied since its start.
    fn newer_voters(&self) -> Vec<BTreeMap<BrokerId, DirectoryId>> {
        let leads =
            |server: &Server| server.broker().and_then(Broker::quorum).is_some_and(|it| it.leads);
        let has_leader = self.servers.iter().any(leads);
        let counts = |server: &&Server| self.servers.len() > 1 && (leads(server) || !has_leader);
        let logs = self
            .servers
            .iter()
            .filter(counts)
            .filter_map(|it| self.watch.models[it.id].logs.get(&LogId::METADATA));

        let applied = self.servers.newest().map_or(0, |broker| broker.metadata_position().0);
        let batches = logs.flat_map(|log| log.batches.iter().filter(|batch| batch.next > applied));
        let records = batches.flat_map(|batch| self.watch.metadata.records(batch));

        records
            .filter_map(|(_, record)| match record {
                MetadataRecord::QuorumFormed { voters, .. } => Some(voters.clone()),
                _ => None,
            })
            .collect()
    }

    /// Returns whether a broker has crashed, or the volume with its log of a partition. A volume
    /// that was away remembers a crash for longer than the first one.
    fn has_crashed(&self, broker: BrokerId, of: &TopicPartition) -> bool {
        let server = &self.servers[place(broker)];
        let volume = server.broker().and_then(|broker| {
            let log = LogId { topic: broker.image().topic(&of.topic)?.id, partition: of.partition };

            Some(broker.placement(log).dir.0).filter(|volume| *volume < server.disk.volumes())
        });

        let remembers = |volume| server.disk.contents(&format!("@{volume}/last-crash")).is_some();
        remembers(0) || volume.is_some_and(remembers)
    }

    /// Returns whether a start has truncated a broker's log of a partition.
    fn has_truncated(&self, broker: BrokerId, of: &TopicPartition) -> bool {
        let dir = format!("{of}-");
        let is_tail = |path: &String| {
            path.starts_with(&dir)
                && [".torn", ".holed", ".damaged"].iter().any(|end| path.ends_with(end))
        };

        self.servers[place(broker)].disk.paths().keys().any(is_tail)
    }

    /// Returns whether the healthy replicas of a partition can commit, and one of them may lead.
    fn has_enough_replicas(
        &self,
        of: &TopicPartition,
        is_healthy: impl Fn(&BrokerId) -> bool,
    ) -> bool {
        let Some(state) = self.partition_state(of) else { return false };
        if self.history.is_impaired(of) {
            return false;
        }

        // The operator comes only once all faults are healed.
        if self.faults_last() && self.needs_operator_for_replaced_disk(of) {
            return false;
        }

        let required = self.servers.min_in_sync(&of.topic).min(state.replicas.len());

        // After a crash, a replica is not promised to lead before its log was compared with another
        // eligible one.
        let eligible = || state.elr.iter().filter(|id| is_healthy(id));
        let is_compared =
            eligible().count() > 1 && eligible().any(|id| !self.has_truncated(*id, of));
        let has_crashed = eligible().all(|id| self.has_crashed(*id, of));
        if state.isr.is_empty()
            && has_crashed
            && !is_compared
            && !state.replicas.iter().all(&is_healthy)
        {
            return false;
        }

        let may_lead = if state.isr.is_empty() { &state.elr } else { &state.isr };
        may_lead.iter().any(&is_healthy)
            && state.replicas.iter().filter(|id| is_healthy(id)).count() >= required
    }
}
