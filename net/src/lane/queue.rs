//! The queue of disk operations between the machine and the workers of a lane.

use std::mem;
use std::ops::ControlFlow;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_protocol::ids::{LaneId, WriteSequence};
use quipu_storage::ops::StoreOp;
use quipu_transport::rt::Bell;

use crate::reused_buffer;

/// The queue between the machine and the workers of a lane.
#[derive(Debug)]
pub(crate) struct Lane {
    pub(crate) id: LaneId,
    queue: Mutex<Queue>,
    /// The bytes queued and in the current round.
    bytes: AtomicUsize,
}

#[derive(Debug, Default)]
struct Queue {
    ops: Vec<(WriteSequence, StoreOp)>,
    /// True once the directory is dead or the node has stopped: no more operations run.
    closed: bool,
    /// True while the workers are busy, and look at the queue by themselves afterwards.
    is_watched: bool,
    /// The bells of the idle workers. The last one has worked most recently, so its caches are warm.
    idle: Vec<Arc<Bell>>,
    /// True if a worker was to be woken while none was idle.
    has_missed_ring: bool,
}

impl Lane {
    pub(crate) fn new(id: LaneId) -> Lane {
        Lane { id, queue: Mutex::default(), bytes: AtomicUsize::new(0) }
    }

    /// Queues operations, in order. Returns whether a worker must be woken with [`Lane::ring`].
    /// That may be done later, without the lock under which the order was decided.
    #[must_use]
    pub(crate) fn push(&self, ops: &mut Vec<(WriteSequence, StoreOp)>) -> bool {
        let mut queue = self.lock();
        if queue.closed {
            ops.clear();
            return false;
        }

        self.bytes.fetch_add(ops.iter().map(|(_, op)| op.weight()).sum(), Relaxed);
        queue.ops.append(ops);
        reused_buffer::shrink(ops);

        !mem::replace(&mut queue.is_watched, true)
    }

    /// Lets the next operations wake a worker. Returns false instead if some are queued already.
    #[must_use]
    pub(super) fn listen(&self) -> bool {
        let mut queue = self.lock();

        queue.is_watched = !queue.ops.is_empty();
        !queue.is_watched
    }

    /// Wakes a worker.
    pub(crate) fn ring(&self) {
        let mut queue = self.lock();
        let idle = queue.idle.pop();
        queue.has_missed_ring = idle.is_none();
        drop(queue);

        if let Some(bell) = idle {
            bell.ring();
        }
    }

    /// Notes that a worker waits for its bell. It rings at once if the worker may have missed something.
    pub(super) fn rest(&self, bell: &Arc<Bell>) {
        let mut queue = self.lock();

        if mem::take(&mut queue.has_missed_ring) || queue.closed {
            bell.ring();
        } else {
            queue.idle.push(Arc::clone(bell));
        }
    }

    pub(super) fn has_idle_worker(&self) -> bool {
        !self.lock().idle.is_empty()
    }

    /// Ends the workers after their current rounds. Operations still queued are dropped.
    pub(crate) fn close(&self) {
        let mut queue = self.lock();
        queue.closed = true;
        self.bytes.store(0, Relaxed);

        queue.idle.drain(..).for_each(|bell| bell.ring());
    }

    /// Returns whether no more operations run.
    pub(crate) fn is_closed(&self) -> bool {
        self.lock().closed
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("no panic under this lock")
    }

    /// Moves the queued operations to the end of `ops`.
    pub(super) fn take(&self, ops: &mut Vec<(WriteSequence, StoreOp)>) -> ControlFlow<()> {
        let mut queue = self.lock();
        if queue.closed {
            return ControlFlow::Break(());
        }

        if ops.is_empty() {
            mem::swap(&mut queue.ops, ops);
        } else {
            ops.append(&mut queue.ops);
        }

        reused_buffer::shrink(&mut queue.ops);
        ControlFlow::Continue(())
    }

    /// Returns the bytes that are queued or in the current round.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// Stops counting the bytes of a round that is done.
    pub(crate) fn release(&self, bytes: usize) {
        let _ = self.bytes.fetch_update(Relaxed, Relaxed, |all| Some(all.saturating_sub(bytes)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_list_keeps_the_size_of_a_burst() {
        const BURST: usize = 10_000;
        let lane = Lane::new(LaneId(0));
        let mut decided = Vec::from_iter((0..BURST).map(|_| (WriteSequence(0), StoreOp::ListKept)));
        let mut round = Vec::new();

        assert!(lane.push(&mut decided));
        assert!(lane.take(&mut round).is_continue());
        assert_eq!(round.drain(..).count(), BURST);
        assert!(lane.take(&mut round).is_continue());

        let kept = decided.capacity() + round.capacity() + lane.lock().ops.capacity();
        assert!(kept < BURST / 2, "there is room for {kept} operations");
    }
}
