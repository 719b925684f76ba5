//! The queue of disk operations between the machine and the worker of a lane.

use std::mem;
use std::ops::ControlFlow;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_core::ids::{LaneId, WriteSequence};
use quipu_core::storage::ops::StoreOp;

use crate::rt::Bell;

/// The queue between the machine and the worker of a lane.
#[derive(Debug)]
pub(crate) struct Lane {
    pub(crate) id: LaneId,
    queue: Mutex<Queue>,
    pub(super) bell: Arc<Bell>,
    /// The bytes queued and in the current round.
    bytes: AtomicUsize,
}

#[derive(Debug, Default)]
struct Queue {
    ops: Vec<(WriteSequence, StoreOp)>,
    /// True once the directory is dead or the node has stopped: no more operations run.
    closed: bool,
}

impl Lane {
    pub(crate) fn new(id: LaneId) -> Lane {
        Lane {
            id,
            queue: Mutex::default(),
            bell: Arc::new(Bell::default()),
            bytes: AtomicUsize::new(0),
        }
    }

    /// Queues operations, in order. Returns whether the worker must be woken with [`Lane::ring`].
    /// That may be done later, without the lock under which the order was decided.
    #[must_use]
    pub(crate) fn push(&self, ops: &mut Vec<(WriteSequence, StoreOp)>) -> bool {
        let mut queue = self.lock();
        if queue.closed {
            ops.clear();
            return false;
        }

        let was_empty = queue.ops.is_empty();
        self.bytes.fetch_add(ops.iter().map(|(_, op)| op.weight()).sum(), Relaxed);
        queue.ops.append(ops);
        was_empty
    }

    /// Wakes the worker.
    pub(crate) fn ring(&self) {
        self.bell.ring();
    }

    /// Ends the worker after its current round. Operations still queued are dropped.
    pub(crate) fn close(&self) {
        self.lock().closed = true;
        self.bytes.store(0, Relaxed);
        self.ring();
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
