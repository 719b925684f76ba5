//! The queue of planned events, in order of time. Events of the same moment happen in the order in
//! which they were planned.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A moment, in microseconds of true time since the start of the run.
pub type Moment = u64;

/// The planned events.
#[derive(Debug)]
pub struct EventQueue<E> {
    heap: BinaryHeap<Reverse<Planned<E>>>,
    planned: u64,
    now: Moment,
}

#[derive(Debug)]
struct Planned<E> {
    at: Moment,
    nth: u64,
    event: E,
}

impl<E> PartialEq for Planned<E> {
    fn eq(&self, other: &Planned<E>) -> bool {
        (self.at, self.nth) == (other.at, other.nth)
    }
}

impl<E> Eq for Planned<E> {}

impl<E> PartialOrd for Planned<E> {
    fn partial_cmp(&self, other: &Planned<E>) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> Ord for Planned<E> {
    fn cmp(&self, other: &Planned<E>) -> std::cmp::Ordering {
        (self.at, self.nth).cmp(&(other.at, other.nth))
    }
}

impl<E> Default for EventQueue<E> {
    fn default() -> EventQueue<E> {
        EventQueue { heap: BinaryHeap::new(), planned: 0, now: 0 }
    }
}

impl<E> EventQueue<E> {
    /// Returns the moment of the last event.
    pub fn now(&self) -> Moment {
        self.now
    }

    /// Plans an event. If its moment has passed, it happens next.
    pub fn plan(&mut self, at: Moment, event: E) {
        self.planned += 1;
        self.heap.push(Reverse(Planned { at: at.max(self.now), nth: self.planned, event }));
    }

    /// Plans an event `wait` microseconds from now.
    pub fn plan_in(&mut self, wait: u64, event: E) {
        self.plan(self.now.saturating_add(wait), event);
    }

    /// Returns the next event, and advances the time to it.
    pub fn pop(&mut self) -> Option<E> {
        let Reverse(planned) = self.heap.pop()?;
        self.now = planned.at;
        Some(planned.event)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time() {
        let mut queue = EventQueue::default();
        [(5, 'c'), (1, 'a'), (5, 'd'), (2, 'b')]
            .into_iter()
            .for_each(|(at, what)| queue.plan(at, what));
        let order: String = std::iter::from_fn(|| queue.pop()).collect();
        assert_eq!((order.as_str(), queue.now()), ("abcd", 5));
        queue.plan(1, 'e');
        assert_eq!((queue.pop(), queue.now()), (Some('e'), 5), "time never goes back");
    }
}
