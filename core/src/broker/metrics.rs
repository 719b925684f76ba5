//! The state of the broker for metrics and health checks. Lists come in pages, so that no call
//! takes long in a large cluster.

use std::sync::Arc;

use quipu_coordinators::group::{GroupCursor, GroupOffsets};
use quipu_coordinators::share::coordinator::{SharePartitionId, ShareProgress};
use quipu_log::log::Log;
use quipu_metadata::cluster::partition::PartitionState;
use quipu_metadata::cluster::remote::remote_log::RemoteLog;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::{BrokerId, LogId, Offset, TopicId};

use crate::broker::Broker;
use crate::broker::router::Router;
use crate::broker::view::QuorumView;

pub use crate::broker::client_metrics::pushes::ClientPush;
use quipu_remote::RemoteCounts;
use quipu_replicas::{Produced, ReplicaChanges, ScrubProgress};

/// The figures of the broker as a whole.
#[derive(Clone, Debug)]
pub struct Summary {
    /// This broker.
    pub id: BrokerId,
    /// The metadata quorum, once the broker has joined it.
    pub quorum: Option<QuorumView>,
    /// The high watermark and the log end offset of the metadata log.
    pub metadata: (Offset, Offset),
    /// The brokers that are not fenced, without dedicated controllers.
    pub active_brokers: usize,
    /// The fenced brokers.
    pub fenced_brokers: usize,
    /// Changes of the partitions that this broker leads.
    pub changes: ReplicaChanges,
    /// The memory of the newest records, in bytes.
    pub tail_bytes: usize,
    /// The free and the total bytes of the disk, or of the fullest one.
    pub disk: (u64, u64),
    /// The log directories that are offline, each with the cause and the remedy.
    pub offline_dirs: Vec<String>,
    /// Whether the disk has needed longer than `quipu.disk.timeout.ms`, and has not been quick
    /// since.
    pub is_disk_stalled: bool,
    /// The number of logs that could not be read or written for that long.
    pub failing_logs: usize,
    /// The size of the records that are set aside.
    pub set_aside_bytes: u64,
    /// How often damage was found in a log that other replicas can repair.
    pub damage_count: u64,
    /// How far the replicas were read to find damage.
    pub scrub: ScrubProgress,
    /// The dead letters that this broker has written for share groups.
    pub dead_letters: u64,
    /// Its tries to write some that have failed.
    pub dead_letter_failures: u64,
    /// The pushes of client metrics that were refused for their content, or for lack of room.
    pub refused_pushes: u64,
    /// Its work in the remote storage, if it has to do with one.
    pub remote: Option<RemoteCounts>,
    /// What keeps the remote storage from working.
    pub remote_problems: Vec<String>,
}

/// A topic of the cluster.
#[derive(Debug)]
pub struct TopicMetrics {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: TopicId,
    /// What this broker has received for it.
    pub produced: Produced,
    /// The lowest `min.insync.replicas` of its partitions.
    pub min_in_sync: usize,
}

/// A partition of the cluster.
#[derive(Clone, Debug)]
pub struct PartitionMetrics {
    /// Its topic.
    pub topic: Arc<TopicMetrics>,
    /// Its index.
    pub index: i32,
    /// Its leader.
    pub leader: Option<BrokerId>,
    /// Whether its first replica leads.
    pub has_preferred_leader: bool,
    /// The number of replicas, without those that a reassignment adds.
    pub replicas: usize,
    /// The number of in-sync replicas.
    pub in_sync: usize,
    /// Its `min.insync.replicas`.
    pub min_in_sync: usize,
    /// The brokers with a replica, also those that a reassignment adds.
    pub replica_ids: Vec<BrokerId>,
    /// Those in sync.
    pub isr_ids: Vec<BrokerId>,
    /// Those that a reassignment adds.
    pub adding_ids: Vec<BrokerId>,
    /// The replica on this broker.
    pub local: Option<ReplicaMetrics>,
}

/// A replica on this broker.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaMetrics {
    /// The log start offset, in either tier.
    pub start: Offset,
    /// The high watermark.
    pub high: Offset,
    /// The log end offset.
    pub end: Offset,
    /// The size of its segments, in bytes.
    pub bytes: u64,
    /// Whether it is in the ISR.
    pub is_in_sync: bool,
    /// Whether a reassignment is adding it.
    pub is_new: bool,
    /// Whether it is offline, as after damage.
    pub is_offline: bool,
    /// The objects of its partition, if it has a remote log.
    pub remote: Option<RemoteMetrics>,
}

/// The remote log of a partition.
#[derive(Clone, Copy, Debug)]
pub struct RemoteMetrics {
    /// The number of its objects.
    pub objects: u64,
    /// The bytes of their batches.
    pub bytes: u64,
    /// The number of closed local segments that are not uploaded completely.
    pub lag_segments: u64,
    /// Their size in bytes.
    pub lag_bytes: u64,
}

impl RemoteMetrics {
    fn of(remote: &RemoteLog, local: &Log) -> RemoteMetrics {
        let waiting = || local.segments().closed().filter(|(_, end)| *end > remote.end);

        RemoteMetrics {
            objects: remote.segments.len() as u64,
            bytes: remote.segments.bytes(),
            lag_segments: waiting().count() as u64,
            lag_bytes: waiting().map(|(segment, _)| segment.bytes).sum(),
        }
    }
}

impl Summary {
    /// Returns whether this node is the active controller.
    pub fn is_controller(&self) -> bool {
        self.quorum.is_some_and(|quorum| quorum.leads)
    }
}

