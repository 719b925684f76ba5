//! The committed records of all partitions as the claims model them, and the replicas that must
//! have them.

use std::collections::{BTreeMap, BTreeSet};

use quipu_metadata::cluster::partition::PartitionState;
use quipu_protocol::ids::{BrokerId, LogId, Offset, TopicId};
use quipu_step::interface::{Effect, Note};
use quipu_storage::ops::StoreOp;

use crate::backups::Backups;
use crate::batch::Written;
use crate::intact_replicas::IntactReplicas;
use crate::log_model::BrokerModel;
use crate::scene::Scene;
use crate::trace::Trace;

/// The committed records of one partition.
#[derive(Clone, Debug, Default)]
pub struct CommittedPartition {
    /// The batches that its leaders reported as committed, in order, each with the leader epoch at
    /// that time.
    pub committed: Vec<(Written, i32)>,
    /// Its newest committed metadata.
    pub state: Option<PartitionState>,
    /// True once all brokers of its ISR and ELR have lost their disks, or an operator has requested
    /// an unclean election. Nothing is claimed about the partition any more.
    pub lost: bool,
    /// True once it was lost with disks, not by an unclean election.
    pub lost_with_disks: bool,
    /// True once its topic is deleted in the newest metadata. A broker that has read of the
    /// deletion removes replicas that other brokers still consider in sync.
    pub deleted: bool,
    /// The offset below which some broker has compacted the log.
    pub compacted: i64,
    /// The brokers whose disks were emptied since the runs that `state` speaks of.
    pub emptied: BTreeSet<BrokerId>,
}

impl CommittedPartition {
    /// Returns whether a replica may have `found` where `written` was committed. Compaction may
    /// have left less of either.
    pub fn may_be(&self, written: &Written, found: Option<&Written>) -> bool {
        let is_left = |found: &Written| found.is_left_of(written) || written.is_left_of(found);
        found == Some(written) || written.next <= self.compacted && found.is_none_or(is_left)
    }

    /// Returns the offset after the last committed record.
    pub fn end(&self) -> i64 {
        self.committed.last().map_or(0, |(batch, _)| batch.next)
    }

    /// Returns whether a newer leader epoch than this one is known.
    pub fn is_past(&self, epoch: i32) -> bool {
        self.state.as_ref().is_some_and(|state| state.leader_epoch.0 > epoch)
    }
}

/// The committed records of all partitions, and the losses of data on brokers' disks.
pub struct CommittedPartitions {
    by_log: BTreeMap<LogId, CommittedPartition>,
    /// The partitions that were lost with disks. Every step reads them, and a run may have
    /// thousands of others.
    lost_with_disks: BTreeSet<LogId>,
    /// The names of the topics that have had committed records.
    topic_names: BTreeMap<TopicId, String>,
    looked: Vec<Offset>,
    /// The newest committed metadata position that any broker has reached.
    newest: Offset,
    /// The incarnations under which each broker had registered before its disk was emptied.
    /// Metadata about them no longer applies.
    emptied: Vec<BTreeSet<u64>>,
    /// The incarnations of each broker in the metadata of any broker. They are collected, since the
    /// broker looked at last may lag behind.
    runs: Vec<BTreeSet<u64>>,
    /// True once committed metadata was lost. Nothing is claimed about any partition then.
    pub forgot: bool,
    /// The intact replicas of each partition.
    pub replicas: IntactReplicas,
    pub(crate) backups: Backups,
}

impl CommittedPartitions {
    /// Creates an empty model for this many brokers.
    pub fn new(servers: usize) -> CommittedPartitions {
        CommittedPartitions {
            by_log: BTreeMap::new(),
            lost_with_disks: BTreeSet::new(),
            topic_names: BTreeMap::new(),
            looked: vec![Offset(-1); servers],
            newest: Offset(0),
            emptied: vec![BTreeSet::new(); servers],
            runs: vec![BTreeSet::new(); servers],
            forgot: false,
            replicas: IntactReplicas::default(),
            backups: Backups::default(),
        }
    }

    /// Returns a partition, or `None` if nothing is claimed about it any more.
    pub fn get(&self, log: LogId) -> Option<&CommittedPartition> {
        let is_claimed = !self.forgot && self.replicas.exposed_from(log).is_none();

        self.by_log
            .get(&log)
            .filter(|partition| is_claimed && !partition.lost && !partition.deleted)
    }

