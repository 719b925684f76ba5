//! Following the brokers that become active or stop being so.

use crate::broker::metadata::state::Metadata;
use crate::broker::partitions::logs::Logs;
use crate::broker::step_context::StepContext;
use crate::broker::waiting::state::DelayedRequests;
use crate::ids::BrokerId;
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
    let known = metadata.alive.keys().chain(metadata.image().brokers().keys());
    for broker in known.copied().collect::<Vec<BrokerId>>() {
        update(metadata, waiting, step, broker);
    }
    touch_led_logs(logs);
}

/// Does the same for one broker.
pub(crate) fn broker_changed(
    metadata: &mut Metadata,
    logs: &mut Logs,
    waiting: &mut DelayedRequests,
    step: &StepContext,
    broker: BrokerId,
) {
    update(metadata, waiting, step, broker);
    touch_led_logs(logs);
}

fn update(
    metadata: &mut Metadata,
    waiting: &mut DelayedRequests,
    step: &StepContext,
    id: BrokerId,
) {
    let registration = metadata.image().brokers().get(&id);
    let run = registration.filter(|it| it.is_active()).map(|it| Incarnation(it.incarnation));

    // A broker that stops in order has handed over its partitions, so there is nothing that
    // clients could be in doubt about.
    let in_order = registration.is_none_or(|it| it.stopping);

    if let Some(run) = run {
        metadata.alive.insert(id, run);
    } else if metadata.alive.remove(&id).is_some() {
        waiting.metadata.left(id, in_order, step.now.mono);
    }
}

fn touch_led_logs(logs: &mut Logs) {
    let led = logs.partitions.iter().filter(|(_, p)| matches!(p.role, Role::Leads(_)));
    logs.touched.extend(led.map(|(log, _)| *log));
}
