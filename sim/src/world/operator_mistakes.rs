//! Carries out the mistakes of operators. They excuse what the disks lose by them. Records that
//! lost metadata has moved or never known must be kept (S39), but need not be served.

use quipu_client::TopicPartition;
use quipu_core::broker::Broker;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_protocol::ids::{BrokerId, LogId};

use super::drills::try_backup;
use super::event::Event;
use super::replica_convergence::out_of_sync;
use super::server::Server;
use super::{Phase, World};
use crate::claims::of_runs::NO_SPLIT_CLUSTER;
use crate::committed_partitions::{id, place};
use crate::coverage::sometimes;
use crate::disk::SimDisk;
use crate::plan::mistake::{CopyKind, Mistake};

/// The interval at which an operator checks whether the cluster is healthy, in microseconds.
const LOOKS_EVERY: u64 = 500_000;

/// How long a healed cluster may still be moving replicas away from a removed broker, in
/// microseconds.
const REPLACED_IN: u64 = 30_000_000;

/// How long an operator watches a healed cluster before following the advice of its log, in
/// microseconds.
pub(super) const OPERATOR_WAITS: u64 = 15_000_000;

impl World {
    /// Carries out an action of an operator.
    pub(super) fn err(&mut self, index: usize, mistake: &Mistake) {
        match *mistake {
            Mistake::OlderCopy { server, ms, runs, .. } if self.servers[server].is_up() => {
                let marks = self.servers[server].broker().map(|broker| broker.me().runs);
                self.servers[server].copied_marks = marks.unwrap_or_default();
                if !runs {
                    self.kill(server, false, 100);
                }
                self.servers[server].disk.keep_image();
                self.end_fault_in(index, ms);
            }
            Mistake::CopyInTwoPasses { server, ms, .. } => {
                self.servers[server].copy_journal();
                self.end_fault_in(index, ms);
            }
            Mistake::ShorterList { server, lacks, down_ms } => {
                self.start_with_less(server, lacks, down_ms)
            }
            Mistake::WrongClock { server, by_ms } => {
                self.servers[server].clock.off_ms += by_ms;
                self.history.has_wrong_clock = true;
            }
            Mistake::ReplaceDisks { down_ms } => self.replace_disk(0, down_ms),
            Mistake::ReplaceBroker { old } => self.retire(old),
            Mistake::CopyDirectories { ref servers, kind, down_ms } => {
                for &server in servers {
                    self.kill(server, false, down_ms);
                    self.make_copy(server, kind);
                }
            }
            Mistake::LoseMajority { ref lost, recovering, down_ms } => {
                self.lose_majority(lost, recovering, down_ms)
            }
            Mistake::Absence { server, ms } => self.kill(server, false, ms),
            Mistake::BackUp { server, down_ms } => {
                self.kill(server, false, down_ms);
                self.servers[server].disk.keep_image();
                self.watch.backed_up(server);
            }
            Mistake::RestoreBackups { kind } => self.restore_backups(kind),
            Mistake::TryBackup { server, kind } => {
                let now = self.queue.now();

                try_backup(&self.plan, &self.servers[server], kind, now, &mut self.watch);
            }
            Mistake::NeedlessRecovery { server, down_ms } => {
                self.servers[server].flags.recover_quorum = true;
                self.kill(server, false, down_ms);
            }
            Mistake::NeedlessSalvage { server, down_ms } => {
                let partitions = self.plan.partitions().into_iter();

                self.servers[server].flags.salvage =
                    partitions.map(|(topic, index)| format!("{topic}-{index}")).collect();
                self.kill(server, false, down_ms);
            }
            Mistake::DifferingSetting { server, ref config, down_ms } => {
                self.servers[server].configs.push(config.clone());
                self.kill(server, false, down_ms);
            }
            Mistake::LeftOutSettings { ref servers, ref names, down_ms } => {
                for &server in servers {
                    self.servers[server].left_out_configs.clone_from(names);
                    self.kill(server, false, down_ms);
                }
            }
            Mistake::OlderCopy { .. } => {}
        }
    }

    /// Returns whether a mistake has to wait for the safeguards against it: all brokers must have
    /// registered with this release.
    pub(super) fn is_too_early_for(&self, mistake: &Mistake) -> bool {
        let has_all = |image: &MetadataImage| {
            let brokers = image.brokers();
            let has_reported = |id| image.safeguards().settings.of(id).is_some();

            brokers.len() == self.servers.len()
                && brokers.iter().all(|(id, it)| it.endpoints.is_empty() || has_reported(*id))
        };

        match mistake {
            Mistake::Absence { .. }
            | Mistake::CopyInTwoPasses { .. }
            | Mistake::ShorterList { .. }
            | Mistake::ReplaceDisks { .. }
            | Mistake::ReplaceBroker { .. } => false,
            // A single broker has stored what it is to remember before it serves.
            Mistake::LeftOutSettings { .. } if self.servers.len() == 1 => {
                !self.servers.brokers().any(Broker::is_ready)
            }
            Mistake::RestoreBackups { .. } => {
                self.struck.get("backup") != Some(&(self.servers.len() as u64))
            }
            _ => !self.servers.newest().is_some_and(|broker| has_all(broker.image())),
        }
    }

