//! This broker's registration requests and heartbeats, with all that it reports to the active
//! controller.

use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::lifecycle::stored_runs::Marks;
use crate::broker::lifecycle::{cordon, cut_off, disk_reports, handshakes, incarnations};
use crate::broker::metadata::state::Metadata;
use crate::broker::metadata_log::driver::drive_quorum;
use crate::broker::metadata_log::state::MetadataLog;
use crate::broker::metadata_log::{new_cluster, recovery_survey, vote_checks};
use crate::broker::partitions::{election_reports, staying_replicas};
use crate::broker::parts::Parts;
use crate::broker::peers::{forwarding, to_controller};
use crate::broker::step_context::StepContext;
use crate::cluster::broker_settings::BrokerSettings;
use crate::cluster::features::FeatureLevel;
use crate::cluster::heartbeats::Heartbeat;
use crate::cluster::registered_broker::incarnation;
use crate::peer::message::{Report, ToController};
use crate::replica::messages::Incarnation;
use crate::time::Timestamp;

/// The first version of the brokers' protocol whose heartbeats contain reports.
const REPORTS: u16 = 3;

/// Sends the next heartbeat, or the request to be registered, and schedules the one after it.
pub(crate) fn beat(parts: &mut Parts, step: &mut StepContext) {
    recovery_survey::advance(parts, step);
    cut_off::check(parts, step);
    parts.broker_requests.silent.note_fetches(&mut parts.replication.asking, step.now.mono);

    let Parts { metadata, metadata_log, controller, lifecycle, logs, .. } = parts;
    let now = step.now;

    let pause_ms = new_cluster::beat(metadata, metadata_log, now.mono);
    lifecycle.next_beat = Some(now.mono.after_ms(pause_ms));
    controller.end_wait_for_voters(now.mono);
    if lifecycle.taken_out == Some(lifecycle.run) {
        return;
    }

    vote_checks::check_votes(metadata, metadata_log, lifecycle, logs, step);
    if lifecycle.cluster_id().is_none() {
        // The metadata does not name the cluster yet.
        return;
    }

    renew_lease(metadata, metadata_log, lifecycle, step);
    incarnations::mark_directory(parts, step);

    if parts.logs.cannot_write() {
        let beat = Heartbeat { wants_fence: true, ..heartbeat(&parts.metadata, &parts.lifecycle) };
        return to_controller::send_to_voters(
            &parts.metadata_log,
            step,
            &with_report(parts, beat, now.wall),
        );
    }

    let is_registered = parts.lifecycle.is_registered(&parts.metadata);
    if !is_registered && !incarnations::may_register(parts, step) {
        return;
    }

    report_settings(parts, step);

    // The static cordon follows the registration and precedes each heartbeat.
    if is_registered {
        report_cordon(parts, step);
        let beat = Heartbeat {
            wants_fence: parts.lifecycle.is_deaf(&parts.metadata, &parts.controller, now.mono),
            ..heartbeat(&parts.metadata, &parts.lifecycle)
        };
        to_controller::send(&parts.metadata_log, step, with_report(parts, beat, now.wall));
    } else {
        let request = parts.lifecycle.registration(&parts.metadata);
        to_controller::send(&parts.metadata_log, step, ToController::Register(request));
        report_cordon(parts, step);
    }

    repeat_requests(parts, step);
}

/// Sends this broker's settings, until the metadata has them.
fn report_settings(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, metadata_log, lifecycle, .. } = parts;
    let level = FeatureLevel::SAFEGUARDS;
    if lifecycle.settings_recorded == Some(lifecycle.run)
        || metadata.supports() < level
        || metadata.config().cluster.is_controller_only
    {
        return;
    }

    let settings = BrokerSettings::new(metadata.config(), metadata.endpoints());
    let recorded = metadata.image().safeguards().settings.of(metadata.me());
    let all_read = metadata.image().level() >= level;
    let reads =
        |id| all_read || id == metadata.me() || lifecycle.peers.reads(id, level.oldest_protocol());

    if lifecycle.is_registered(metadata)
        && recorded.is_some_and(|it| settings.clone().after(it) == *it)
    {
        lifecycle.settings_recorded = Some(lifecycle.run);
    } else if metadata_log.known_controller().is_some_and(reads) {
        to_controller::send(
            metadata_log,
            step,
            ToController::Settings(lifecycle.run, settings.into()),
        );
    }
}