    /// Returns the name of a topic that has had committed records, if committed metadata was lost.
    /// No broker may know the topic then.
    pub(crate) fn forgotten_name(&self, topic: TopicId) -> Option<&String> {
        self.topic_names.get(&topic).filter(|_| self.forgot)
    }

    /// Returns whether the newest metadata lets a broker keep its replica of a partition.
    pub(crate) fn is_to_keep(&self, log: LogId, server: usize) -> bool {
        let state = self.by_log.get(&log).and_then(|partition| partition.state.as_ref());

        state.is_none_or(|state| state.target_replicas().contains(&id(server)))
    }

    /// Returns whether committed records of any partition may be lost.
    pub fn has_losses(&self) -> bool {
        self.forgot || self.impaired().next().is_some()
    }

    /// Returns the partitions that have had a committed record without an intact replica, or only
    /// emptied disks in sync.
    pub fn impaired(&self) -> impl Iterator<Item = LogId> + '_ {
        self.lost_with_disks().chain(self.replicas.exposed())
    }

    /// Returns whether the metadata of the broker in `scene` still refers to the disk that `server`
    /// had before it was emptied.
    pub fn means_emptied(&self, scene: &Scene<'_>, server: usize) -> bool {
        let registered = scene.broker.image().brokers().get(&id(server));
        registered.is_some_and(|r| self.emptied[server].contains(&r.incarnation))
    }

    /// Records that a disk was emptied. Records that only this broker had to keep may be lost.
    pub fn emptied(&mut self, server: usize) {
        self.emptied[server].clone_from(&self.runs[server]);
        self.replicas.emptied(server);
        let keeps = |state: &PartitionState, other: bool| {
            state.isr.iter().chain(&state.elr).any(|b| (*b == id(server)) != other)
        };
        for (log, partition) in &mut self.by_log {
            let alone = partition
                .state
                .as_ref()
                .is_none_or(|state| keeps(state, false) && !keeps(state, true));
            partition.emptied.insert(id(server));
            partition.lost_with_disks |= alone;
            partition.lost |= alone;
            self.lost_with_disks.extend(alone.then_some(*log));
        }
    }

    /// Records that a broker's directory is backed up.
    pub(crate) fn backed_up(&mut self, server: usize) {
        let states = self.by_log.iter().filter_map(|(log, it)| Some((*log, it.state.as_ref()?)));

        self.backups.taken(states, |log| self.replicas.held(log, server));
    }

    /// Records that an operator has requested an unclean election. Committed records may be lost.
    pub fn let_go(&mut self, log: LogId) {
        self.by_log.entry(log).or_default().lost = true;
    }

    /// Returns whether nothing is claimed about a partition any more.
    pub fn is_lost(&self, log: LogId) -> bool {
        self.by_log.get(&log).is_some_and(|partition| partition.lost)
    }

    /// Returns the partitions that were lost with disks.
    pub fn lost_with_disks(&self) -> impl Iterator<Item = LogId> + '_ {
        self.lost_with_disks.iter().copied()
    }

    /// Records the batches that a broker reports as committed in a partition that it leads.
    pub fn told(&mut self, scene: &Scene<'_>, model: &BrokerModel, effect: &Effect) {
        if let Effect::Store { op, .. } = effect {
            match op {
                StoreOp::Replace { log, with } => self.compacted(*log, with.end.0),
                StoreOp::Remove { log } | StoreOp::SetAside { log } => {
                    self.replicas.removed(*log, scene.server)
                }
                StoreOp::BeginCopy { log } => self.replicas.set_copying(*log, scene.server, true),
                StoreOp::AbandonCopy { log } => {
                    self.replicas.set_copying(*log, scene.server, false)
                }
                _ => {}
            }
        }

        if let Effect::Placed { log, dir: None } = effect {
            self.replicas.removed(*log, scene.server);
        }

        let Effect::Note(Note::Committed { log: of, high }) = effect else { return };
        if *of == LogId::METADATA || !scene.broker.leads(*of) {
            return;
        }

        if let Some(topic) = scene.broker.image().topic_by_id(of.topic) {
            self.topic_names.entry(of.topic).or_insert_with(|| topic.name.clone());
        }

        let isr = scene.broker.image().partition(*of).into_iter().flat_map(|state| &state.isr);

        // The leader may be the last to learn that a reassignment has removed some of them.
        let newest = self.by_log.get(of).and_then(|partition| partition.state.as_ref());
        let assigned = isr.filter(|b| newest.is_none_or(|state| state.replicas.contains(b)));
        let holders: Vec<usize> =
            assigned.map(|b| place(*b)).filter(|at| !self.means_emptied(scene, *at)).collect();
        self.replicas.committed(*of, high.0, holders.into_iter());
        if self.replicas.is_damaged(*of, scene.server) {
            return;
        }

        let (Some(log), Some(epoch)) = (model.logs.get(of), epoch_of(scene, *of)) else { return };
        let partition = self.by_log.entry(*of).or_default();
        let from = log.batches.partition_point(|b| b.base < partition.end());
        let more = log.batches[from..].iter().take_while(|b| b.next <= high.0);
        partition.committed.extend(more.map(|batch| (*batch, epoch)));
    }

    /// Forgets the committed batches that a broker has compacted: whoever copies its log gets what
    /// is left of them.
    fn compacted(&mut self, log: LogId, below: i64) {
        if let Some(partition) = self.by_log.get_mut(&log) {
            let end = partition.end();
            partition.committed.retain(|(batch, _)| batch.next > below || batch.next == end);
            partition.compacted = partition.compacted.max(below);
        }
    }

    /// Returns whether a broker has newer metadata than at the last check.
    pub fn has_news(&self, scene: &Scene<'_>) -> bool {
        self.looked[scene.server] != scene.broker.metadata_position()
    }

    /// Records the metadata that a broker has reached. `damaged` says of each broker whether its
    /// disk has lost data.
    pub fn stepped(&mut self, scene: &Scene<'_>, damaged: &[bool], trace: &Trace) {
        self.looked[scene.server] = scene.broker.metadata_position();
        for (server, runs) in self.runs.iter_mut().enumerate() {
            runs.extend(scene.broker.image().brokers().get(&id(server)).map(|r| r.incarnation));
        }
        let brokers = scene.broker.image().brokers();
        let means_emptied = |b: &BrokerId| {
            brokers
                .get(b)
                .is_some_and(|registered| self.emptied[place(*b)].contains(&registered.incarnation))
        };
        for (topic, index, state) in scene.broker.image().partitions() {
            let log = LogId { topic: topic.id, partition: index };
            let partition = self.by_log.entry(log).or_default();
            if partition
                .state
                .as_ref()
                .is_none_or(|known| known.partition_epoch < state.partition_epoch)
            {
                // An election shows nothing about a log. A leader adds only replicas that have
                // caught up.
                let before = partition.state.as_ref().filter(|before| before.leader.is_some());
                let has_joined =
                    |b: &&BrokerId| before.is_some_and(|before| !before.isr.contains(b));
                for joined in state.isr.iter().filter(has_joined).filter(|b| !means_emptied(b)) {
                    self.replicas.joined(log, place(*joined));
                }

                let assigned = partition.state.iter().flat_map(|before| &before.replicas);
                for gone in assigned.filter(|b| !state.replicas.contains(b)) {
                    self.replicas.unassigned(log, place(*gone));
                }

                let was_emptied = |b: &BrokerId| partition.emptied.contains(b);
                let moved = moves(partition.state.as_ref(), state, means_emptied)
                    || partition
                        .state
                        .as_ref()
                        .is_some_and(|from| was_left_alone(from, state, was_emptied));
                let moved =
                    moved || is_disowned(partition.state.as_ref(), state, |b| damaged[place(*b)]);
                partition.lost_with_disks |= moved;
                partition.lost |= moved;
                self.lost_with_disks.extend(moved.then_some(log));
                self.backups.changed(log, state);
                partition.state = Some(state.clone());
                partition.emptied = state.isr.iter().copied().filter(means_emptied).collect();
                trace.add(|| {
                    format!("committed: {}-{index}: {}", topic.name, partition_state(state))
                });
            }
        }
        if scene.broker.metadata_position() >= self.newest {
            self.newest = scene.broker.metadata_position();
            self.strike_out(|log| scene.broker.image().partition(log).is_none());
        }
    }

    /// Marks the partitions whose topics are deleted in the newest metadata.
    fn strike_out(&mut self, is_gone: impl Fn(LogId) -> bool) {
        self.by_log.iter_mut().for_each(|(log, partition)| partition.deleted |= is_gone(*log));
    }

    /// Records that a process has ended. The metadata of the next process is checked from the
    /// start.
    pub fn ended(&mut self, server: usize) {
        self.looked[server] = Offset(-1);
        self.replicas.ended(server);
    }
}

