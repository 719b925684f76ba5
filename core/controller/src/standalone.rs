//! The registration of a standalone broker: a broker that was started without voters.
//!
//! Its metadata log names no voters and no feature level, so that it can become the first member
//! of a cluster later, and so that the previous release can still open its data. One record,
//! `BrokerStarted`, takes the place of a registration and of the first heartbeat. From then on it
//! is a registered, unfenced broker like any other.

use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cache::phase::Phase;
use quipu_metadata::cluster::creation_limits::MAX_PARTITIONS;
use quipu_metadata::cluster::elect_leaders::elect_leaderless;
use quipu_metadata::cluster::records::MetadataRecord;
use quipu_metadata::cluster::remote::store_state::StoreChange;
use quipu_step::cordon_checks;
use quipu_step::step_context::StepContext;

use crate::decide::decide;
use crate::{ActiveController, NodeView, remote_logs, reported_settings, security_changes};

/// Registers this run, once the broker has elected itself.
pub(crate) fn register(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    node: NodeView,
    step: &mut StepContext,
) {
    assert_eq!(*metadata.phase(), Phase::Starting, "a standalone broker is elected again");

    let incarnation = step.draw();
    metadata.begin_run(Incarnation(incarnation));

    if node.is_copy {
        remote_logs::decide_for_store(metadata, controller, step, StoreChange::Copied);
    }

    let mut records = security_changes::initial_user_records(metadata, step);
    records.extend(reported_settings::of_standalone(metadata));
    records.extend(cordon_checks::own_reports(metadata));
    records.extend(node.is_copy.then(|| MetadataRecord::restored_at(step.now.wall)));
    records.push(MetadataRecord::BrokerStarted { broker: metadata.me(), incarnation });
    decide(metadata, controller, step, records);

    // If the broker was the only voter of a cluster before, it gave up its partitions as it stopped.
    loop {
        let elected = elect_leaderless(&controller.view(metadata), MAX_PARTITIONS);
        if elected.is_empty() {
            return;
        }
        decide(metadata, controller, step, elected);
    }
}
