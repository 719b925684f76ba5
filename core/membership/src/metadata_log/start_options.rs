//! Checks of the operator's start options against what the data directory and the other brokers
//! know.
//!
//! An existing cluster takes precedence over flags: a broker that would leave its cluster, or form
//! a second one beside it, refuses to start or waits.

use std::collections::BTreeMap;

use quipu_metadata::Metadata;
use quipu_metadata::quorum::Voters;
use quipu_protocol::ids::{BrokerId, TopicId};
use quipu_step::log_line::Subject;
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::lifecycle::Lifecycle;
use crate::metadata_log::MetadataLog;
use crate::metadata_log::errors::StartRefusal;

/// The operator's options for one start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartOptions {
    /// `--new-cluster`: form a new cluster although the broker knows an existing one.
    pub new_cluster: bool,
    /// `--recover-quorum`: become the only voter, since a majority of the voters is lost for good.
    pub recover_quorum: bool,
    /// What the start of a broker without partitions has found in its bucket.
    pub bucket: FoundBucket,
}

/// The owner of a broker's bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FoundBucket {
    /// It has none, or the start had no reason to look.
    #[default]
    Free,
    /// The cluster with this store id.
    OwnedBy(TopicId),
    /// The bucket could not be read.
    Unknown,
}

/// Checks that the configured list contains every committed voter that no operator has added.
/// Otherwise the broker would run apart from its cluster.
///
/// # Errors
/// Returns the reason, with the voters and the correct list.
pub(crate) fn check_voter_list(
    metadata: &Metadata,
    metadata_log: &MetadataLog,
) -> Result<(), StartRefusal> {
    let image = metadata.draft();
    let Some(cluster) = image.cluster_id().filter(|_| !image.voters().is_empty()) else {
        return Ok(());
    };

    let has_others =
        image.voters().keys().chain(image.brokers().keys()).any(|id| *id != metadata.me());
    let config = metadata.config();
    let named = |id: &&BrokerId| {
        let needs_no_entry = config.cluster.has_joined || image.is_added_voter(**id);
        config.voters.contains_key(*id) || needs_no_entry && !metadata.is_alone()
    };

    if metadata_log.options.recover_quorum && !named(&&metadata.me()) {
        return Err(StartRefusal::RecoversWithoutVote { me: metadata.me() });
    }

    let missing: Vec<BrokerId> = image.voters().keys().filter(|id| !named(id)).copied().collect();
    if missing.is_empty()
        || metadata_log.options.recover_quorum
        || metadata.is_alone() && !has_others
    {
        return Ok(());
    }

    let list = committed_voters(metadata);
    let list: Vec<String> = list.iter().map(|(id, address)| format!("{id}@{address}")).collect();

    Err(StartRefusal::UnlistedVoters {
        me: metadata.me(),
        cluster: cluster.to_owned(),
        voters: list.join(","),
        missing: (!metadata.is_alone()).then_some(missing),
    })
}

/// Checks that a restored directory is the first of its cluster. The logs of two restores look alike, so
/// neither would be replaced by the other.
pub(crate) fn check_single_restore(
    metadata: &Metadata,
    lifecycle: &Lifecycle,
) -> Result<(), StartRefusal> {
    let image = metadata.draft();
    let is_first = image.safeguards().regrowth.is_restored && image.cluster_id().is_none();
    let own = lifecycle.cluster_id().filter(|_| is_first);

    own.and_then(|id| lifecycle.peers.first_of(id))
        .map_or(Ok(()), |other| Err(StartRefusal::RestoredTwice { other }))
}

/// Handles the cluster id of another broker: if this broker does not know a cluster yet, it
/// must not form a second one.
pub(crate) fn check_cluster_of_peer(
    metadata: &Metadata,
    membership: &mut Membership,
    step: &mut StepContext,
    from: BrokerId,
    cluster: &str,
) {
    let Some(quorum) = &mut membership.metadata_log.quorum else { return };
    let is_new = matches!(quorum.voters(), Voters::Forming(_))
        && membership.lifecycle.cluster_id().is_none();
    if !is_new || membership.metadata_log.options.new_cluster {
        return;
    }

    let only_voter = quorum.voters().others(metadata.me()).is_empty();
    quorum.know_cluster();
    if only_voter {
        step.warn(Subject::broker(from).line(format!(
            "broker {from} belongs to the cluster {cluster}, whose only voter is this broker, but \
             the data directory of this broker is empty. It waits, because it would form a second \
             cluster. Start it on its old directory. If that is lost, start it once with \
             --recover-quorum while the others run. To form a new cluster, start this broker once \
             with --new-cluster"
        )));
    }
}

/// Returns the committed voters with their addresses, from the configs or from their
/// registrations.
fn committed_voters(metadata: &Metadata) -> BTreeMap<BrokerId, String> {
    let image = metadata.draft();
    let registered = |id: &BrokerId| {
        let peer = image.brokers().get(id)?.peer.as_ref()?;
        Some(format!("{}:{}", peer.host, peer.port))
    };
    let address =
        |id: &BrokerId| metadata.config().voters.get(id).cloned().or_else(|| registered(id));
    let unknown = || "HOST:PORT".to_string();

    image.voters().keys().map(|id| (*id, address(id).unwrap_or_else(unknown))).collect()
}
