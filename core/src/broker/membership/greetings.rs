//! The greetings of the other brokers: cluster, directory, run, and the newest protocol version
//! that both sides support.
//!
//! ```text
//! a broker on an older copy of its directory greets ──► it is ignored, and told why ──► it takes a new directory id, and catches up
//! a cluster member greets a broker without a cluster ──► that broker forms no cluster
//! ```

use std::collections::BTreeMap;

use crate::broker::Broker;
use crate::broker::cluster::Cluster;
use crate::broker::interface::Effect;
use crate::broker::logs::Logs;
use crate::broker::partitions::lane::Waiting;
use crate::broker::start::Phase;
use crate::broker::step_context::StepContext;
use crate::cluster::registration::DirectoryId;
use crate::ids::BrokerId;
use crate::peer::handshake::PeerIdentity;
use crate::peer::message::PeerMessage;
use crate::storage::ops::StoreOp;

/// The most greetings that are remembered. No cluster has more brokers than this.
const MAX_REMEMBERED: usize = 10_000;

/// The newest greeting of each other broker.
#[derive(Debug, Default)]
pub(crate) struct Greetings {
    newest: BTreeMap<BrokerId, PeerIdentity>,
}

impl Greetings {
    /// Returns whether a broker supports this version of the protocol.
    pub(crate) fn reads(&self, broker: BrokerId, protocol: u16) -> bool {
        self.newest.get(&broker).is_some_and(|speaker| speaker.protocol >= protocol)
    }

    /// Returns whether all brokers that have greeted support this version of the protocol.
    pub(crate) fn all_read(&self, protocol: u16) -> bool {
        self.newest.values().all(|speaker| speaker.protocol >= protocol)
    }
}

impl Cluster {
    /// Returns whether a broker runs on an older copy of its directory. Such a directory lacks the
    /// broker's latest votes and acknowledged records, so the broker's messages do not count.
    pub(crate) fn is_older_copy(&self, broker: BrokerId) -> bool {
        self.greetings.newest.get(&broker).is_some_and(|speaker| {
            let PeerIdentity { directory, incarnation, runs, .. } = speaker;
            self.controller.draft().is_older_copy(broker, *directory, *incarnation, runs)
        })
    }

    /// Returns the data directory in a broker's last greeting.
    pub(crate) fn greeted_directory(&self, broker: BrokerId) -> Option<DirectoryId> {
        self.greetings.newest.get(&broker).map(|speaker| speaker.directory)
    }

    /// Returns the run in a broker's last greeting.
    pub(crate) fn greeted_run(&self, broker: BrokerId) -> Option<u64> {
        self.greetings.newest.get(&broker).map(|speaker| speaker.incarnation)
    }

    /// Returns the runs that a broker's directory contains.
    pub(crate) fn runs_of(&self, broker: BrokerId) -> &[u64] {
        let others = || self.greetings.newest.get(&broker).map_or(&[][..], |speaker| &speaker.runs);
        if broker == self.me { &self.member.runs } else { others() }
    }

    /// Applies the new id of the data directory once it is on disk.
    pub(crate) fn directory_changed(&mut self, step: &mut StepContext) {
        let Some(directory_id) = self.member.next_directory.take() else { return };
        self.identity.directory_id = directory_id;
        let now = step.now.mono;
        if let Some(quorum) = &mut self.quorum {
            quorum.set_directory(now, directory_id);
        }
        self.tell_identity(step);
        self.member.beat_at(now);
    }

    /// Sends the current directory id and run in greetings from now on.
    pub(crate) fn tell_identity(&self, step: &mut StepContext) {
        let directory = self.identity.directory_id;
        let incarnation = self.member.run.0;
        step.out.push(Effect::Identity { directory, incarnation, runs: self.member.runs.clone() });
    }

    /// Handles another broker's greeting, or its answer to this broker's greeting.
    pub(crate) fn greeted(&mut self, logs: &Logs, step: &mut StepContext, by: PeerIdentity) {
        let is_known = self.greetings.newest.contains_key(&by.id);
        if !is_known && self.greetings.newest.len() >= MAX_REMEMBERED {
            return;
        }
        let broker = by.id;
        self.greetings.newest.insert(broker, by);
        if matches!(logs.phase, Phase::Starting { .. } | Phase::Ready) {
            self.judge_greeting(step, broker);
        }
    }

    /// Checks the greetings that arrived before the metadata log was replayed.
    pub(crate) fn judge_greetings(&mut self, step: &mut StepContext) {
        let all: Vec<BrokerId> = self.greetings.newest.keys().copied().collect();
        all.into_iter().for_each(|broker| self.judge_greeting(step, broker));
    }

    fn judge_greeting(&mut self, step: &mut StepContext, broker: BrokerId) {
        if self.is_older_copy(broker) {
            step.warn(format!(
                "broker {broker} was started on an older copy of its data directory: it neither \
                 votes nor leads until it has caught up. If the newer directory still exists, \
                 stop broker {broker} and start it there"
            ));
            self.tell_of_later_run(step, broker);
        } else if let Some(quorum) = &mut self.quorum {
            quorum.greeted(step.now.mono);
        }
        let cluster =
            self.greetings.newest.get(&broker).and_then(|speaker| speaker.cluster.clone());
        if let Some(cluster) = cluster {
            self.check_cluster_of_peer(step, broker, &cluster);
        }
    }

    /// Tells a broker that its directory is an older copy, and which run it lacks.
    pub(crate) fn tell_of_later_run(&mut self, step: &mut StepContext, broker: BrokerId) {
        let directory = self.greetings.newest.get(&broker).map(|speaker| speaker.directory);
        let mark = self.controller.draft().newest_mark(broker);
        if let Some((directory, incarnation)) = directory.zip(mark) {
            self.tell(step, broker, PeerMessage::OlderCopy { directory, incarnation });
        }
    }
}

impl Broker {
    /// Handles the message that another broker knows a later run of this directory. The directory
    /// gets a new id, so that all brokers treat it as what it is: a replica that has some of the
    /// records, and has promised nothing.
    pub(crate) fn runs_on_older_copy(
        &mut self,
        step: &mut StepContext,
        directory: DirectoryId,
        incarnation: u64,
    ) {
        let is_known = incarnation == self.cluster.member.run.0
            || self.cluster.member.runs.contains(&incarnation);
        if directory != self.cluster.identity.directory_id
            || is_known
            || self.cluster.member.next_directory.is_some()
        {
            return;
        }
        let leads = self.cluster.quorum.as_ref().is_some_and(|quorum| quorum.is_leader());
        if leads || self.logs.is_ready() {
            let why = "this data directory is an older copy: the broker has run on a newer one \
                       since. Start it on the newer directory, or empty this one: the broker then \
                       copies all data from the others";
            return self.die(step, why.into());
        }
        step.warn(
            "this data directory is an older copy: the broker has run on a newer one since. From \
             now on it counts as another directory, which neither votes nor leads until it has \
             caught up. If the newer directory still exists, stop this broker and start it there",
        );
        let [a, b] = [self.cluster.draw(), self.cluster.draw()].map(u64::to_be_bytes);
        let directory_id: DirectoryId = [a, b].concat().try_into().expect("sixteen bytes");
        self.cluster.member.next_directory = Some(directory_id);
        self.logs.lanes.store_and_wait(
            step,
            StoreOp::Directory { directory_id },
            Waiting::Directory,
        );
    }
}
