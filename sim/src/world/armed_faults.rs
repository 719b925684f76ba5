//! Faults that wait for their trigger. Each event in a broker fires at most one, the oldest.

use super::event::Event;
use super::event_queue::EventQueue;
use crate::coverage::Counts;
use crate::plan::Plan;
use crate::plan::fault::Fault;
use crate::plan::trigger::Trigger;

/// The faults whose time has come, and whose trigger has not.
#[derive(Default)]
pub(crate) struct ArmedFaults {
    /// Each with its index in the plan.
    waiting: Vec<(Trigger, usize)>,
    /// How many faults each trigger has fired.
    pub(crate) fired: Counts<Trigger>,
}

impl ArmedFaults {
    pub(super) fn arm(&mut self, trigger: Trigger, index: usize) {
        self.waiting.push((trigger, index));
    }

    /// Fires a fault that waits for one of these triggers of a broker. In the plan, it becomes an
    /// ordinary fault with its target.
    pub(super) fn fire(
        &mut self,
        server: usize,
        triggers: &[Trigger],
        plan: &mut Plan,
        queue: &mut EventQueue<Event>,
    ) {
        let Some(place) = self.waiting.iter().position(|(on, _)| triggers.contains(on)) else {
            return;
        };
        let (trigger, index) = self.waiting.remove(place);

        let planned = &mut plan.faults[index].what;
        let Fault::Triggered { after_us, what, .. } = planned.clone() else {
            unreachable!("only a fault with a trigger is armed");
        };
        *planned = what.rotated(server, plan.servers.len());

        *self.fired.entry(trigger).or_insert(0) += 1;
        queue.plan_in(after_us, Event::Fault(index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::fault::FaultPlan;

    #[test]
    fn fault_fires_once_and_counts_brokers_from_its_trigger() {
        let what = Box::new(Fault::Kill { server: 1, down_ms: 10 });
        let what = Fault::Triggered { on: Trigger::Fence, after_us: 70, what };
        let faults = vec![FaultPlan { at_ms: 0, what }];
        let mut plan = Plan { faults, ..Plan::draw_cluster(0, 3) };

        let mut queue = EventQueue::default();
        let mut armed = ArmedFaults::default();
        armed.arm(Trigger::Fence, 0);

        armed.fire(1, &[Trigger::Vote], &mut plan, &mut queue);
        armed.fire(2, &[Trigger::Vote, Trigger::Fence], &mut plan, &mut queue);
        armed.fire(0, &[Trigger::Fence], &mut plan, &mut queue);

        assert!(matches!(plan.faults[0].what, Fault::Kill { server: 0, .. }));
        assert!(matches!(queue.pop(), Some(Event::Fault(0))));
        assert_eq!(queue.now(), 70);
        assert!(queue.pop().is_none());
    }
}
