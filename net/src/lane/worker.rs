//! The worker of a lane: it runs the machine's disk operations in order, as many in one
//! round as the machine allows. Another one syncs large rounds meanwhile.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use quipu_core::disk::Disk;
use quipu_core::ids::WriteSequence;
use quipu_core::storage::lanes::round_length;
use quipu_core::storage::ops::StoreOp;
use quipu_core::storage::store::Store;

use crate::driver::Driver;
use crate::lane::queue::Lane;
use crate::lane::round_syncs::RoundSyncs;
use crate::lane::sync_delay::Pace;
use crate::rt;
use crate::stats::add;

/// Appends with so many bytes are synced by another worker, while the next ones are written. For
/// smaller ones, waking it would cost more than it saves.
const LARGE_BYTES: usize = 512 * 1024;
/// So many small appends wait for the other worker, to be synced through the append journal.
const MANY_APPENDS: usize = 32;

/// Starts the workers. They run rounds and pass their results to the machine, until an error or
/// [`Lane::close`].
pub(crate) fn start(
    driver: &Arc<Driver>,
    lane: &Arc<Lane>,
    store: Store<impl Disk>,
) -> io::Result<()> {
    let lane = Arc::clone(lane);
    let bell = Arc::clone(&lane.bell);
    let syncs = RoundSyncs::start(driver, &lane)?;
    let mut worker = Worker {
        driver: Arc::clone(driver),
        lane,
        store,
        ops: Vec::new(),
        pace: Pace::default(),
        syncs,
    };

    rt::start_worker("quipu-lane", bell, move || worker.work())
}

struct Worker<D: Disk> {
    driver: Arc<Driver>,
    lane: Arc<Lane>,
    store: Store<D>,
    /// The operations that were taken from the queue and are not executed yet. This memory and the
    /// queue's are swapped each round.
    ops: Vec<(WriteSequence, StoreOp)>,
    pace: Pace,
    syncs: Arc<RoundSyncs<D>>,
}

impl<D: Disk> Worker<D> {
    /// Runs rounds until the queue is empty, or until an operation has to wait for a sync. Its end
    /// rings the bell.
    fn work(&mut self) -> ControlFlow<()> {
        loop {
            if self.ops.is_empty()
                && let Some(pause) = self.pace.pause(self.lane.bytes())
            {
                rt::pause(pause);
            }
            self.lane.take(&mut self.ops)?;
            if self.ops.is_empty() {
                return ControlFlow::Continue(());
            }

            let round_bytes = self.driver.round_bytes.load(Relaxed);
            self.store.set_round_bytes(round_bytes);

            // What is written during a sync shares the next one, so it counts as one round.
            let is_busy = self.syncs.is_busy();
            let written = if is_busy { self.syncs.waiting_bytes() } else { 0 };
            let room = round_bytes.saturating_sub(written);

            let length = round_length(&self.ops, room);
            let appends = self.store.overlapping(&self.ops[..length]);
            let bytes = self.ops[..appends].iter().map(|(_, op)| op.weight()).sum();

            // One sync of the journal is worth more than the overlap, if it stands for many.
            let overlaps = appends > 0
                && room > 0
                && (is_busy || bytes >= LARGE_BYTES)
                && !(appends >= MANY_APPENDS && self.store.suits_journal(&self.ops[..appends]));

            if overlaps {
                self.write_ahead(appends, bytes);
            } else if !is_busy {
                self.round(length)?;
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

    /// Executes the first operations, and syncs them.
    fn round(&mut self, length: usize) -> ControlFlow<()> {
        let rest = self.ops.split_off(length);
        let bytes = self.ops.iter().map(|(_, op)| op.weight()).sum();
        add(&self.driver.stats().rounds, 1);
        add(&self.driver.stats().stored_ops, self.ops.len());
        let clock = &self.driver.shell.clock;
        let begun = clock.mono();
        let result = self.store.run(&mut self.ops);
        self.ops.extend(rest);

        let took = clock.mono().since(begun);
        self.driver.stats().syncs.add(took);
        self.pace.done(bytes, took);
        if let Some(early) = self.store.early_sync() {
            self.driver.shell.spawner.spawn_blocking(move || early.run());
        }
        self.driver.report_round(&self.lane, result, bytes)
    }
}

impl<D: Disk> Drop for Worker<D> {
    fn drop(&mut self) {
        self.syncs.wake();
    }
}