fn report_cordon(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, metadata_log, lifecycle, forwards, .. } = parts;
    cordon::report_static_cordon(metadata, metadata_log, lifecycle, forwards, step);
}

/// Sends all reports and requests that the active controller has not acted on yet.
fn repeat_requests(parts: &mut Parts, step: &mut StepContext) {
    let Parts { metadata, metadata_log, lifecycle, forwards, logs, coordinators, .. } = parts;

    disk_reports::ask_to_be_replaced(metadata, metadata_log, lifecycle, logs, step);
    election_reports::report_logs(metadata, metadata_log, lifecycle, logs, step);
    staying_replicas::report_intact(metadata, metadata_log, lifecycle, logs, step);
    disk_reports::ask_for_hand_over(metadata, metadata_log, lifecycle, logs, step);
    disk_reports::report_no_room(metadata, metadata_log, lifecycle, logs, step);

    if coordinators.producer_ids.is_asked() {
        to_controller::send(metadata_log, step, ToController::ProducerIds(lifecycle.run));
    }
    forwarding::send_forwards(metadata, metadata_log, lifecycle, forwards, step);
}

/// Starts a new run after this broker has lost records that followers may have, in an epoch in
/// which it still leads. The active controller gives the new run new leader epochs, so that an
/// offset never holds two different records in one epoch.
pub(crate) fn begin_new_run(parts: &mut Parts, step: &mut StepContext) {
    if parts.metadata.draft().level() >= FeatureLevel::RUNS {
        // Writing the election state again gives the new run a number of its own.
        drive_quorum(parts, step, |quorum, _, _, out| quorum.keep_again(out));
    }

    let Parts { lifecycle, replication, .. } = parts;

    lifecycle.run = Incarnation(incarnation(lifecycle.writes, step.draw()));
    lifecycle.marks = Marks::new(lifecycle.run.0);
    handshakes::publish_identity(lifecycle, step);
    replication.new_run(lifecycle.run);
    beat(parts, step);
}

/// Returns a heartbeat that does not ask for fencing.
fn heartbeat(metadata: &Metadata, lifecycle: &Lifecycle) -> Heartbeat {
    Heartbeat {
        broker: metadata.me(),
        incarnation: lifecycle.run.0,
        applied: metadata.position().0,
        wants_fence: false,
        wants_stop: lifecycle.is_leaving(),
    }
}

/// Returns the message for a heartbeat, with a report if the active controller supports it.
fn with_report(parts: &Parts, beat: Heartbeat, clock: Timestamp) -> ToController {
    let Parts { metadata, metadata_log, lifecycle, .. } = parts;

    let reads = |id| id == metadata.me() || lifecycle.peers.reads(id, REPORTS);
    if metadata.supports() < FeatureLevel::RUNS
        || !metadata_log.known_controller().is_some_and(reads)
    {
        return ToController::Heartbeat(beat);
    }

    let config = metadata.config();
    let voters = config.voters.keys().copied().filter(|_| !config.cluster.has_joined).collect();
    let mark = lifecycle.marks.newest();
    ToController::Report(beat, Report { supports: metadata.supports(), voters, clock, mark })
}

/// Asks for a new lease after a quarter of its time. The first one begins before the broker
/// registers, since it serves only once it has applied its registration.
fn renew_lease(
    metadata: &mut Metadata,
    metadata_log: &MetadataLog,
    lifecycle: &Lifecycle,
    step: &mut StepContext,
) {
    metadata.begin_lease(step.now.mono);
    if metadata.is_lease_older(step.now.mono, metadata.config().security.staleness_ms / 4)
        && lifecycle.is_registered(metadata)
    {
        to_controller::send(metadata_log, step, ToController::Lease(lifecycle.run, step.now.mono));
    }
}
