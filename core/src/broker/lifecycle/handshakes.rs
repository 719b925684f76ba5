//! The handshakes of the other brokers: cluster, directory, run, and the newest protocol version
//! that both sides support.
//!
//! ```text
//! a broker on an older copy of its directory connects ──► it is ignored, and told why ──► it takes a new directory id, and catches up
//! a cluster member connects to a broker without a cluster ──► that broker forms no cluster
//! ```

use crate::broker::interface::Effect;
use crate::broker::lifecycle::failure;
use crate::broker::lifecycle::peer_identities::MAX_REMEMBERED;
use crate::broker::lifecycle::phase::Phase;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::log_line::Subject;
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::start_options;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::partitions::lane::Completion;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::cluster::registered_broker::DirectoryId;
use crate::ids::BrokerId;
use crate::peer::handshake::PeerIdentity;
use crate::peer::message::PeerMessage;
use crate::storage::ops::StoreOp;

impl Lifecycle {
    /// Returns whether a broker runs on an older copy of its directory. Such a directory lacks the
    /// broker's latest votes and acknowledged records, so the broker's messages do not count.
    pub(crate) fn is_older_copy(&self, metadata: &Metadata, broker: BrokerId) -> bool {
        self.peers.newest.get(&broker).is_some_and(|peer| {
            let PeerIdentity { directory, incarnation, runs, .. } = peer;
            metadata.draft().is_older_copy(broker, *directory, *incarnation, runs)
        })
    }

    /// Returns the data directory in a broker's last handshake.
    pub(crate) fn directory_of(&self, broker: BrokerId) -> Option<DirectoryId> {
        self.peers.newest.get(&broker).map(|peer| peer.directory)
    }

    /// Returns the run in a broker's last handshake.
    pub(crate) fn run_of(&self, broker: BrokerId) -> Option<u64> {
        self.peers.newest.get(&broker).map(|peer| peer.incarnation)
    }

    /// Returns the runs that a broker's directory contains.
    pub(crate) fn runs_of(&self, metadata: &Metadata, broker: BrokerId) -> &[u64] {
        let others = || self.peers.newest.get(&broker).map_or(&[][..], |peer| &peer.runs);
        if broker == metadata.me() { &self.runs } else { others() }
    }
}

/// Applies the new id of the data directory once it is on disk.
pub(crate) fn directory_changed(
    metadata_log: &mut MetadataLog,
    lifecycle: &mut Lifecycle,
    step: &mut StepContext,
) {
    let Some(directory_id) = lifecycle.next_directory.take() else { return };
    lifecycle.identity.directory_id = directory_id;
    let now = step.now.mono;

    if let Some(quorum) = metadata_log.quorum_mut() {
        quorum.set_directory(now, directory_id);
    }

    publish_identity(lifecycle, step);
    lifecycle.beat_at(now);
}

/// Sends the current directory id and run in handshakes from now on.
pub(crate) fn publish_identity(lifecycle: &Lifecycle, step: &mut StepContext) {
    let directory = lifecycle.identity.directory_id;
    let incarnation = lifecycle.run.0;
    step.emit(Effect::Identity { directory, incarnation, runs: lifecycle.runs.clone() });
}

/// Checks the handshakes that arrived before the metadata log was replayed.
pub(crate) fn validate_handshakes(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    lifecycle: &Lifecycle,
    step: &mut StepContext,
) {
    let all: Vec<BrokerId> = lifecycle.peers.newest.keys().copied().collect();
    all.into_iter()
        .for_each(|broker| validate_handshake(metadata, metadata_log, lifecycle, step, broker));
}

/// Tells a broker that its directory is an older copy, and which run it lacks.
pub(crate) fn report_later_run(
    metadata: &Metadata,
    lifecycle: &Lifecycle,
    step: &mut StepContext,
    broker: BrokerId,
) {
    let directory = lifecycle.peers.newest.get(&broker).map(|peer| peer.directory);
    let mark = metadata.draft().newest_mark(broker);
    if let Some((directory, incarnation)) = directory.zip(mark) {
        step.send(broker, PeerMessage::OlderCopy { directory, incarnation });
    }
}

