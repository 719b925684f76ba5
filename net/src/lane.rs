//! The lane of a log directory: one worker that runs the machine's disk operations in order, all that are queued in one
//! round. Another one syncs large rounds meanwhile.

use std::io;
use std::mem;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_core::broker::door::{Backpressure, Input};
use quipu_core::disk::Disk;
use quipu_core::ids::{LaneId, Mark};
use quipu_core::storage::ops::{StoreOp, Stored};
use quipu_core::storage::store::Store;

use crate::driver::Driver;
use crate::round_syncs::RoundSyncs;
use crate::rt::{self, Bell, Notify};
use crate::stats::add;
use crate::sync_delay::Pace;

/// Appends with so many bytes are synced by another worker, while the next ones are written. For smaller ones, waking it
/// would cost more than it saves.
const LARGE_BYTES: usize = 512 * 1024;
/// So many small appends wait for the other worker, to be synced through the append journal.
const MANY_APPENDS: usize = 32;

/// The queue between the machine and the worker of a log directory.
#[derive(Debug)]
pub(crate) struct Lane {
    id: LaneId,
    queue: Mutex<Queue>,
    bell: Arc<Bell>,
    /// The bytes queued and in the current round.
    bytes: AtomicUsize,
    /// The level at which the machine wants clients to wait for the disk, or 0.
    backpressure: AtomicU8,
    room: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    ops: Vec<(Mark, StoreOp)>,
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
            backpressure: AtomicU8::new(0),
            room: Notify::new(),
        }
    }

    /// Queues operations, in order. Returns whether the worker must be woken with [`Lane::ring`]. That may be done
    /// later, without the lock under which the order was decided.
    #[must_use]
    pub(crate) fn push(&self, ops: &mut Vec<(Mark, StoreOp)>) -> bool {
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

    /// Returns whether a connection that waits at this level must stop reading.
    pub(crate) fn is_full(&self, level: Backpressure) -> bool {
        self.backpressure.load(Relaxed) >= level as u8
    }

    /// Makes connections wait, or lets them go on. Nothing waits for a closed lane.
    pub(crate) fn set_backpressure(&self, level: Option<Backpressure>) {
        let level = level.map_or(0, |level| level as u8);

        if level != self.backpressure.load(Relaxed) {
            let queue = self.lock();
            self.backpressure.store(if queue.closed { 0 } else { level }, Relaxed);
            self.room.notify_waiters();
        }
    }

    /// Waits until the back-pressure is below this level.
    pub(crate) async fn room(&self, level: Backpressure) {
        while self.is_full(level) {
            let freed = self.room.notified();
            if !self.is_full(level) {
                return;
            }
            freed.await;
        }
    }

    /// Ends the worker after its current round. Operations still queued are dropped.
    pub(crate) fn close(&self) {
        self.lock().closed = true;
        self.bytes.store(0, Relaxed);
        self.backpressure.store(0, Relaxed);
        self.room.notify_waiters();
        self.ring();
    }

    /// Returns whether no more operations run.
    pub(crate) fn is_closed(&self) -> bool {
        self.lock().closed
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().expect("no panic under this lock")
    }

    /// Swaps the queued operations with the empty `ops`.
    fn swap(&self, ops: &mut Vec<(Mark, StoreOp)>) -> ControlFlow<()> {
        assert!(ops.is_empty(), "a round is run to its end");
        let mut queue = self.lock();
        if queue.closed {
            return ControlFlow::Break(());
        }
        mem::swap(&mut queue.ops, ops);
        ControlFlow::Continue(())
    }

    /// Passes the result of a round to the machine.
    pub(crate) fn done(
        &self,
        driver: &Arc<Driver>,
        result: Result<Stored, String>,
        bytes: usize,
    ) -> ControlFlow<()> {
        self.release(bytes);
        let dead = result.is_err();
        if dead {
            // Nothing can be trusted after a failed sync, so this is the directory's last result.
            self.close();
        }
        driver.drive([Input::Stored { lane: self.id, result }]);
        if dead { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn release(&self, bytes: usize) {
        let _ = self.bytes.fetch_update(Relaxed, Relaxed, |all| Some(all.saturating_sub(bytes)));
    }
}

/// Starts the workers. They run rounds and pass their results to the machine, until an error or [`Lane::close`].
pub(crate) fn start(driver: &Arc<Driver>, store: Store<impl Disk>) -> io::Result<()> {
    let lane = Arc::clone(driver.lane());
    let bell = Arc::clone(&lane.bell);
    let syncs = RoundSyncs::start(driver)?;
    let mut worker =
        Worker { driver: Arc::clone(driver), lane, store, ops: Vec::new(), pace: Pace::default(), syncs };
    rt::start_worker("quipu-lane", bell, move || worker.work())
}

struct Worker<D: Disk> {
    driver: Arc<Driver>,
    lane: Arc<Lane>,
    store: Store<D>,
    /// The operations that were taken from the queue and are not executed yet. This memory and the queue's are swapped
    /// each round.
    ops: Vec<(Mark, StoreOp)>,
    pace: Pace,
    syncs: Arc<RoundSyncs<D>>,
}

impl<D: Disk> Worker<D> {
    /// Runs rounds until the queue is empty, or until an operation has to wait for a sync. Its end rings the bell.
    fn work(&mut self) -> ControlFlow<()> {
        loop {
            if self.ops.is_empty() {
                if let Some(pause) = self.pace.pause(self.lane.bytes.load(Relaxed)) {
                    rt::pause(pause);
                }
                self.lane.swap(&mut self.ops)?;
            } else if self.lane.is_closed() {
                return ControlFlow::Break(());
            }
            if self.ops.is_empty() {
                return ControlFlow::Continue(());
            }
            let (is_busy, appends) = (self.syncs.is_busy(), self.store.overlapping(&self.ops));
            let bytes = self.ops[..appends].iter().map(|(_, op)| op.weight()).sum();

            // One sync of the journal is worth more than the overlap, if it stands for many.
            let overlaps = appends > 0
                && (is_busy || bytes >= LARGE_BYTES)
                && !(appends >= MANY_APPENDS && self.store.suits_journal(&self.ops[..appends]));

            if overlaps {
                self.write_ahead(appends, bytes);
            } else if !is_busy {
                self.round()?;
            } else if self.syncs.will_ring() {
                return ControlFlow::Continue(());
            }
        }
    }

    /// Writes the first operations, and leaves their sync to the other worker.
    fn write_ahead(&mut self, appends: usize, bytes: usize) {
        add(&self.driver.stats().stored_ops, appends);
        let rest = self.ops.split_off(appends);
        let written = self.store.write(&mut self.ops);
        self.ops = rest;
        self.syncs.push(written, bytes);
    }

    fn round(&mut self) -> ControlFlow<()> {
        let bytes = self.ops.iter().map(|(_, op)| op.weight()).sum();
        add(&self.driver.stats().rounds, 1);
        add(&self.driver.stats().stored_ops, self.ops.len());
        let clock = &self.driver.shell.clock;
        let begun = clock.mono();
        let result = self.store.run(&mut self.ops);
        let took = clock.mono().since(begun);
        self.driver.stats().syncs.add(took);
        self.pace.done(bytes, took);
        if let Some(early) = self.store.early_sync() {
            self.driver.shell.spawner.spawn_blocking(move || early.run());
        }
        self.lane.done(&self.driver, result, bytes)
    }
}

impl<D: Disk> Drop for Worker<D> {
    fn drop(&mut self) {
        self.syncs.wake();
    }
}
