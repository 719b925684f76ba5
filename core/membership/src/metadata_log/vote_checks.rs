//! A quorum that cannot elect a leader although voters run: too many have lost their votes, or one
//! withholds its vote after a crash.
//!
//! A vote belongs to a data directory. A voter on an empty directory, or on an older copy of its
//! own, gets its vote back only from a leader. Backups that were taken one broker after the other
//! are such copies: each knows later runs of the brokers before it. If all voters are copies,
//! they recover by themselves. Otherwise newer directories may still exist, so an operator decides.

use quipu_metadata::Metadata;
use quipu_metadata::cluster::registered_broker::DirectoryId;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_protocol::time::Instant;
use quipu_replicas::Replicas;
use quipu_step::step_context::StepContext;

use crate::Membership;
use crate::lifecycle::Lifecycle;
use crate::metadata_log::MetadataLog;

/// How long the votes must be missing before it is reported, in milliseconds. A broker that was
/// away may know outdated voters until it has found the leader.
const PATIENCE_MS: i64 = 2_000;

/// The same for a vote that is withheld. It is longer than the default of
/// `quipu.voter.crash.wait.ms`.
const CRASH_PATIENCE_MS: i64 = 10_000;

/// Whether a majority of the votes is missing, as this broker last found.
#[derive(Debug, Default)]
pub(crate) struct LostVotes {
    pub(crate) since: Option<Instant>,
    /// The cause and the way out, once they are logged.
    pub(crate) report: Option<String>,
    /// True if this run has ever reported it. The shell has accepted clients since then.
    pub(crate) was_reported: bool,
}

/// Logs the way out if too few voters can vote to elect a leader.
pub(crate) fn check_votes(
    metadata: &Metadata,
    replicas: &Replicas,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    let lost_votes = voters_without_majority(metadata, membership)
        .map(|(lost, kept)| (way_out(&lost, &kept), PATIENCE_MS));
    let withheld_vote = || {
        why_vote_is_withheld(metadata, replicas, &membership.metadata_log)
            .map(|report| (report, CRASH_PATIENCE_MS))
    };
    let newer_observers = || {
        why_observers_are_awaited(metadata, &membership.metadata_log)
            .map(|report| (report, CRASH_PATIENCE_MS))
    };
    let absent_cluster =
        || why_no_cluster_forms(&membership.metadata_log).map(|report| (report, CRASH_PATIENCE_MS));

    let found = lost_votes.or_else(withheld_vote).or_else(newer_observers).or_else(absent_cluster);
    let state = &mut membership.metadata_log.lost_votes;
    let Some((report, patience_ms)) = found else {
        state.since = None;
        state.report = None;
        return;
    };

    let since = *state.since.get_or_insert(step.now.mono);
    if step.now.mono >= since.after_ms(patience_ms) && state.report.as_ref() != Some(&report) {
        step.warn(report.clone());
        state.report = Some(report);
        state.was_reported = true;
    }
}

/// Explains why one of several voters with an empty log forms no cluster, if it knows of one.
fn why_no_cluster_forms(metadata_log: &MetadataLog) -> Option<String> {
    let quorum = metadata_log.quorum.as_ref().filter(|quorum| !quorum.has_leader())?;

    (quorum.must_not_form() && quorum.voters().nodes().count() > 1).then(|| {
        "this broker has no metadata, and forms no new cluster, because a broker has belonged to \
         one. Start the voters that have its metadata. If no disk has it any more, stop all brokers, \
         move away the data directories of those that have lost their metadata, and start all again"
            .to_owned()
    })
}

/// Explains which voters this broker waits for after its crash, if it does.
fn why_vote_is_withheld(
    metadata: &Metadata,
    replicas: &Replicas,
    metadata_log: &MetadataLog,
) -> Option<String> {
    let quorum = metadata_log.quorum.as_ref().filter(|quorum| !quorum.has_leader())?;
    let awaited: Vec<String> = quorum.awaited_voters().iter().map(ToString::to_string).collect();
    let remedy = match quorum.has_wait_limit() {
        true => "restart the running brokers with a lower quipu.voter.crash.wait.ms".to_string(),
        false => format!(
            "start broker {} once with --recover-quorum, while the others run: it has the longest \
             metadata log. Changes that no running node has are undone, deletions too",
            quorum.longest_log(replicas.log(LogId::METADATA)?)
        ),
    };

    (!awaited.is_empty()).then(|| {
        format!(
            "the metadata quorum cannot elect a leader: broker {} may have lost committed \
             metadata in a crash or a restore, so it does not vote before it has seen the logs of \
             these voters: {}. Start them. If they are gone for good, {remedy}",
            metadata.me(),
            awaited.join(", ")
        )
    })
}

/// Explains which observers this voter waits for on its copy, if it does.
fn why_observers_are_awaited(metadata: &Metadata, metadata_log: &MetadataLog) -> Option<String> {
    let quorum = metadata_log.quorum.as_ref().filter(|quorum| !quorum.has_leader())?;
    let awaited: Vec<String> = quorum.awaited_observers().iter().map(ToString::to_string).collect();
    let me = metadata.me();

    (!awaited.is_empty() && quorum.is_voter()).then(|| {
        format!(
            "the metadata quorum cannot elect a leader: broker {me} runs on a copy of its data \
             directory, and these nodes may have newer metadata: {}. Start them. If they run, or \
             are gone for good, start broker {me} once with --recover-quorum, while the others \
             run. Changes that no running node has are undone, deletions too",
            awaited.join(", ")
        )
    })
}

/// Returns the voters that have lost their votes and the others, if the others are no majority
/// and none leads.
fn voters_without_majority(
    metadata: &Metadata,
    membership: &Membership,
) -> Option<(Vec<BrokerId>, Vec<BrokerId>)> {
    let voters = membership.quorum().filter(|quorum| !quorum.has_leader())?.voters();
    let has_lost_vote = |id: &BrokerId| {
        voters
            .directory(*id)
            .is_some_and(|votes| runs_elsewhere(metadata, &membership.lifecycle, *id, votes))
    };

    let (lost, kept): (Vec<_>, Vec<_>) = voters.nodes().partition(has_lost_vote);
    (!lost.is_empty() && !voters.are_majority(kept.len())).then_some((lost, kept))
}

/// Returns true if a broker is known to run on another directory than this one, or on an older
/// copy of it.
fn runs_elsewhere(
    metadata: &Metadata,
    lifecycle: &Lifecycle,
    broker: BrokerId,
    directory: DirectoryId,
) -> bool {
    if broker == metadata.me() {
        return lifecycle.identity().directory_id != directory;
    }
    lifecycle.peers.is_older_copy(metadata, broker)
        || lifecycle.peers.directory_of(broker).is_some_and(|named| named != directory)
}

fn way_out(lost: &[BrokerId], kept: &[BrokerId]) -> String {
    let lost: Vec<String> = lost.iter().map(ToString::to_string).collect();
    let newest = match kept {
        [only] => format!("broker {only}"),
        _ => "one of the voters".to_owned(),
    };

    format!(
        "the metadata quorum cannot elect a leader: these voters run on empty data directories or \
         on older copies, which have no vote: {}. Start those brokers on their newest \
         directories. If these are lost: start {newest} once with --recover-quorum, while the \
         others run (docs/guides/backups.md). If all voters are copies, it is enough \
         to start all nodes",
        lost.join(", ")
    )
}