impl PartitionMetrics {
    /// Returns whether a replica is out of sync.
    pub fn is_under_replicated(&self) -> bool {
        self.in_sync < self.replicas
    }

    /// Returns how many replicas may leave the ISR before writes with acks=all are refused. It is
    /// negative if they are.
    pub fn spare_replicas(&self) -> i64 {
        self.in_sync as i64 - self.min_in_sync.min(self.replicas) as i64
    }
}

impl Broker {
    /// Returns the figures of the broker as a whole.
    pub fn summary(&self) -> Summary {
        let Router { metadata, replicas, coordinators, remote, membership, .. } = &self.router;
        let brokers = self.image().brokers().values().filter(|node| !node.is_controller_only());

        let (dead_letters, dead_letter_failures) = coordinators.shares().dead_letter_counts();

        Summary {
            dead_letters,
            dead_letter_failures,
            id: metadata.me(),
            // A voter without a majority goes on naming the leader that it has given up.
            quorum: self.quorum().map(|view| QuorumView {
                leader: view.leader.filter(|_| membership.quorum().is_some_and(Quorum::has_leader)),
                ..view
            }),
            metadata: self
                .log(LogId::METADATA)
                .map(|log| (log.high_watermark(), log.end()))
                .unwrap_or_default(),
            active_brokers: brokers.clone().filter(|broker| !broker.fenced).count(),
            fenced_brokers: brokers.filter(|broker| broker.fenced).count(),
            changes: replicas.changes(),
            tail_bytes: replicas.tail_bytes(),
            disk: replicas.fullest_disk(),
            offline_dirs: replicas.offline_dir_reports(),
            is_disk_stalled: replicas.is_disk_stalled(),
            damage_count: replicas.damage_count(),
            scrub: replicas.scrub_progress(),
            set_aside_bytes: replicas.kept_bytes(),
            failing_logs: replicas.failing_logs().len(),
            remote: remote.is_in_use().then_some(remote.counts()),
            remote_problems: remote.problem_reports(),
            refused_pushes: self.router.client_metrics.pushes.refused,
        }
    }

    /// Returns up to `most` partitions of the cluster that follow `after`, ordered by topic name
    /// and index.
    pub fn partition_metrics(
        &self,
        after: Option<&PartitionMetrics>,
        most: usize,
    ) -> Vec<PartitionMetrics> {
        let (first, next) =
            after.map_or(("", 0), |last| (&last.topic.name, last.index as usize + 1));
        let all = self.image().topics_from(first).flat_map(|topic| {
            let shared = Arc::new(TopicMetrics {
                name: topic.name.clone(),
                id: topic.id,
                produced: self.router.replicas.produced(topic.id),
                min_in_sync: self.router.metadata.min_isr_rule(topic.id).of_topic(topic),
            });

            let skipped = if topic.name == first { next } else { 0 };
            let states = topic.partitions.iter().enumerate().skip(skipped);

            states.map(move |(index, state)| self.of_partition(&shared, index as i32, state))
        });

        all.take(most).collect()
    }

    /// Returns the next groups that this broker coordinates. See
    /// [`quipu_coordinators::group::Groups::offsets_page`].
    pub fn group_offsets(&self, cursor: &mut GroupCursor, most: usize) -> Vec<GroupOffsets> {
        self.router.coordinators.groups().offsets_page(cursor, most)
    }

    /// Returns up to `most` pairs of a share group and a partition that follow `after`, of those
    /// whose state this broker stores. The pairs of a group and a topic follow each other.
    pub fn share_progress(
        &self,
        after: Option<&SharePartitionId>,
        most: usize,
    ) -> Vec<ShareProgress> {
        self.router.coordinators.share_state().progress_page(after, most)
    }

    /// Returns the newest metrics of up to `most` clients that follow `after`.
    pub fn client_pushes(&self, after: Option<&ClientPush>, most: usize) -> Vec<Arc<ClientPush>> {
        self.router.client_metrics.pushes.page(after.map(|push| push.instance_id), most)
    }

    fn of_partition(
        &self,
        topic: &Arc<TopicMetrics>,
        index: i32,
        state: &PartitionState,
    ) -> PartitionMetrics {
        let replica = self.router.replicas.get(LogId { topic: topic.id, partition: index });
        let replica = replica.filter(|_| state.replicas.contains(&self.router.metadata.me()));
        let catalog = self.image().remote();
        let min_isr = self.router.metadata.min_isr_rule(topic.id);

        PartitionMetrics {
            topic: Arc::clone(topic),
            index,
            leader: state.leader,
            has_preferred_leader: state.leader.as_ref() == state.replicas.first(),
            replicas: state.settled_replicas(),
            in_sync: state.isr.len(),
            min_in_sync: min_isr.for_factor(state.settled_replicas()),
            replica_ids: state.replicas.clone(),
            isr_ids: state.isr.clone(),
            adding_ids: state.adding.clone(),
            local: replica.map(|replica| ReplicaMetrics {
                start: catalog.log_start(&replica.log),
                remote: catalog.log(replica.log.id()).map(|it| RemoteMetrics::of(it, &replica.log)),
                high: replica.log.high_watermark(),
                end: replica.log.end(),
                bytes: replica.log.segments().bytes(),
                is_in_sync: state.isr.contains(&self.router.metadata.me()),
                is_new: state.adding.contains(&self.router.metadata.me()),
                is_offline: replica.is_offline(),
            }),
        }
    }
}
