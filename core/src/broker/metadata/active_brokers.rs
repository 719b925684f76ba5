//! Following the brokers that become active or stop being so.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::state::DelayedRequests;
use crate::replica::Role;
use crate::replica::messages::Incarnation;

/// Updates the active brokers and their runs after brokers have come or gone. This may change
/// who can be in sync.
pub(crate) fn brokers_changed(
    metadata: &mut Metadata,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    step: &StepContext,
) {
    let active = metadata.image().brokers().iter().filter(|(_, r)| r.is_active());
    let active = active.map(|(id, r)| (*id, Incarnation(r.incarnation))).collect();
    let before = std::mem::replace(&mut metadata.alive, active);

    // A broker that stops in order has handed over its partitions, so there is nothing that
    // clients could be in doubt about.
    let brokers = metadata.image().brokers();

    for id in before.into_keys().filter(|id| !metadata.alive.contains_key(id)) {
        let in_order = brokers.get(&id).is_none_or(|r| r.stopping);
        waiting.metadata.left(id, in_order, step.now.mono);
    }

    let led = logs.partitions.iter().filter(|(_, p)| matches!(p.role, Role::Leads(_)));
    logs.touched.extend(led.map(|(log, _)| *log));
}
