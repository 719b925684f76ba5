//! The timers of one shard, ordered by deadline. Heartbeats keep postponing them, so moving a timer
//! to a later time does not reorder it.

use std::collections::{BTreeMap, BTreeSet};

use quipu_protocol::time::Instant;

/// All timers of a shard. Each is set at most once.
#[derive(Debug)]
pub(crate) struct Alarms<A> {
    /// Ordered by the time to look at each timer, which may be earlier than its deadline.
    order: BTreeSet<(Instant, A)>,
    set: BTreeMap<A, Times>,
}

#[derive(Clone, Copy, Debug)]
struct Times {
    listed: Instant,
    due: Instant,
}

impl<A> Default for Alarms<A> {
    fn default() -> Alarms<A> {
        Alarms { order: BTreeSet::new(), set: BTreeMap::new() }
    }
}

impl<A: Clone + Ord> Alarms<A> {
    /// Sets a timer, or moves it if it is already set.
    pub(crate) fn set(&mut self, alarm: A, due: Instant) {
        if let Some(times) = self.set.get_mut(&alarm) {
            times.due = due;
            if times.listed <= due {
                return;
            }

            let listed = std::mem::replace(&mut times.listed, due);
            let moved = self.order.take(&(listed, alarm));
            let (_, alarm) = moved.expect("every alarm that is set is listed");
            self.order.insert((due, alarm));
        } else {
            self.set.insert(alarm.clone(), Times { listed: due, due });
            self.order.insert((due, alarm));
        }
    }

    /// Cancels a timer, if it is set.
    pub(crate) fn cancel(&mut self, alarm: &A) {
        if let Some(times) = self.set.remove(alarm) {
            let gone = self.order.remove(&(times.listed, alarm.clone()));
            assert!(gone, "every alarm that is set is listed");
        }
    }

    /// Returns whether a timer is set.
    pub(crate) fn is_set(&self, alarm: &A) -> bool {
        self.set.contains_key(alarm)
    }

    /// Returns whether a timer has expired, and waits to be handled.
    pub(crate) fn is_due(&self, alarm: &A, now: Instant) -> bool {
        self.set.get(alarm).is_some_and(|times| times.due <= now)
    }

    /// Returns when to look for expired timers next. This is never later than the first deadline.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.order.first().map(|(at, _)| *at)
    }

    /// Takes the next expired timer. Looks at no more than `budget` entries, and subtracts those
    /// that it has looked at.
    pub(crate) fn pop(&mut self, now: Instant, budget: &mut usize) -> Option<A> {
        while *budget > 0 && self.next().is_some_and(|at| at <= now) {
            *budget -= 1;
            let (_, alarm) = self.order.pop_first().expect("it was there a line above");
            let times = self.set.get_mut(&alarm).expect("every alarm that is listed is set");
            if times.due <= now {
                self.set.remove(&alarm);
                return Some(alarm);
            }

            times.listed = times.due;
            self.order.insert((times.due, alarm));
        }

        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn popped(alarms: &mut Alarms<&'static str>, now: u64) -> Vec<&'static str> {
        let mut budget = 100;
        std::iter::from_fn(|| alarms.pop(Instant(now), &mut budget)).collect()
    }

    #[test]
    fn timers_expire_once_in_order_of_deadline() {
        let mut alarms = Alarms::default();
        alarms.set("b", Instant(20));
        alarms.set("a", Instant(10));
        assert_eq!(alarms.next(), Some(Instant(10)));
        assert_eq!(popped(&mut alarms, 9), [""; 0]);
        assert_eq!(popped(&mut alarms, 25), ["a", "b"]);
        assert_eq!((popped(&mut alarms, 99), alarms.next()), (vec![], None));
    }

    #[test]
    fn a_moved_timer_expires_only_at_its_last_deadline() {
        let mut alarms = Alarms::default();
        alarms.set("a", Instant(10));
        alarms.set("a", Instant(30));
        assert_eq!(popped(&mut alarms, 20), [""; 0]);
        assert_eq!(alarms.next(), Some(Instant(30)));
        alarms.set("a", Instant(25));
        assert_eq!(popped(&mut alarms, 25), ["a"]);
        assert_eq!(popped(&mut alarms, 99), [""; 0]);
    }

    #[test]
    fn a_cancelled_timer_does_not_expire() {
        let mut alarms = Alarms::default();
        alarms.set("a", Instant(10));
        alarms.set("a", Instant(20));
        alarms.cancel(&"a");
        alarms.cancel(&"never set");
        assert_eq!((popped(&mut alarms, 99), alarms.next()), (vec![], None));
    }

    #[test]
    fn timers_beyond_the_budget_stay_due() {
        let mut alarms = Alarms::default();
        for group in ["a", "b", "c"] {
            alarms.set(group, Instant(1));
        }

        let mut budget = 2;
        let first: Vec<_> = std::iter::from_fn(|| alarms.pop(Instant(5), &mut budget)).collect();
        assert_eq!((first.len(), alarms.next()), (2, Some(Instant(1))));
        assert_eq!(popped(&mut alarms, 5), ["c"]);
    }
}
