//! Read access for checkers. Nothing here changes state, and no request is answered from it.

use crate::broker::Broker;
use crate::broker::start::Phase;
use crate::cluster::image::MetadataImage;
use crate::group::GroupView;
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::log::Log;
use crate::quorum::Quorum;
use crate::replica::{Partition, Role};
use crate::security::state::{ScramName, ScramSecret};
use crate::transaction::TransactionView;

/// The state of the metadata quorum, as this broker sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumView {
    /// The current epoch.
    pub epoch: LeaderEpoch,
    /// The leader of this epoch, if the broker knows it.
    pub leader: Option<BrokerId>,
    /// True if this broker is the leader.
    pub leads: bool,
}

impl Broker {
    /// Returns the committed metadata.
    pub fn image(&self) -> &MetadataImage {
        self.cluster.image()
    }

    /// Returns what a SCRAM login is checked against.
    pub fn scram_secret(&self, claimed: &ScramName) -> Option<ScramSecret> {
        self.image().security().secret(&self.cluster.config.security, claimed)
    }

    /// Returns the first offset of the metadata log that the committed metadata does not include
    /// yet.
    pub fn metadata_position(&self) -> Offset {
        self.cluster.controller.position().0
    }

    /// Returns the state of the metadata quorum, while this broker takes part in it.
    pub fn quorum(&self) -> Option<QuorumView> {
        let view =
            |q: &Quorum| QuorumView { epoch: q.epoch(), leader: q.leader(), leads: q.is_leader() };
        self.cluster.quorum.as_ref().map(view)
    }

    /// Returns every log on this broker, including the metadata log, with its topic name and
    /// whether it is offline.
    pub fn logs(&self) -> impl Iterator<Item = (&Log, &str, bool)> {
        self.logs.partitions.values().map(|p| (&p.log, p.topic.as_str(), p.offline.is_some()))
    }

    /// Returns how often a replica was looked up or passed so far. Its growth during a step
    /// measures the step's work.
    pub fn replica_visits(&self) -> u64 {
        self.logs.partitions.visits()
    }

    /// Returns a log, if it is on this broker.
    pub fn log(&self, id: LogId) -> Option<&Log> {
        self.logs.partitions.get(&id).map(|p| &p.log)
    }

    /// Returns whether this broker leads a partition, as far as it knows.
    pub fn leads(&self, id: LogId) -> bool {
        self.logs.partitions.get(&id).is_some_and(|p| matches!(p.role, Role::Leads(_)))
    }

    /// Returns whether this broker knows the high watermark of a log at least as far as clients
    /// were ever told. A new leader does not know it at first, nor does a leader with fewer in-sync
    /// replicas than required.
    pub fn knows_end(&self, id: LogId) -> bool {
        self.logs.partitions.get(&id).is_some_and(Partition::knows_end)
    }

    /// Returns whether this broker reports damaged logs, or logs with committed records that their
    /// leaders lack.
    pub fn has_damaged_logs(&self) -> bool {
        self.logs.damaged_partitions().next().is_some()
            || !self.logs.truncations.logs_ahead().is_empty()
    }

    /// Returns every group that this broker coordinates.
    pub fn groups(&self) -> Vec<GroupView> {
        self.coordinators.groups.view()
    }

    /// Returns every transactional id that this broker coordinates.
    pub fn transactions(&self) -> Vec<TransactionView> {
        self.coordinators.transactions.view()
    }

    /// Returns whether the broker has loaded its state and answers all requests.
    pub fn is_ready(&self) -> bool {
        self.logs.is_ready()
    }

    /// Returns whether the metadata quorum cannot elect a leader until an operator acts.
    pub fn awaits_operator(&self) -> bool {
        self.cluster.lost_votes.report().is_some()
    }

    /// Returns whether the log directory has failed and the broker does nothing any more. The
    /// reason is in [`Broker::status`].
    pub fn is_dead(&self) -> bool {
        matches!(self.logs.phase, Phase::Dead(_))
    }

    /// Returns how many partitions wait for a replication quota: first those led here, counted once
    /// for each replica, then those followed here.
    pub fn throttled(&self) -> (usize, usize) {
        (self.replication.serving.resting(), self.replication.throttle.resting())
    }
}