/// Returns whether a partition was created on, or moved to, only disks that had just been emptied,
/// or whether only these are left in sync. No broker could know that yet.
fn moves(
    from: Option<&PartitionState>,
    to: &PartitionState,
    means_emptied: impl Fn(&BrokerId) -> bool,
) -> bool {
    let keeps =
        |state: &PartitionState| state.isr.iter().chain(&state.elr).copied().collect::<Vec<_>>();
    let drops = from.is_none_or(|from| from.replicas.iter().any(|b| !to.replicas.contains(b)));
    let left = keeps(to);
    let shrinks =
        from.is_some_and(|from| !left.is_empty() && !keeps(from).iter().all(&means_emptied));
    (drops || shrinks) && left.iter().all(means_emptied)
}

/// Returns whether only an emptied disk was in sync in a state between these two. No broker shows
/// that state if it is committed together with the registration that reports the loss.
fn was_left_alone(
    from: &PartitionState,
    to: &PartitionState,
    was_emptied: impl Fn(&BrokerId) -> bool,
) -> bool {
    let may_be_last = |broker: &&BrokerId| to.last_known_elr.iter().all(|last| last == *broker);
    let skips = to.partition_epoch > from.partition_epoch + 1;

    skips
        && to.isr.is_empty()
        && to.elr.is_empty()
        && from.isr.iter().filter(may_be_last).any(was_emptied)
}

