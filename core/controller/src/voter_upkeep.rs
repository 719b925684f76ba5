//! AddRaftVoter and RemoveRaftVoter: an operator gives a broker a vote in the metadata quorum, or
//! removes it (KIP-853).
//!
//! `quipu.voters` gives a removed voter no vote until it is added again, so its id may stay in the
//! lists.

use std::collections::{BTreeMap, BTreeSet};

use quipu_metadata::Metadata;
use quipu_metadata::cluster::api_error::ApiError;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_metadata::quorum::Quorum;
use quipu_protocol::ids::BrokerId;
use quipu_protocol::quoted::quoted;
use quipu_protocol::wire::ErrorCode;
use quipu_step::log_line::Subject;
use quipu_step::peer::message::Report;
use quipu_step::step_context::StepContext;

use crate::decide::decide;
use crate::{ActiveController, Event, NodeView};

/// The directory id in a request that means any directory of the broker.
const ANY_DIRECTORY: DirectoryId = [0; 16];

type Electorate = BTreeMap<BrokerId, DirectoryId>;

pub(crate) fn check_cluster(metadata: &Metadata, named: Option<&str>) -> Result<(), ApiError> {
    if metadata.is_alone() {
        let why = "This broker is a cluster by itself: it has no voters.";
        return Err((ErrorCode::INVALID_REQUEST, why.into()));
    }

    let ours = metadata.draft().cluster_id().unwrap_or_default();
    match named.filter(|named| *named != ours) {
        Some(other) => {
            let why = format!("This is the cluster {ours}, not {}.", quoted(other));
            Err((ErrorCode::INCONSISTENT_CLUSTER_ID, why))
        }
        None => Ok(()),
    }
}

/// Allows only one voter change at a time: any majority before it and any majority after it
/// have a voter in common.
pub(crate) fn check_voters_may_change(metadata: &Metadata, node: NodeView) -> Result<(), ApiError> {
    if voters_may_change(metadata, node) {
        return Ok(());
    }
    let why = "Another change of the voters is in progress, or the active controller is new. Try \
               again in a moment.";
    Err((ErrorCode::REQUEST_TIMED_OUT, why.into()))
}

pub(crate) fn voters_are(
    metadata: &Metadata,
    voters: BTreeMap<BrokerId, DirectoryId>,
) -> MetadataRecord {
    let cluster_id = metadata.draft().cluster_id().unwrap_or_default().to_owned();
    MetadataRecord::QuorumFormed { cluster_id, voters }
}

/// Resigns as the active controller once the removal of this broker's vote is committed: it
/// counts for no majority.
pub(crate) fn resign_without_vote(
    metadata: &Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
) {
    let image = metadata.image();
    let has_none = !image.voters().is_empty() && !image.voters().contains_key(&metadata.me());
    let leads = node.quorum.is_some_and(|quorum| quorum.is_leader());
    if leads && has_none && metadata.draft().voters() == image.voters() {
        step.info("this broker is no voter any more: another broker becomes the active controller");
        controller.events.push_back(Event::Resigns);
    }
}

pub(crate) fn is_meant(asked: DirectoryId, now: DirectoryId) -> bool {
    asked == ANY_DIRECTORY || asked == now
}

/// Warns if a broker is configured with other voters than this one: which of them count would
/// depend on who leads.
pub(crate) fn compare_voter_lists(
    metadata: &Metadata,
    controller: &ActiveController,
    step: &mut StepContext,
    broker: BrokerId,
) {
    let Some((_, report)) =
        controller.active.as_ref().and_then(|active| active.reports.get(&broker))
    else {
        return;
    };

    let theirs = metadata.draft().expected_voters(report.voters.iter().copied());
    let Some(ours) = metadata.expected_voters().filter(|_| !report.voters.is_empty()) else {
        return;
    };

    let words = |ids: &BTreeSet<BrokerId>| {
        ids.iter().map(ToString::to_string).collect::<Vec<String>>().join(",")
    };
    if theirs != ours {
        step.warn(Subject::broker(broker).line(format!(
            "quipu.voters (--voters) is {} at broker {broker}, but {} at broker {}: give all \
             brokers the same list. Until then, no other broker gets a vote",
            words(&theirs),
            words(&ours),
            metadata.me()
        )));
    }
}

