//! Requests that wait for an offset, in offset order: acknowledgements, answers of coordinators,
//! and commits of metadata.

use std::collections::VecDeque;

use quipu_protocol::capacity;
use quipu_protocol::ids::Offset;

/// A queue of waiting requests. Offsets never fall along it.
#[derive(Debug)]
pub struct Waiters<W> {
    queue: VecDeque<(Offset, W)>,
}

impl<W> Default for Waiters<W> {
    fn default() -> Self {
        Waiters { queue: VecDeque::new() }
    }
}

impl<W> Waiters<W> {
    /// Adds a request that waits until everything below `offset` is committed.
    pub fn push(&mut self, offset: Offset, waiter: W) {
        let last = self.queue.back().map_or(offset, |(o, _)| *o);
        assert!(last <= offset, "a waiter at {offset} behind one at {last}");
        self.queue.push_back((offset, waiter));
    }

    /// Adds a request that may wait for a higher offset than it needs, behind the others.
    pub fn push_behind(&mut self, offset: Offset, waiter: W) {
        self.push(self.queue.back().map_or(offset, |(last, _)| offset.max(*last)), waiter);
    }

    /// Takes the next request whose offset `high` has reached.
    pub fn pop(&mut self, high: Offset) -> Option<W> {
        self.pop_with_offset(high).map(|(_, waiter)| waiter)
    }

    /// Does the same, and returns that offset too.
    pub fn pop_with_offset(&mut self, high: Offset) -> Option<(Offset, W)> {
        capacity::shrink(&mut self.queue);
        self.queue.pop_front_if(|(offset, _)| *offset <= high)
    }

    /// Takes the requests for which `gives_up` returns true.
    pub fn take_if(&mut self, gives_up: impl Fn(&W) -> bool) -> Vec<W> {
        let (gone, stay): (VecDeque<_>, VecDeque<_>) =
            std::mem::take(&mut self.queue).into_iter().partition(|(_, waiter)| gives_up(waiter));
        self.queue = stay;
        gone.into_iter().map(|(_, waiter)| waiter).collect()
    }

    /// Takes all requests, because their offsets will not be reached.
    pub fn drain(&mut self) -> impl Iterator<Item = W> + '_ {
        self.queue.drain(..).map(|(_, waiter)| waiter)
    }

    /// Returns the waiting requests in order.
    pub fn iter(&self) -> impl Iterator<Item = &W> {
        self.queue.iter().map(|(_, waiter)| waiter)
    }

    /// Returns the highest offset that a request waits for.
    pub fn highest(&self) -> Option<Offset> {
        self.queue.back().map(|(offset, _)| *offset)
    }

    /// Returns whether no request waits.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiters_leave_in_offset_order() {
        let mut w = Waiters::default();
        [(3, 'a'), (3, 'b'), (5, 'c')].into_iter().for_each(|(at, who)| w.push(Offset(at), who));
        assert_eq!(w.pop(Offset(2)), None);
        assert_eq!(
            (w.pop(Offset(4)), w.pop(Offset(4)), w.pop(Offset(4))),
            (Some('a'), Some('b'), None)
        );
        assert_eq!(w.drain().collect::<Vec<_>>(), ['c']);
    }

    #[test]
    fn removed_waiters_leave_the_others_in_order() {
        let mut w = Waiters::default();
        [(3, 'a'), (5, 'b'), (6, 'c'), (7, 'd')]
            .into_iter()
            .for_each(|(at, who)| w.push(Offset(at), who));
        assert_eq!(w.take_if(|who| *who == 'b'), ['b']);
        assert_eq!(w.drain().collect::<Vec<_>>(), ['a', 'c', 'd']);
    }
}
