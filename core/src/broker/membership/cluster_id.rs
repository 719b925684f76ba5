//! The cluster that this broker belongs to: the one that its metadata log names, or the one that it
//! was as a standalone broker.

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::Effect;
use crate::broker::logs::Logs;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::cluster::records::MetadataRecord;
use crate::ids::{LogId, Offset};
use crate::peer::handshake::Me;

impl Cluster {
    /// Returns the cluster id, once the broker belongs to a cluster.
    pub(crate) fn cluster_id(&self) -> Option<&str> {
        self.belongs.then_some(&self.identity.cluster_id)
    }

    /// Returns whether this broker wrote the metadata log itself, as a standalone broker.
    fn was_alone(&self) -> bool {
        self.controller.draft().brokers().contains_key(&self.me)
    }

    /// Learns the cluster id from a committed record: the one that forms the quorum contains it.
    pub(crate) fn learn_cluster_from(&mut self, step: &mut StepContext, record: &MetadataRecord) {
        if let MetadataRecord::QuorumFormed { cluster_id, .. } = record {
            self.join_cluster(step, cluster_id.clone());
        }
    }

    /// Learns the cluster id from a snapshot of committed metadata.
    pub(crate) fn learn_cluster_id(&mut self, step: &mut StepContext, cluster: String) {
        if self.cluster_id() != Some(cluster.as_str()) {
            self.join_cluster(step, cluster);
        }
    }

    /// Joins a cluster permanently. The cluster id that the directory had before was made up by
    /// this broker.
    fn join_cluster(&mut self, step: &mut StepContext, cluster: String) {
        let news = !self.belongs || self.identity.cluster_id != cluster;
        self.belongs = true;
        self.identity.cluster_id.clone_from(&cluster);
        if !self.is_alone() {
            self.member.beat_at(step.now.mono);
            if news {
                step.cluster_changed(format!("this broker belongs to the cluster {cluster}"));
            }
            step.out.push(Effect::Cluster(cluster));
        }
    }

    /// Determines the cluster at startup, once the metadata log is replayed.
    ///
    /// For a voter, it is enough that the log names a cluster, even if it is not known yet whether
    /// that was committed: only all voters together form a cluster, and none of them votes for
    /// another first leader once its log contains this. Nobody waits for the log of a broker
    /// without a vote. Such a broker must have taken part in the cluster, and it does so only by
    /// committed metadata.
    pub(crate) fn find_cluster(&mut self, logs: &Logs, step: &mut StepContext) {
        let formed = self.controller.draft().cluster_id().map(str::to_owned);
        let log = &logs.partitions[&LogId::METADATA].log;
        let has_decided = log.end() > Offset(0);
        match formed {
            Some(cluster) if self.config.is_voter() || self.has_taken_part(logs) => {
                self.join_cluster(step, cluster)
            }
            Some(_) => {}
            // This broker was a cluster of its own, and its clients know it as that: others may
            // join it, but it joins no other cluster. An observer's log is the beginning of another
            // cluster's, unless the observer wrote it itself.
            None if self.is_alone()
                || has_decided && (self.config.is_voter() || self.was_alone()) =>
            {
                self.join_cluster(step, self.identity.cluster_id.clone());
            }
            None => {}
        }
    }

    /// Checks that the data directory belongs to no other cluster than the configured one.
    pub(crate) fn check_cluster_id(&self) -> Result<(), String> {
        match (self.cluster_id(), &self.config.cluster.id) {
            (Some(found), Some(given)) if found != given => Err(format!(
                "the data directory belongs to the cluster {found}, but quipu.cluster.id \
                 (CLUSTER_ID, KAFKA_KRAFT_CLUSTER_ID) is {given}. Use this cluster's own volume, \
                 or correct or remove the setting"
            )),
            _ => Ok(()),
        }
    }

    /// Returns whether this directory belonged to a cluster member: it has a snapshot, a
    /// registration, or other logs than the metadata log.
    fn has_taken_part(&self, logs: &Logs) -> bool {
        let registered = self.controller.draft().brokers().get(&self.me);
        self.image().cluster_id().is_some()
            || registered.is_some_and(|r| r.directory == Some(self.identity.directory_id))
            || matches!(&logs.phase, Phase::Starting { logs } if !logs.is_empty())
    }
}

impl Broker {
    /// Returns how this broker introduces itself to its peers. It names no cluster yet:
    /// [`Effect::Cluster`] does.
    pub fn me(&self) -> Me {
        let incarnation = self.cluster.member.run.0;
        let directory = self.cluster.identity.directory_id;
        let address = self.cluster.config.peer_address.clone();
        let runs = self.cluster.member.runs.clone();
        Me { cluster: None, id: self.cluster.me, directory, incarnation, address, runs }
    }
}