/// Returns whether no replica may lead any more, after only damaged disks could: their brokers have
/// found out that they run on older copies. States that no broker has shown may have left one alone.
fn is_disowned(
    from: Option<&PartitionState>,
    to: &PartitionState,
    is_damaged: impl Fn(&BrokerId) -> bool,
) -> bool {
    let has_nobody = to.isr.is_empty() && to.elr.is_empty() && to.last_known_elr.is_empty();

    match from {
        Some(from) => {
            let mut keepers = from.isr.iter().chain(&from.elr).peekable();
            let skips = to.partition_epoch > from.partition_epoch + 1;

            has_nobody
                && keepers.peek().is_some()
                && if skips { keepers.any(is_damaged) } else { keepers.all(is_damaged) }
        }
        None => has_nobody && to.replicas.iter().all(is_damaged),
    }
}

/// Describes the state of a partition.
pub(crate) fn partition_state(state: &PartitionState) -> String {
    let list = |ids: &[BrokerId]| ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let leader = state.leader.map_or("no leader".to_string(), |leader| format!("leader {leader}"));
    let mut told = format!("{leader} in epoch {}, isr {}", state.leader_epoch, list(&state.isr));
    for (name, ids) in [
        ("elr", &state.elr),
        ("last leader", &state.last_known_elr),
        ("adding", &state.adding),
        ("removing", &state.removing),
    ] {
        if !ids.is_empty() {
            told.push_str(&format!(", {name} {}", list(ids)));
        }
    }
    format!("{told}, replicas {}, partition epoch {}", list(&state.replicas), state.partition_epoch)
}

/// Returns the leader epoch of a partition in a broker's metadata.
pub fn epoch_of(scene: &Scene<'_>, log: LogId) -> Option<i32> {
    scene.broker.image().partition(log).map(|state| state.leader_epoch.0)
}

/// Returns the id of the broker at an index.
pub fn id(server: usize) -> BrokerId {
    BrokerId(server as i32 + 1)
}

/// Returns the index of a broker.
pub fn place(id: BrokerId) -> usize {
    id.0 as usize - 1
}

