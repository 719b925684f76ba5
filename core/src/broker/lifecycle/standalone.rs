//! The registration of a standalone broker: a broker that was started without voters.
//!
//! Its metadata log names no voters and no feature level, so that it can become the first member
//! of a cluster later, and so that the previous release can still open its data,
//! unless it has a remote storage. One record,
//! `BrokerStarted`, takes the place of a registration and of the first heartbeat. From then on it
//! is a registered, unfenced broker like any other.

use crate::broker::controller::decide::decide;
use crate::broker::controller::{remote_logs, reported_settings, security_changes};
use crate::broker::lifecycle::phase::Phase;
use crate::broker::lifecycle::state::Lifecycle;
use crate::broker::metadata::cordon_checks;
use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::cluster::creation_limits::MAX_PARTITIONS;
use crate::cluster::elect_leaders::elect_leaderless;
use crate::cluster::records::MetadataRecord;
use crate::cluster::remote::store_state::StoreChange;
use crate::cluster::view::ControllerView;
use crate::replica::messages::Incarnation;

/// Registers this run, once the broker has elected itself.
pub(crate) fn register(
    metadata: &mut Metadata,
    lifecycle: &mut Lifecycle,
    logs: &mut Logs,
    step: &mut StepContext,
) {
    assert!(matches!(logs.phase, Phase::Starting { .. }), "elected again while {:?}", logs.phase);

    let incarnation = step.draw();
    lifecycle.run = Incarnation(incarnation);

    if logs.reports.is_copy() {
        remote_logs::decide_for_store(metadata, logs, step, StoreChange::Copied);
    }

    let mut records = security_changes::initial_user_records(metadata, step);
    records.extend(reported_settings::of_standalone(metadata));
    records.extend(cordon_checks::own_reports(metadata));
    records.push(MetadataRecord::BrokerStarted { broker: metadata.me(), incarnation });
    decide(metadata, logs, step, records);

    // If the broker was the only voter of a cluster before, it gave up its partitions as it stopped.
    loop {
        let view = ControllerView { image: metadata.draft(), config: metadata.config() };
        let elected = elect_leaderless(&view, MAX_PARTITIONS);
        if elected.is_empty() {
            return;
        }
        decide(metadata, logs, step, elected);
    }
}
