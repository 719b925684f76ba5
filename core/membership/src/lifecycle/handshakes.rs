//! The handshakes of the other brokers: cluster, directory, run, and the newest protocol version
//! that both sides support.
//!
//! ```text
//! a broker on an older copy of its directory connects ──► it is ignored, and told why ──► it takes a new directory id, and catches up
//! a cluster member connects to a broker without a cluster ──► that broker forms no cluster
//! ```

use quipu_metadata::Metadata;
use quipu_metadata::cache::phase::Phase;
use quipu_metadata::cluster::registered_broker::{DirectoryId, lacks_mark};
use quipu_protocol::ids::BrokerId;
use quipu_replicas::MetadataStore;
use quipu_step::interface::Effect;
use quipu_step::log_line::Subject;
use quipu_step::peer::handshake::PeerIdentity;
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::lifecycle::{Lifecycle, failure};
use crate::metadata_log::start_options;

/// Applies the new id of the data directory once it is on disk.
pub(crate) fn directory_changed(
    metadata: &Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    let Some(directory_id) = membership.lifecycle.next_directory.take() else { return };
    membership.lifecycle.identity.directory_id = directory_id;
    let now = step.now.mono;

    if let Some(quorum) = membership.metadata_log.quorum.as_mut() {
        quorum.set_directory(now, directory_id);
    }

    publish_identity(metadata, &membership.lifecycle, step);
    membership.lifecycle.beat_at(now);
}

/// Sends the current directory id and run in handshakes from now on.
pub(crate) fn publish_identity(metadata: &Metadata, lifecycle: &Lifecycle, step: &mut StepContext) {
    let directory = lifecycle.identity.directory_id;
    let incarnation = metadata.run().0;
    step.emit(Effect::Identity { directory, incarnation, runs: lifecycle.runs.clone() });
}

impl Membership {
    /// Handles the message that another broker knows a later run of this directory. The directory
    /// gets a new id, so that all brokers treat it as what it is: a replica that has some of the
    /// records, and has promised nothing.
    pub fn runs_on_older_copy(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
        directory: DirectoryId,
        incarnation: u64,
    ) {
        let is_known =
            incarnation == metadata.run().0 || !lacks_mark(&self.lifecycle.runs, incarnation);
        if directory != self.lifecycle.identity.directory_id
            || is_known
            || self.lifecycle.next_directory.is_some()
        {
            return;
        }

        let leads = self.quorum().is_some_and(|quorum| quorum.is_leader());
        if leads || metadata.is_ready() {
            let why = "this data directory is an older copy: another node knows a later run of this \
                       broker. Do not empty it: it may have the only copy of records that were \
                       acknowledged here. Start the broker again, with --restored if it is the only \
                       voter, and follow `quipu cluster health` \
                       (docs/guides/backups.md, \"A node returns after a restore\")";
            return failure::die(metadata, self, step, why.into());
        }

        step.warn(
            "this data directory is an older copy: the broker has run on a newer one since. From now \
             on it counts as another directory, which neither votes nor leads until it has caught up. \
             If the newer directory still exists, stop this broker and start it there",
        );

        let directory_id = step.draw_bytes();
        self.lifecycle.next_directory = Some(directory_id);
        replicas.store_directory_id(step, directory_id);
    }

    /// Handles another broker's handshake, or its answer to this broker's handshake.
    pub fn handshake_completed(
        &mut self,
        metadata: &mut Metadata,
        step: &mut StepContext,
        by: PeerIdentity,
    ) {
        let broker = by.id;
        let address = by.address.clone();
        if !self.lifecycle.peers.remember(by) {
            return;
        }
        if let Some(address) = address {
            metadata.note_hello(broker, address);
        }
        if matches!(metadata.phase(), Phase::Starting | Phase::Ready) {
            validate_handshake(metadata, self, step, broker);

            if let Err(refusal) = start_options::check_single_restore(metadata, &self.lifecycle) {
                failure::refuse(metadata, self, step, &refusal);
            }
        }
    }
}

/// Checks the last handshake of a broker against the metadata.
pub(crate) fn validate_handshake(
    metadata: &Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    broker: BrokerId,
) {
    if membership.lifecycle.peers.is_older_copy(metadata, broker) {
        step.warn(Subject::broker(broker).line(format!(
            "broker {broker} was started on an older copy of its data directory: it neither votes \
             nor leads until it has caught up. If the newer directory still exists, stop broker \
             {broker} and start it there. If it runs twice, stop the process on the copy"
        )));
        membership.lifecycle.peers.report_later_run(metadata, step, broker);
    } else if let Some(quorum) = membership.metadata_log.quorum.as_mut() {
        quorum.handshake_completed(step.now.mono);
    }

    let cluster = membership.lifecycle.peers.get(broker).and_then(|peer| peer.cluster.clone());
    if let Some(cluster) = cluster {
        start_options::check_cluster_of_peer(metadata, membership, step, broker, &cluster);
    }
}
