//! The active controller completes the lowering of a replication factor, once all replicas that stay
//! have read their logs.

use std::collections::BTreeMap;

use quipu_log::replica::messages::Incarnation;
use quipu_metadata::Metadata;
use quipu_metadata::cluster::leader_selection::Target;
use quipu_metadata::cluster::view::ControllerView;
use quipu_protocol::ids::{BrokerId, LogId};
use quipu_step::step_context::StepContext;

use crate::ActiveController;
use crate::decide::{decide, is_unfenced_run};

/// Handles a broker's report of intact logs, each with the partition epoch that it knows.
pub(crate) fn intact_reported(
    metadata: &mut Metadata,
    controller: &mut ActiveController,
    step: &mut StepContext,
    from: BrokerId,
    run: Incarnation,
    reported: Vec<(LogId, i32)>,
) {
    let is_member = is_unfenced_run(metadata, from, run.0);
    let Some(active) = controller.active.as_mut().filter(|_| is_member) else { return };
    let view = ControllerView { image: metadata.draft(), config: &active.config };
    let mut records = Vec::new();

    // Each partition only once: all decisions use the same state.
    for (log, epoch) in BTreeMap::from_iter(reported) {
        let state = view
            .image
            .partition(log)
            .filter(|it| it.is_lowering_factor() && it.partition_epoch == epoch);
        let Some((topic, state)) = view.image.topic_by_id(log.topic).zip(state) else { continue };

        let intact = active.intact.entry(log).or_default();
        intact.insert(from, epoch);

        let checked = state.target_replicas();
        let is_intact = |id| state.isr.contains(id) && intact.get(id) == Some(&epoch);

        if checked.iter().all(is_intact) {
            let mut target = Target::of(state);

            target.end_reassignment();
            records.extend(view.change((topic, log.partition, state), target, None));
            active.intact.remove(&log);
        }
    }
    decide(metadata, controller, step, records);
}