/// Returns whether all committed metadata is on a broker's disk.
pub(crate) fn has_all_metadata(
    metadata: &Metadata,
    node: NodeView,
    broker: BrokerId,
    directory: DirectoryId,
) -> bool {
    let (known, _) = metadata.position();
    let mut heard = node.quorum.into_iter().flat_map(Quorum::progress);
    heard.any(|(id, p)| id == broker && p.directory == directory && p.flushed >= known)
}

/// Gives an active broker the vote that the configs assign to it, one step with each heartbeat.
pub(crate) fn give_back_vote(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
    broker: BrokerId,
) {
    let Some(cluster_id) = metadata.image().cluster_id().map(str::to_owned) else {
        return;
    };
    let Some(directory) = may_vote(metadata, controller, node, broker) else { return };
    let Some((voters, why)) = next_electorate(metadata.image().voters(), broker, directory) else {
        return;
    };

    step.info(Subject::broker(broker).line(format!("broker {broker} {why}")));
    decide(metadata, controller, step, vec![MetadataRecord::QuorumFormed { cluster_id, voters }]);
}

/// Returns the directory for which a broker may get a vote now. `None` if it has not caught up,
/// or while the voters may not change.
fn may_vote(
    metadata: &Metadata,
    controller: &ActiveController,
    node: NodeView,
    broker: BrokerId,
) -> Option<DirectoryId> {
    let registered = metadata.image().brokers().get(&broker).filter(|r| r.is_active())?;
    let directory = registered.directory?;
    let may = is_to_vote(metadata, controller, broker)
        && voters_may_change(metadata, node)
        && has_all_metadata(metadata, node, broker, directory);
    may.then_some(directory)
}

/// Returns whether an operator has added this voter, or every broker names it in `quipu.voters` and no
/// operator has removed its vote. Brokers that have joined report no list.
fn is_to_vote(metadata: &Metadata, controller: &ActiveController, broker: BrokerId) -> bool {
    let Some(active) = &controller.active else { return false };
    let names = |report: &Report| report.voters.contains(&broker);
    let is_listed = match metadata.config().cluster.has_joined {
        true => active.reports.get(&broker).is_some_and(|(_, report)| names(report)),
        false => metadata.config().voters.contains_key(&broker),
    };
    let mut live = active.reports.iter().filter(|(id, _)| metadata.image().is_active(**id));

    metadata.draft().is_added_voter(broker)
        || is_listed
            && !metadata.draft().is_removed_voter(broker)
            && live.all(|(_, (_, report))| report.voters.is_empty() || names(report))
}

/// Returns whether the voters may change now: no other change may be pending. Only a leader
/// that has committed something in its epoch knows that.
fn voters_may_change(metadata: &Metadata, node: NodeView) -> bool {
    let image = metadata.image();
    let draft = metadata.draft();
    let leads = node.quorum.filter(|quorum| quorum.is_leader()).map(Quorum::epoch);
    image.voters() == draft.voters() && leads == Some(metadata.position().1)
}

/// Returns the voters after the next step towards this vote, and a description of the step. `None`
/// if there is nothing to do.
fn next_electorate(
    voters: &Electorate,
    broker: BrokerId,
    directory: DirectoryId,
) -> Option<(Electorate, &'static str)> {
    let mut next = voters.clone();
    match next.remove(&broker) {
        Some(known) if known == directory => None,
        Some(_) => Some((
            next,
            "has returned with another log directory: the vote of the previous directory is \
             removed",
        )),
        None => {
            next.insert(broker, directory);
            Some((next, "has all metadata on its disk: it gets a vote"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vote_moves_to_another_directory_in_two_steps() {
        let b = BrokerId;
        let old = [7; 16];
        let new = [8; 16];
        let voters = Electorate::from([(b(1), [1; 16]), (b(2), [2; 16]), (b(3), old)]);
        assert_eq!(next_electorate(&voters, b(3), old), None);

        let (without, _) = next_electorate(&voters, b(3), new).unwrap();
        assert_eq!(without.keys().copied().collect::<Vec<_>>(), [b(1), b(2)]);
        let (with, _) = next_electorate(&without, b(3), new).unwrap();
        assert_eq!(with, Electorate::from([(b(1), [1; 16]), (b(2), [2; 16]), (b(3), new)]));
        assert_eq!(next_electorate(&with, b(3), new), None);
    }
}
