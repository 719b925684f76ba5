//! Tells the claims what damaged disks and unclean elections excuse.

use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_client::TopicPartition;
use quipu_protocol::ids::LogId;

use super::Watch;
use crate::claims::state::last_copies_stay::{self, Census};
use crate::disk::SimDisk;
use crate::scene::Scene;

impl Watch {
    /// Checks claim S39.
    pub(crate) fn check_last_copies(&mut self) {
        if let Some(verdict) = self.last_copies.check(&self.disks) {
            self.applied.insert(last_copies_stay::CLAIM.0);
            self.check(last_copies_stay::CLAIM, verdict);
        }
    }

    /// Lets a fault destroy data on a broker's disk. Claim S39 blames the brokers for all other losses.
    pub(crate) fn destroy(&mut self, server: usize, fault: impl FnOnce(&SimDisk)) {
        self.check_last_copies();

        let before: Vec<Census> = self.disks.iter().map(Census::of_lasting).collect();
        let stays = |log, server| self.partitions.is_to_keep(log, server);

        fault(&self.disks[server]);
        self.last_copies.forget_destroyed(&before, &self.disks, stays);
    }

    /// Cuts the power of a disk. That excuses only the batches whose synced copies a fault has destroyed.
    pub(crate) fn lose_power(&mut self, disk: &SimDisk) {
        if !self.last_copies.has_exposed() {
            return disk.lose_power();
        }
        self.check_last_copies();

        let before: Vec<Census> = self.disks.iter().map(Census::of_lasting).collect();

        disk.lose_power();
        self.last_copies.forget_exposed(&before, &self.disks);
    }

    /// Records that a broker's directory is backed up.
    pub(crate) fn backed_up(&mut self, server: usize) {
        self.partitions.backed_up(server);
    }

    /// Returns the partitions of the load that a restore of all backups must serve, each with the end
    /// of the records that it owes.
    pub(crate) fn owed_by_backups(&self) -> impl Iterator<Item = (TopicPartition, i64)> + '_ {
        let owed = self.partitions.backups.owed();

        owed.filter_map(|(log, end)| Some((self.last_copies.partition_of_load(log)?, end)))
    }

    /// Records that any data on a broker's disk may be damaged.
    pub fn damage(&mut self, server: usize) {
        self.damaged[server] = true;
        self.damaged_anywhere[server] = true;
        self.metadata.damaged(server, false);
        for claim in &mut self.claims {
            claim.damaged(server);
            claim.forgets(server);
        }
    }

    /// Records that one of a broker's disks is replaced.
    pub(crate) fn replace_disk(&mut self) {
        self.claims.iter_mut().for_each(|claim| claim.disk_replaced());
    }

    /// Records that a file of one log was damaged. The claims go on checking the broker's other
    /// logs and its metadata.
    pub fn damage_within(&mut self, server: usize, log: LogId) {
        self.damaged[server] = true;
        self.models[server].damaged.insert(log);
        self.claims.iter_mut().for_each(|claim| claim.log_damaged(server));
    }

    /// Records that the damage has struck a broker's log of this partition.
    pub fn damage_log(&mut self, server: usize, log: LogId) {
        self.partitions.replicas.damaged(log, server);
    }

    /// Records that a broker's log of this partition has lost its end, while it is down.
    pub fn shorten_log(&mut self, server: usize, log: LogId) {
        self.damage_within(server, log);
        self.partitions.replicas.shortened(log, server);
    }

    /// Returns whether a broker's log of this partition is damaged, and was not copied again since.
    pub fn is_log_damaged(&self, server: usize, log: LogId) -> bool {
        self.partitions.replicas.is_damaged(log, server)
    }

    /// Returns whether a broker's log of this partition has only lost its end.
    pub(crate) fn is_log_shortened(&self, server: usize, log: LogId) -> bool {
        self.partitions.replicas.is_shortened(log, server)
    }

    /// Returns a broker's logs that are damaged, or missing since its disk has lost them.
    pub(crate) fn damaged_logs(&self, server: usize) -> Vec<LogId> {
        self.partitions.replicas.damaged_on(server).collect()
    }

    /// Tells the claims that a partition, or the metadata, was left without an intact replica.
    pub fn impair(&mut self, topic: &str, log: LogId) {
        for claim in &mut self.claims {
            claim.lost(log);
            claim.impaired(topic);
        }
    }

    /// Records that an operator requests an unclean election. Committed records of that partition
    /// may be lost.
    pub fn let_go(&mut self, log: LogId) {
        self.partitions.let_go(log);
        self.claims.iter_mut().for_each(|claim| claim.let_go(log));
        for model in self.models.iter_mut().filter_map(|model| model.logs.get_mut(&log)) {
            model.committed = model.start;
        }
    }

    /// Returns whether committed records of a partition may be lost.
    pub fn is_let_go(&self, log: LogId) -> bool {
        self.partitions.is_lost(log)
    }

    /// Returns the impaired partitions of a cluster. Each has its topic, and the first offset that
    /// may be lost, if any may.
    pub fn impaired(&self) -> impl Iterator<Item = (TopicPartition, Option<i64>)> + '_ {
        self.impaired.iter().map(|(log, topic)| {
            (
                TopicPartition::new(topic.as_str(), log.partition),
                self.partitions.replicas.exposed_from(*log),
            )
        })
    }

    /// Tells the claims of the partitions that have become impaired, as soon as a broker knows
    /// their topics.
    pub(super) fn note_losses(&mut self, scene: &Scene<'_>) {
        if self.metadata.torn && !std::mem::replace(&mut self.partitions.forgot, true) {
            self.impair(CLUSTER_METADATA, LogId::METADATA);
        }

        let new: Vec<LogId> =
            self.partitions.impaired().filter(|log| !self.impaired.contains_key(log)).collect();
        for log in new {
            self.claims.iter_mut().for_each(|claim| claim.lost(log));

            let known = scene.broker.image().topic_by_id(log.topic).map(|topic| &topic.name);
            if let Some(name) = known.or(self.partitions.forgotten_name(log.topic)).cloned() {
                self.impair(&name, log);
                self.impaired.insert(log, name);
            }
        }
    }

    /// Records that a broker's disk was emptied. In a cluster, the broker comes back as a new one.
    pub fn wiped(&mut self, server: usize) {
        self.damaged[server] = true;
        self.damaged_anywhere[server] = true;
        self.metadata.damaged(server, true);
        self.partitions.emptied(server);
        self.claims.iter_mut().for_each(|c| c.damaged(server));
    }

    /// Records that a broker's disk is replaced with an older copy, and that other brokers know it.
    /// The broker comes back as a new one that has some of the records. Only records that it alone
    /// had received since the copy may be lost.
    pub fn aged(&mut self, server: usize) {
        self.damaged[server] = true;
        self.damaged_anywhere[server] = true;
        self.metadata.damaged(server, false);
        self.partitions.emptied(server);
        for claim in &mut self.claims {
            claim.damaged(server);
            claim.is_older(server);
            self.partitions.impaired().for_each(|log| claim.lost(log));
        }
    }
}