/// Handles the message that another broker knows a later run of this directory. The directory
/// gets a new id, so that all brokers treat it as what it is: a replica that has some of the
/// records, and has promised nothing.
pub(crate) fn runs_on_older_copy(
    parts: &mut Parts,
    step: &mut StepContext,
    directory: DirectoryId,
    incarnation: u64,
) {
    let is_known =
        incarnation == parts.lifecycle.run.0 || parts.lifecycle.runs.contains(&incarnation);
    if directory != parts.lifecycle.identity.directory_id
        || is_known
        || parts.lifecycle.next_directory.is_some()
    {
        return;
    }

    let leads = parts.metadata_log.quorum().is_some_and(|quorum| quorum.is_leader());
    if leads || parts.logs.is_ready() {
        let why = "this data directory is an older copy: the broker has run on a newer one since. \
                   Start it on the newer directory, or empty this one: the broker then copies all \
                   data from the others";
        return failure::die(parts, step, why.into());
    }

    step.warn(
        "this data directory is an older copy: the broker has run on a newer one since. From now \
         on it counts as another directory, which neither votes nor leads until it has caught up. \
         If the newer directory still exists, stop this broker and start it there",
    );

    let [a, b] = [step.draw(), step.draw()].map(u64::to_be_bytes);
    let directory_id: DirectoryId = [a, b].concat().try_into().expect("sixteen bytes");
    parts.lifecycle.next_directory = Some(directory_id);
    parts.logs.lanes.store_and_wait(
        step,
        StoreOp::Directory { directory_id },
        Completion::Directory,
    );
}

/// Handles another broker's handshake, or its answer to this broker's handshake.
pub(crate) fn handshake_completed(parts: &mut Parts, step: &mut StepContext, by: PeerIdentity) {
    let Parts { metadata, metadata_log, lifecycle, logs, .. } = parts;
    let is_known = lifecycle.peers.newest.contains_key(&by.id);
    if !is_known && lifecycle.peers.newest.len() >= MAX_REMEMBERED {
        return;
    }

    let broker = by.id;
    if let Some(address) = &by.address {
        metadata.note_hello(broker, address.clone());
    }
    lifecycle.peers.newest.insert(broker, by);
    if matches!(logs.phase, Phase::Starting { .. } | Phase::Ready) {
        validate_handshake(metadata, metadata_log, lifecycle, step, broker);

        if let Err(refusal) = start_options::check_single_restore(metadata, lifecycle) {
            failure::refuse(parts, step, &refusal);
        }
    }
}

fn validate_handshake(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    lifecycle: &Lifecycle,
    step: &mut StepContext,
    broker: BrokerId,
) {
    if lifecycle.is_older_copy(metadata, broker) {
        step.warn(Subject::broker(broker).line(format!(
            "broker {broker} was started on an older copy of its data directory: it neither votes \
             nor leads until it has caught up. If the newer directory still exists, stop broker \
             {broker} and start it there. If it runs twice, stop the process on the copy"
        )));
        report_later_run(metadata, lifecycle, step, broker);
    } else if !awaits_handshakes(metadata, metadata_log, lifecycle)
        && let Some(quorum) = metadata_log.quorum_mut()
    {
        quorum.handshake_completed(step.now.mono);
    }

    let cluster = lifecycle.peers.newest.get(&broker).and_then(|peer| peer.cluster.clone());
    if let Some(cluster) = cluster {
        start_options::check_cluster_of_peer(
            metadata,
            metadata_log,
            lifecycle,
            step,
            broker,
            &cluster,
        );
    }
}

/// Returns whether this node may run on a copy, and a registered node has yet to connect.
fn awaits_handshakes(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
) -> bool {
    let is_unheard =
        |id: &BrokerId| *id != metadata.me() && !lifecycle.peers.newest.contains_key(id);

    metadata_log.is_surveying() && metadata.draft().brokers().keys().any(is_unheard)
}