#[cfg(test)]
mod tests {
    use quipu_protocol::ids::{LeaderEpoch, TopicId};

    use super::*;

    const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };

    fn partitions(isr: &[i32], elr: &[i32]) -> CommittedPartitions {
        let ids = |list: &[i32]| list.iter().copied().map(BrokerId).collect::<Vec<_>>();
        let state = PartitionState {
            isr: ids(isr),
            elr: ids(elr),
            leader_epoch: LeaderEpoch(4),
            ..PartitionState::new(&ids(&[1, 2, 3]), |_| true)
        };
        let mut partitions = CommittedPartitions::new(3);
        partitions.by_log.insert(
            LOG,
            CommittedPartition { state: Some(state), ..CommittedPartition::default() },
        );
        partitions
    }

    #[test]
    fn only_records_of_an_emptied_disk_are_lost() {
        let lost = |isr: &[i32], elr: &[i32], emptied: usize| {
            let mut partitions = partitions(isr, elr);
            partitions.emptied(emptied);
            partitions.get(LOG).is_none()
        };
        assert!(lost(&[2], &[], 1));
        assert!(!lost(&[2, 3], &[], 1) && !lost(&[2], &[3], 1) && !lost(&[3], &[], 1));
    }

    #[test]
    fn topic_is_forgotten_only_with_committed_metadata() {
        let mut partitions = partitions(&[2], &[]);
        partitions.topic_names.insert(LOG.topic, "t".into());
        partitions.emptied(1);
        assert_eq!(partitions.forgotten_name(LOG.topic), None);

        partitions.forgot = true;
        assert_eq!(partitions.forgotten_name(LOG.topic), Some(&"t".to_string()));
        assert_eq!(partitions.forgotten_name(TopicId([8; 16])), None);
    }

    #[test]
    fn records_moved_to_an_emptied_disk_are_lost() {
        let ids = |list: &[i32]| list.iter().copied().map(BrokerId).collect::<Vec<_>>();
        let state = |replicas: &[i32]| PartitionState::new(&ids(replicas), |_| true);
        let is_emptied = |b: &BrokerId| *b == BrokerId(1);
        assert!(moves(Some(&state(&[1, 2, 3])), &state(&[1]), is_emptied));
        assert!(moves(None, &state(&[1]), is_emptied));
        assert!(!moves(Some(&state(&[1, 2, 3])), &state(&[1, 2]), is_emptied));
        assert!(!moves(Some(&state(&[1])), &state(&[1]), is_emptied));
        let in_sync = |isr: &[i32]| PartitionState { isr: ids(isr), ..state(&[1, 2]) };
        assert!(
            moves(Some(&in_sync(&[1, 2])), &in_sync(&[1]), is_emptied),
            "the other was fenced first"
        );
        assert!(!moves(Some(&in_sync(&[1, 2])), &in_sync(&[2]), is_emptied));
    }

    #[test]
    fn skipped_state_with_only_an_emptied_disk_counts() {
        let both = PartitionState::new(&[BrokerId(1), BrokerId(2)], |_| true);
        let is_lost = |changes, last| {
            let (partition_epoch, last_known_elr) =
                (both.partition_epoch + changes, vec![BrokerId(last)]);
            let to =
                PartitionState { isr: Vec::new(), partition_epoch, last_known_elr, ..both.clone() };
            was_left_alone(&both, &to, |b| *b == BrokerId(1))
        };
        assert!(is_lost(2, 1) && !is_lost(1, 1) && !is_lost(2, 2));
    }

    #[test]
    fn deleted_topic_is_not_checked() {
        let mut partitions = partitions(&[1], &[]);
        partitions.strike_out(|log| log != LOG);
        assert!(partitions.get(LOG).is_some());
        partitions.strike_out(|log| log == LOG);
        partitions.strike_out(|_| false);
        assert!(partitions.get(LOG).is_none());
    }

    #[test]
    fn past_epochs_are_checked_until_metadata_is_lost() {
        let mut partitions = partitions(&[1], &[]);
        assert!(partitions.get(LOG).is_some_and(|partition| partition.is_past(3)
            && !partition.is_past(4)
            && partition.end() == 0));
        partitions.forgot = true;
        assert!(partitions.get(LOG).is_none());
    }
}