    fn make_copy(&mut self, server: usize, kind: CopyKind) {
        if kind != CopyKind::Snapshot {
            self.servers[server].was_copied = true;
            self.watch.metadata.copies.insert(server);
        }

        match kind {
            CopyKind::Snapshot => {}
            CopyKind::DeclaredSnapshot => self.servers[server].flags.restored = true,
            CopyKind::Files => self.servers[server].disk.renew_identities(),
        }
    }

    fn restore_backups(&mut self, kind: CopyKind) {
        self.history.backed_up = self.watch.owed_by_backups().collect();
        if self.history.backed_up.values().any(|end| *end > 0) {
            sometimes("operators: a restored partition must be served");
        }

        for server in 0..self.servers.len() {
            let down_ms = 10 + self.rng.below(2_000);

            self.kill(server, true, down_ms);
            self.watch.destroy(server, SimDisk::roll_back);
            self.make_copy(server, kind);
            self.watch.damage(server);
            self.has_less(server);
        }

        self.watch.metadata.torn = true;
    }

    /// Returns whether an operator has recovered the cluster, and a broker does not serve yet.
    pub(super) fn is_recovering(&self) -> bool {
        let serves = |server: &Server| server.broker().is_some_and(Broker::is_ready);

        ["majority lost", "backups restored"].iter().any(|name| self.struck.contains_key(name))
            && !self.servers.iter().all(serves)
    }

    /// Follows the advice of a cluster that has lost data, and has had no controller since the healing.
    pub(super) fn help_quorum(&mut self) {
        let has_waited = self.queue.now() > self.since.max(self.last_start) + OPERATOR_WAITS;
        if !has_waited || self.quorum_leader().is_some() || !self.watch.damaged.contains(&true) {
            return;
        }

        let voters: Vec<usize> =
            self.servers.iter().filter(|it| it.is_listed()).map(|it| it.id).collect();

        // A node that knows a newer run of the only voter has come after that one's wait.
        if let [only] = voters[..]
            && self.struck.contains_key("backups restored")
            && !std::mem::replace(&mut self.servers[only].flags.recover_quorum, true)
        {
            self.stop(only, 100);
        }

        // The first leader has lost its metadata before it committed anything. The model of the
        // metadata has no records of a single broker.
        let has_committed = self.servers.len() == 1 || self.watch.metadata.end() > 0;
        if !has_committed && !std::mem::replace(&mut self.has_begun_anew, true) {
            self.strike_all(false, 100);

            for server in 0..self.servers.len() {
                if self.has_vital_damage[server] {
                    self.wipe(server);
                }
            }
        }
    }

    fn lose_majority(&mut self, lost: &[usize], recovering: usize, down_ms: u64) {
        self.kill(recovering, false, 100);
        self.servers[recovering].flags.recover_quorum = true;

        for &server in lost {
            self.kill(server, true, down_ms);
            self.wipe(server);
        }

        self.watch.metadata.recovers_from(recovering);

        // Lost metadata may have moved the logs of the others. Those are only set aside then.
        if self.watch.metadata.torn {
            for server in
                (0..self.servers.len()).filter(|at| *at != recovering && !lost.contains(at))
            {
                self.has_less(server);
            }
        }
    }

    /// Starts a broker on a copy of its directory.
    pub(super) fn start_on_copy(&mut self, server: usize, kind: CopyKind, down_ms: u64) {
        let copied = std::mem::take(&mut self.servers[server].copied_marks);
        let voters =
            self.servers.newest().map(|broker| broker.image().voters().clone()).unwrap_or_default();
        let knows = |at: usize| {
            let newest = self.servers[at].broker().and_then(|b| b.image().newest_mark(id(server)));
            newest.is_some_and(|newest| !copied.contains(&newest))
        };
        let ignorant =
            voters.keys().filter(|voter| **voter == id(server) || !knows(place(**voter)));
        let is_unnoticed = kind == CopyKind::Snapshot
            && (voters.is_empty() || ignorant.count() > voters.len() / 2);

        let mut logs = self.watch.damaged_logs(server);

        self.kill(server, true, down_ms);
        self.watch.destroy(server, SimDisk::roll_back);
        self.make_copy(server, if is_unnoticed { CopyKind::DeclaredSnapshot } else { kind });
        self.has_less(server);

        // Unless a mark gives it away, the copy stays eligible, and elections compare it.
        if self.servers[server].was_copied {
            logs.retain(|log| !self.watch.models[server].logs.contains_key(log));
            logs.extend(self.watch.models[server].logs.keys());

            for log in logs {
                self.watch.shorten_log(server, log);
            }
        }
    }

