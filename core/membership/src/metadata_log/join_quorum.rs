//! Joining the quorum once the metadata log is replayed, with the election state from disk.

use std::time::Duration;

use quipu_base::config::BrokerConfig;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::broker_settings::BrokerSettings;
use quipu_metadata::quorum::{Config, ElectionState, Quorum, QuorumTimeouts, Voter, Voters};
use quipu_protocol::ids::LeaderEpoch;
use quipu_replicas::{MetadataStore, Replicas};
use quipu_step::interface::Effect;
use quipu_step::step_context::StepContext;

use crate::lifecycle::{cluster_id, failure, handshakes};
use crate::metadata_log::current_voters::voters;
use crate::metadata_log::driver::drive_quorum;
use crate::metadata_log::errors::{LostElectionState, StartRefusal};
use crate::metadata_log::{
    MetadataLog, crash_distrust, current_voters, new_cluster, recovery_decision, start_options,
};
use crate::{Event, Membership};

/// How long a voter that could form a cluster alone waits first. Brokers of an older cluster
/// connect to it at least once a second.
const LEADS_AFTER: Duration = Duration::from_millis(1_500);

/// Joins the quorum, once the metadata on this broker's disk is replayed.
pub(crate) fn join(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    if let Err(refusal) = check_start(metadata, replicas, membership, step) {
        return failure::refuse(metadata, membership, step, &refusal);
    }

    // A snapshot may contain addresses of brokers.
    metadata.check_own_address(replicas.metadata_end_at_start());
    if let Some(warning) = metadata.new_address_warning() {
        step.warn(warning);
    }

    let election = match election_found(metadata, &mut membership.metadata_log, step) {
        Ok(election) => election,
        Err(why) => {
            let why = format!(
                "the votes of this broker are lost: {why}. Voting again could elect two leaders. \
                 Start the broker on an empty data directory, and it joins as a new one. Keep this \
                 directory until the cluster is healthy"
            );
            return failure::die(metadata, membership, step, why);
        }
    };

    let registered = metadata.draft().brokers().get(&metadata.me()).and_then(|it| it.directory);
    let is_registered = registered == Some(membership.lifecycle.identity().directory_id);
    let registered_until = is_registered.then_some(replicas.metadata_end_at_start());
    membership.events.push_back(Event::Joined { registered_until });

    if !metadata.is_alone() {
        membership
            .lifecycle
            .guess_time(step.now, replicas.metadata_log().segments().max_timestamp());
    }

    let voters = voters(metadata, membership);
    let leads_after = if has_no_others(metadata, &membership.metadata_log, &voters) {
        Duration::ZERO
    } else {
        LEADS_AFTER
    };

    let listed = metadata.config().voters.keys().copied().collect();
    let me = Voter { id: metadata.me(), directory: membership.lifecycle.identity().directory_id };
    let config =
        Config { me, times: times(metadata.config()), seed: step.draw(), listed, leads_after };

    let mut quorum = Quorum::new(config, voters, election, step.now.mono);

    if let Some(newest) = membership.metadata_log.snapshots.newest() {
        quorum.set_snapshot(newest);
    }

    crash_distrust::distrust_after_crash(metadata, replicas, step, &mut quorum);
    recovery_decision::begin(metadata, replicas, &mut membership.metadata_log, step, &mut quorum);
    new_cluster::begin(metadata, &mut membership.metadata_log, &mut quorum, step.now.mono);

    membership.metadata_log.quorum = Some(quorum);
    current_voters::voters_changed(metadata, membership);
    membership.lifecycle.beat_at(step.now.mono);
    metadata.republish_rules();
    step.emit(Effect::OldestProtocol(metadata.image().level().oldest_protocol()));

    // These handshakes arrived before the metadata log was replayed.
    for broker in Vec::from_iter(membership.lifecycle.peers.ids()) {
        handshakes::validate_handshake(metadata, membership, step, broker);
    }

    drive_quorum(metadata, replicas, membership, step, |quorum, now, log, out| {
        quorum.tick(now, log, out)
    });
}

/// Determines the cluster of this broker, and checks that its configs and options agree with it.
fn check_start(
    metadata: &Metadata,
    replicas: &Replicas,
    membership: &mut Membership,
    step: &mut StepContext,
) -> Result<(), StartRefusal> {
    start_options::check_voter_list(metadata, &membership.metadata_log)?;
    if replicas.found().has_lost_metadata()
        && (!metadata.has_other_voters() || membership.metadata_log.options.recover_quorum)
    {
        return Err(StartRefusal::MetadataNotCopied);
    }

    // The controller checks that for a member. A copy must not write to the store anyway.
    if metadata.is_alone() && !replicas.found().is_copy() {
        let settings = BrokerSettings::new(metadata.config(), metadata.endpoints());
        metadata.draft().check_copies_go_on(metadata.me(), &settings)?;
    }

    cluster_id::find_cluster(metadata, replicas, &mut membership.lifecycle, step);
    cluster_id::check_cluster_id(metadata, &membership.lifecycle)?;
    start_options::check_single_restore(metadata, &membership.lifecycle)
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
    step: &mut StepContext,
) -> Result<ElectionState, LostElectionState> {
    let newest = metadata_log.epoch_at_start;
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
