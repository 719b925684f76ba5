//! Read access for checkers and shells. Nothing here changes state.

use quipu_base::caller::Client;
use quipu_base::config::Settings;
use quipu_base::config::remote::RemoteConfig;
use quipu_base::security::state::{ScramName, ScramSecret};
use quipu_base::status::ClusterEvent;
use quipu_base::topic_names::CLUSTER_METADATA;
use quipu_coordinators::group::GroupView;
use quipu_log::log::Log;
use quipu_log::replica::Role;
use quipu_metadata::cluster::image::MetadataImage;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::{BrokerId, LeaderEpoch, LogDirId, LogId, Offset};
use quipu_protocol::time::Instant;
use quipu_protocol::wire::Request as Api;
use quipu_replicas::{Location, Replica};
use quipu_step::interface::Backpressure;
use quipu_step::peer::handshake::Me;
use quipu_storage::placement::Placement;

use crate::broker::Broker;
use crate::broker::listener_stores::{self, StoreChange};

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
    /// Returns the settings that apply.
    pub fn settings(&self) -> &Settings {
        self.router.metadata.config().settings()
    }

    /// Returns the committed metadata.
    pub fn image(&self) -> &MetadataImage {
        self.router.metadata.image()
    }

    /// Returns the recent elections, ISR changes and rebalances.
    pub fn history(&self) -> impl Iterator<Item = &ClusterEvent> {
        self.outbox.history().events()
    }

    /// Returns what a SCRAM login is checked against.
    pub fn scram_secret(&self, claimed: &ScramName) -> Option<ScramSecret> {
        self.image().security().secret(&self.router.metadata.config().security, claimed)
    }

    /// Returns the first offset of the metadata log that the committed metadata does not include
    /// yet.
    pub fn metadata_position(&self) -> Offset {
        self.router.metadata.position().0
    }

    /// Returns the state of the metadata quorum, while this broker takes part in it.
    pub fn quorum(&self) -> Option<QuorumView> {
        let view =
            |q: &Quorum| QuorumView { epoch: q.epoch(), leader: q.leader(), leads: q.is_leader() };
        self.router.membership.quorum().map(view)
    }

    /// Returns every log on this broker, including the metadata log, with its topic name and
    /// whether it is offline.
    pub fn logs(&self) -> impl Iterator<Item = (&Log, &str, bool)> {
        let of_metadata =
            self.router.replicas.log(LogId::METADATA).map(|log| (log, CLUSTER_METADATA, false));
        let of_partitions =
            self.router.replicas.iter().map(|it| (&it.log, it.topic.as_str(), it.is_offline()));

        of_metadata.into_iter().chain(of_partitions)
    }

    /// Returns how often a replica was looked up or passed so far. Its growth during a step
    /// measures the step's work.
    pub fn replica_visits(&self) -> u64 {
        self.router.replicas.visits()
    }

    /// Returns a log, if it is on this broker.
    pub fn log(&self, id: LogId) -> Option<&Log> {
        self.router.replicas.log(id)
    }

    /// Returns where the records at an offset are. A shell asks before it reads for a client.
    pub fn locate(&self, id: LogId, from: Offset) -> Location {
        self.router.replicas.locate(&self.router.metadata, id, from)
    }

    /// Returns the configs of the remote storage.
    pub fn remote_config(&self) -> RemoteConfig {
        self.router.metadata.config().remote
    }

    /// Returns the directory of a log, and the one that it is to move to.
    pub fn placement(&self, id: LogId) -> Placement {
        self.router.replicas.placement(id)
    }

    /// Returns whether the operations on a log are held back, because it is about to change its directory.
    pub fn is_paused(&self, id: LogId) -> bool {
        self.router.replicas.is_paused(id)
    }

    /// Returns `quipu.disk.reserve.bytes`.
    pub fn disk_reserve_bytes(&self) -> u64 {
        self.router.metadata.config().disk_reserve_bytes
    }

    /// Returns whether a log directory waits for a repair and a restart.
    pub fn has_offline_dir(&self) -> bool {
        self.router.replicas.has_offline_dir()
    }

    /// Returns whether a log directory can be used.
    pub fn is_online(&self, dir: LogDirId) -> bool {
        self.router.replicas.is_online(dir)
    }

    /// Returns whether this broker leads a partition, as far as it knows.
    pub fn leads(&self, id: LogId) -> bool {
        self.router.replicas.get(id).is_some_and(|p| matches!(p.role, Role::Leads(_)))
    }

    /// Returns whether this broker knows the high watermark of a log at least as far as clients
    /// were ever told. A new leader does not know it at first, nor does a leader with fewer in-sync
    /// replicas than required.
    pub fn knows_end(&self, id: LogId) -> bool {
        self.router
            .replicas
            .get(id)
            .map_or(self.router.replicas.log(id).is_some(), Replica::knows_end)
    }

    /// Returns the state epoch in which this broker serves a share group from a partition. Locks
    /// last as long. For checkers.
    pub fn share_epoch(&self, group: &str, log: LogId) -> Option<i32> {
        self.router.coordinators.share_epoch(group, log)
    }

    /// Returns every group that this broker coordinates.
    pub fn groups(&self) -> Vec<GroupView> {
        self.router.coordinators.groups().view()
    }

    /// Returns whether the broker has loaded its state and answers all requests.
    pub fn is_ready(&self) -> bool {
        self.router.metadata.is_ready()
    }

    /// Returns whether the metadata quorum cannot elect a leader until an operator acts.
    pub fn awaits_operator(&self) -> bool {
        self.router.membership.lost_votes().is_some()
    }

    /// Returns whether the log directory has failed and the broker does nothing any more. The
    /// reason is in [`Broker::status`].
    pub fn is_dead(&self) -> bool {
        self.router.metadata.is_dead()
    }

    /// Returns how many partitions wait for a replication quota: first those led here, counted once
    /// for each replica, then those followed here.
    pub fn throttled(&self) -> (usize, usize) {
        self.router.replicas.throttled()
    }

    /// Returns what a client's request would do to the keystores and truststores.
    pub fn store_change(&self, now: Instant, client: &Client, api: &Api) -> StoreChange {
        listener_stores::store_change(&self.router.metadata, now, client, api)
    }

    /// Returns which clients must wait for the disk. Produce requests wait in a
    /// [queue](crate::exchange::producer_queue) until it ends. After another request that
    /// [waits at](quipu_step::interface::Request::waits_at) this level, the shell reads nothing
    /// more from its connection.
    pub fn backpressure(&self) -> Option<Backpressure> {
        self.router.replicas.backpressure(&self.router.metadata)
    }

    /// Returns the bytes that a lane may take into [one
    /// round](quipu_storage::lanes::round_length).
    pub fn round_bytes(&self) -> usize {
        self.router.replicas.round_bytes(&self.router.metadata)
    }

    /// Returns how this broker introduces itself to its peers. It names no cluster yet:
    /// [`Effect::Cluster`](quipu_step::interface::Effect::Cluster) does.
    pub fn me(&self) -> Me {
        let incarnation = self.router.metadata.run().0;
        let directory = self.router.membership.lifecycle().identity().directory_id;
        let address = self.router.metadata.config().peer_address.clone();
        let runs = self.router.membership.lifecycle().runs().to_vec();
        Me { cluster: None, id: self.router.metadata.me(), directory, incarnation, address, runs }
    }
}
