//! This broker's registration requests and heartbeats, with all that it reports to the active
//! controller.

use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::broker_settings::BrokerSettings;
use quipu_metadata::cluster::features::FeatureLevel;
use quipu_metadata::cluster::heartbeats::Heartbeat;
use quipu_metadata::cluster::registered_broker::incarnation;
use quipu_metadata::cluster::remembered_settings::REMEMBERING_LEVEL;
use quipu_protocol::time::Timestamp;
use quipu_replicas::MetadataStore;
use quipu_step::peer::message::{PeerMessage, Report, ToController};
use quipu_step::step_context::StepContext;

use crate::lifecycle::incarnations::{self, Marks};
use crate::lifecycle::{cordon, cut_off, handshakes, self_fencing};
use crate::metadata_log::driver::drive_quorum;
use crate::metadata_log::{MetadataLog, new_cluster, recovery_survey, vote_checks};
use crate::{Event, Membership, forwarding};

/// Sends the next heartbeat, or the request to be registered, and schedules the one after it.
pub(crate) fn beat(
    metadata: &mut Metadata,
    replicas: &mut dyn MetadataStore,
    membership: &mut Membership,
    step: &mut StepContext,
) {
    recovery_survey::advance(metadata, replicas, membership, step);
    cut_off::check(metadata, replicas, membership, step);
    for leader in replicas.take_fetch_timeouts() {
        membership.silent.timed_out(leader, step.now.mono);
    }

    let now = step.now;

    let pause_ms = new_cluster::beat(metadata, &mut membership.metadata_log, now.mono);
    membership.lifecycle.next_beat = Some(now.mono.after_ms(pause_ms));
    membership.events.push_back(Event::Tick);
    if membership.lifecycle.taken_out == Some(metadata.run()) {
        return;
    }

    vote_checks::check_votes(metadata, replicas, membership, step);
    if membership.lifecycle.cluster_id().is_none()
        || metadata.draft().level() < FeatureLevel::OLDEST
    {
        // The metadata does not name the cluster yet, or its controller has yet to raise the level.
        return;
    }

    renew_lease(metadata, membership, step);
    incarnations::mark_directory(metadata, replicas, membership, step);

    if replicas.cannot_write(metadata) {
        let wants_fence = true;
        let message = heartbeat(metadata, membership, wants_fence, now.wall);
        return send_to_voters(&membership.metadata_log, step, &message);
    }

    let is_registered = metadata.is_registered();
    if !is_registered && !incarnations::may_register(metadata, replicas, membership, step) {
        return;
    }

    report_settings(metadata, membership, step);

    // The static cordon follows the registration and precedes each heartbeat.
    if is_registered {
        cordon::report_static_cordon(metadata, membership, step);
        let wants_fence = self_fencing::is_deaf(metadata, membership, now.mono);
        membership.send_to_controller(step, heartbeat(metadata, membership, wants_fence, now.wall));
    } else {
        let request = membership.lifecycle.registration(metadata);
        membership.send_to_controller(step, ToController::Register(request));
        cordon::report_static_cordon(metadata, membership, step);
    }

    membership.events.push_back(Event::HeartbeatSent);
    replicas.repeat_reports(metadata, now.mono);
    forwarding::send_forwards(metadata, membership, step);
}

/// Sends this broker's settings, until the metadata has them.
fn report_settings(metadata: &Metadata, membership: &mut Membership, step: &mut StepContext) {
    if membership.lifecycle.settings_recorded == Some(metadata.run())
        || metadata.config().cluster.is_controller_only
    {
        return;
    }

    let image = metadata.image();
    let recorded = image.safeguards().settings.of(metadata.me());
    let mut settings = BrokerSettings::new(metadata.config(), metadata.endpoints());

    if metadata.is_registered()
        && recorded == Some(&image.settings_to_record(metadata.me(), settings.clone()))
    {
        membership.lifecycle.settings_recorded = Some(metadata.run());
        return;
    }

    // The controller may run the previous release, which records a report as it is. A broker with a new
    // directory inherits what it lacks, and would be refused for a remembered value that is lower.
    let registered = metadata.draft().brokers().get(&metadata.me()).and_then(|it| it.directory);
    let is_known = registered == Some(membership.lifecycle.identity.directory_id);

    if is_known && metadata.draft().level() < REMEMBERING_LEVEL {
        settings = settings.remembering(metadata.draft().safeguards().settings.of(metadata.me()));
    }
    membership.send_to_controller(step, ToController::Settings(metadata.run(), settings.into()));
}

impl Membership {
    /// Starts a new run after this broker has lost records that followers may have, in an epoch in
    /// which it still leads. The active controller gives the new run new leader epochs, so that an
    /// offset never holds two different records in one epoch.
    pub fn begin_new_run(
        &mut self,
        metadata: &mut Metadata,
        replicas: &mut dyn MetadataStore,
        step: &mut StepContext,
    ) {
        // Writing the election state again gives the new run a number of its own.
        drive_quorum(metadata, replicas, self, step, |quorum, _, _, out| quorum.keep_again(out));

        metadata.begin_run(Incarnation(incarnation(self.lifecycle.writes, step.draw())));
        self.lifecycle.marks = Marks::new(metadata.run().0);
        handshakes::publish_identity(metadata, &self.lifecycle, step);
        replicas.follow_as(metadata.run());
        beat(metadata, replicas, self, step);
    }
}

/// Returns the message for a heartbeat, with its report.
fn heartbeat(
    metadata: &Metadata,
    membership: &Membership,
    wants_fence: bool,
    clock: Timestamp,
) -> ToController {
    let beat = Heartbeat {
        broker: metadata.me(),
        incarnation: metadata.run().0,
        applied: metadata.position().0,
        wants_fence,
        wants_stop: membership.lifecycle.is_leaving(),
    };

    let config = metadata.config();
    let voters = config.voters.keys().copied().filter(|_| !config.cluster.has_joined).collect();
    let mark = membership.lifecycle.marks.newest;
    ToController::Report(beat, Report { supports: metadata.supports(), voters, clock, mark })
}

/// Asks for a new lease after a quarter of its time. The first one begins before the broker
/// registers, since it serves only once it has applied its registration.
fn renew_lease(metadata: &mut Metadata, membership: &Membership, step: &mut StepContext) {
    metadata.begin_lease(step.now.mono);
    if metadata.is_lease_older(step.now.mono, metadata.config().security.staleness_ms / 4)
        && metadata.is_registered()
    {
        membership.send_to_controller(step, ToController::Lease(metadata.run(), step.now.mono));
    }
}

/// Sends a heartbeat to all voters. A broker that cannot store its election state sends nothing
/// in the quorum, so it may never learn of a new controller. The other voters ignore the
/// heartbeat.
fn send_to_voters(metadata_log: &MetadataLog, step: &mut StepContext, heartbeat: &ToController) {
    let voters = metadata_log.quorum().map(|quorum| quorum.voters().ids()).unwrap_or_default();
    for voter in voters {
        step.send(voter, PeerMessage::ToController(heartbeat.clone()));
    }
}