    /// Restarts a broker with a list that lacks a voter. The broker must not run.
    fn start_with_less(&mut self, server: usize, lacks: usize, down_ms: u64) {
        let knows = |broker: &Broker| broker.image().voters().contains_key(&id(lacks));
        if self.servers[server].broker().is_some_and(knows) {
            self.servers[server].leaves_out = Some(lacks);
            self.kill(server, false, down_ms);
        }
    }

    /// Checks claim P12. A broker that has lost its metadata learns only from its cluster that its list
    /// is too short, and the operator corrects it then.
    pub(super) fn check_voter_list(&mut self, server: usize) {
        if !self.servers[server].runs_apart() {
            return;
        }

        if self.watch.damaged_anywhere[server] {
            self.kill(server, false, 100);
        } else {
            let story = format!("broker {} runs, and its list lacks a voter", server + 1);
            let (claim, says) = NO_SPLIT_CLUSTER;
            self.watch.breaks(claim, says, story);
        }
    }

    /// Replaces the disk of a broker with an empty one, once the cluster is healthy, and then
    /// continues with the next broker.
    pub(super) fn replace_disk(&mut self, server: usize, down_ms: u64) {
        if self.phase != Phase::Load || server == self.servers.len() {
            return;
        }
        let is_well = self.is_well();
        if is_well {
            self.kill(server, true, down_ms);
            self.watch.destroy(server, SimDisk::wipe);
            self.servers[server].wipes += 1;
            self.has_less(server);
        }
        let next = server + usize::from(is_well);
        self.queue.plan_in(LOOKS_EVERY, Event::ReplaceDisk { server: next, down_ms });
    }

    /// Removes a broker permanently, once the cluster is healthy.
    pub(super) fn retire(&mut self, server: usize) {
        if self.phase != Phase::Load {
            return;
        }
        if !self.is_well() {
            return self.queue.plan_in(LOOKS_EVERY, Event::Retire { server });
        }
        self.kill(server, true, 0);
        self.servers[server].is_retired = true;
        self.watch.destroy(server, SimDisk::wipe);
        self.has_less(server);
        self.history.retired = Some(id(server).0);
    }

    /// Records that a disk has lost data, and that the cluster knows it. Records that were only on
    /// this disk may be lost.
    pub(super) fn has_less(&mut self, server: usize) {
        let now = self.queue.now();
        self.watch.trace.say(now, || format!("the disk of broker {} has lost records", server + 1));
        self.watch.aged(server);
    }

    /// Marks the partitions that wait for a broker which was removed permanently: they have too few
    /// replicas to commit, or their election needs it. Only an operator can end that. None of their
    /// records is excused.
    pub(super) fn give_up_on_retired_replicas(&mut self) {
        let Some(retired) = self.history.retired.map(BrokerId) else { return };
        let Some(newest) =
            self.servers.newest().filter(|_| self.queue.now() > self.since + REPLACED_IN)
        else {
            return;
        };

        let knows_end = |log: LogId, leader: BrokerId| {
            self.servers[place(leader)].broker().is_some_and(|broker| broker.knows_end(log))
        };

        let mut waiting = Vec::new();
        for (topic, index, state) in newest.image().partitions() {
            let log = LogId { topic: topic.id, partition: index };
            if !state.replicas.contains(&retired) {
                continue;
            }

            // A replica stays eligible only as long as nothing can be committed without it.
            // `min.insync.replicas` may also have been raised after it left.
            let is_needed = state.elr.contains(&retired)
                || self.servers.min_in_sync(&topic.name) >= state.replicas.len().max(2);

            if is_needed || !state.leader.is_some_and(|id| knows_end(log, id)) {
                waiting.push(TopicPartition::new(topic.name.as_str(), index));
            }
        }

        self.history.impaired.extend(waiting);
    }

    /// Returns whether `quipu cluster health` would find nothing: every voter's vote is for its
    /// current disk, and all replicas are in sync.
    fn is_well(&self) -> bool {
        let Some(newest) = self.servers.newest() else { return false };
        let image = newest.image();
        self.servers.staying().all(|server| {
            let Some(broker) = server.broker().filter(|broker| broker.is_ready()) else {
                return false;
            };
            let vote = image.voters().get(&id(server.id));
            image.is_active(id(server.id))
                && (!server.is_listed() || vote == Some(&broker.me().directory))
        }) && out_of_sync(&self.servers, &self.history).is_none()
    }
}
