//! Joining the quorum once the metadata log is replayed, with the election state from disk.

use std::time::Duration;

use crate::broker::lifecycle::{cluster_id, failure, handshakes};
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::current_voters::voters;
use crate::broker::metadata_log::driver::drive_quorum;
use crate::broker::metadata_log::errors::{LostElectionState, StartRefusal};
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::metadata_log::{
    crash_distrust, current_voters, new_cluster, recovery_decision, start_options,
};
use crate::broker::partitions::logs::Logs;
use crate::broker::parts::Parts;
use crate::broker::step_context::StepContext;
use crate::config::BrokerConfig;
use crate::ids::{LeaderEpoch, LogId};
use crate::quorum::Voters;
use crate::quorum::{Config, ElectionState, Quorum, QuorumTimeouts, Voter};

/// How long a voter that could form a cluster alone waits first. Brokers of an older cluster
/// connect to it at least once a second.
const LEADS_AFTER: Duration = Duration::from_millis(1_500);

/// Joins the quorum, once the metadata on this broker's disk is replayed.
pub(crate) fn join(parts: &mut Parts, step: &mut StepContext) {
    if let Err(refusal) = check_start(parts, step) {
        return failure::refuse(parts, step, &refusal);
    }

    // A snapshot may contain addresses of brokers.
    parts.metadata.check_own_address(parts.metadata_log.end_at_start);
    parts.metadata.warn_of_new_address(step);

    let election = match election_found(&parts.metadata, &mut parts.metadata_log, &parts.logs, step)
    {
        Ok(election) => election,
        Err(why) => {
            let why = format!(
                "the votes of this broker are lost: {why}. Voting again could elect two leaders. \
                 Empty the data directory, and the broker joins as a new one"
            );
            return failure::die(parts, step, why);
        }
    };

    let Parts { metadata, metadata_log, lifecycle, logs, remote, .. } = parts;

    let registered = metadata.draft().brokers().get(&metadata.me()).and_then(|it| it.directory);
    let is_registered = registered == Some(lifecycle.identity().directory_id);
    remote
        .note_directory(logs.reports.is_copy(), is_registered.then_some(metadata_log.end_at_start));

    // A snapshot contains only committed metadata. The log reaches its end, or has restarted
    // there.
    let known = metadata.position().0;
    logs.metadata_log().raise_high(known);

    if !metadata.is_alone() {
        lifecycle.guess_time(step.now, logs.metadata_log().segments().max_timestamp());
    }

    let voters = voters(metadata, metadata_log, lifecycle);
    let leads_after = if has_no_others(metadata, metadata_log, &voters) {
        Duration::ZERO
    } else if logs.reports.is_copy() {
        // The other nodes may be restored too, and one of them may know a newer run.
        metadata.config().cluster.recovery_wait.max(LEADS_AFTER)
    } else {
        LEADS_AFTER
    };

    let listed = metadata.config().voters.keys().copied().collect();
    let me = Voter { id: metadata.me(), directory: lifecycle.identity().directory_id };
    let config =
        Config { me, times: times(metadata.config()), seed: step.draw(), listed, leads_after };

    let mut quorum = Quorum::new(config, voters, election, step.now.mono);

    if let Some(newest) = metadata_log.snapshots.newest() {
        quorum.set_snapshot(newest);
    }

    crash_distrust::distrust_after_crash(metadata, metadata_log, logs, step, &mut quorum);
    recovery_decision::begin(metadata, metadata_log, logs, step, &mut quorum);
    new_cluster::begin(metadata, metadata_log, &mut quorum, step.now.mono);

    metadata_log.quorum = Some(quorum);
    current_voters::voters_changed(metadata, metadata_log, lifecycle);
    lifecycle.beat_at(step.now.mono);
    metadata.feature_level_changed(step);
    handshakes::validate_handshakes(metadata, metadata_log, lifecycle, step);

    drive_quorum(parts, step, |quorum, now, log, out| quorum.tick(now, log, out));
}

/// Determines the cluster of this broker, and checks that its configs and options agree with it.
fn check_start(parts: &mut Parts, step: &mut StepContext) -> Result<(), StartRefusal> {
    let Parts { metadata, metadata_log, lifecycle, logs, .. } = parts;

    start_options::check_voter_list(metadata, metadata_log)?;
    if logs.reports.has_lost_metadata()
        && (!metadata.has_other_voters() || metadata_log.options.recover_quorum)
    {
        return Err(StartRefusal::MetadataNotCopied);
    }

    cluster_id::find_cluster(metadata, lifecycle, logs, step);
    cluster_id::check_cluster_id(metadata, lifecycle)?;
    start_options::check_single_restore(metadata, lifecycle)
}

/// Returns whether no other broker can know more about the cluster than this one, or none has
/// to be asked.
fn has_no_others(metadata: &Metadata, metadata_log: &MetadataLog, voters: &Voters) -> bool {
    let has_formed = matches!(voters, Voters::Formed(_));
    let is_only_one =
        has_formed && metadata.draft().brokers().keys().all(|id| *id == metadata.me());

    is_only_one || metadata_log.options.new_cluster
}

/// Returns the election state from disk, with at least the newest epoch of the metadata log.
fn election_found(
    metadata: &Metadata,
    metadata_log: &mut MetadataLog,
    logs: &Logs,
    step: &mut StepContext,
) -> Result<ElectionState, LostElectionState> {
    let newest = logs.partitions[&LogId::METADATA].epoch;
    let kept = match std::mem::replace(&mut metadata_log.election_kept, Ok(None)) {
        Ok(Some(bytes)) => ElectionState::decode(&bytes).map_err(Into::into),
        Ok(None) if metadata.is_alone() || newest == LeaderEpoch::default() => {
            Ok(ElectionState::default())
        }
        Ok(None) => Err(LostElectionState::Empty),
        Err(why) => Err(LostElectionState::Unreadable(why)),
    };

    let election = match kept {
        Ok(election) => election,
        // A standalone broker has promised nothing to other nodes.
        Err(why) if metadata.is_alone() => {
            step.warn(format!(
                "the election state is lost: {why}. A quorum of one continues without it"
            ));
            ElectionState::default()
        }
        Err(why) => return Err(why),
    };

    let epoch = election.epoch.max(newest);

    let is_behind = election.epoch < epoch;
    Ok(if is_behind { ElectionState { epoch, voted: None, leader: None } } else { election })
}

fn times(config: &BrokerConfig) -> QuorumTimeouts {
    let ms = Duration::from_millis;
    QuorumTimeouts {
        election: ms(config.quorum.election_timeout_ms),
        fetch: ms(config.quorum.fetch_timeout_ms),
        request: ms(config.quorum.request_timeout_ms),
    }
}
