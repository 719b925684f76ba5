//! The second worker of a lane: it syncs large rounds of appends while the lane writes the next
//! ones.

use std::io;
use std::mem;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_core::disk::Disk;
use quipu_core::storage::written_round::{Written, WrittenRound, joined};

use crate::driver::Driver;
use crate::lane::queue::Lane;
use crate::rt::{self, Bell};
use crate::stats::add;

/// The rounds that are written and wait for their sync.
pub(crate) struct RoundSyncs<D: Disk> {
    waiting: Mutex<Waiting<D>>,
    bell: Arc<Bell>,
}

struct Waiting<D: Disk> {
    /// All rounds that were written since the last sync began, with their size in bytes. They are
    /// synced together.
    next: Option<(Written<D>, usize)>,
    /// Whether a sync is under way, or its result is not reported yet.
    busy: bool,
    /// Whether the lane waits for the next sync to begin, or for the last one to end.
    lane_waits: bool,
}

impl<D: Disk> RoundSyncs<D> {
    /// Starts the worker. It reports each result to the machine and then wakes the lane, until an
    /// error.
    pub(crate) fn start(driver: &Arc<Driver>, lane: &Arc<Lane>) -> io::Result<Arc<RoundSyncs<D>>> {
        let waiting = Mutex::new(Waiting { next: None, busy: false, lane_waits: false });
        let syncs = Arc::new(RoundSyncs { waiting, bell: Arc::default() });
        let driver = Arc::clone(driver);
        let worker = Arc::clone(&syncs);
        let bell = Arc::clone(&syncs.bell);
        let lane = Arc::clone(lane);

        rt::start_worker("quipu-sync", bell, move || worker.work(&driver, &lane))?;
        Ok(syncs)
    }

    /// Returns whether the results of some rounds are still missing.
    pub(crate) fn is_busy(&self) -> bool {
        let waiting = self.lock();
        waiting.busy || waiting.next.is_some()
    }

    /// Returns whether the results of some rounds are still missing. The lane's bell then rings
    /// when the worker looks for its next sync.
    pub(crate) fn will_ring(&self) -> bool {
        let mut waiting = self.lock();
        waiting.lane_waits = waiting.busy || waiting.next.is_some();
        waiting.lane_waits
    }

    /// Returns the bytes that are written, and whose sync has not begun.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.lock().next.as_ref().map_or(0, |(_, bytes)| *bytes)
    }

    /// Syncs a round after the earlier ones. `written` is an error if the round could not be
    /// written.
    pub(crate) fn push(&self, written: Written<D>, bytes: usize) {
        let mut waiting = self.lock();
        let (first, before) = waiting.next.take().unzip();
        waiting.next = Some((joined(first, written), before.unwrap_or(0) + bytes));
        if !waiting.busy {
            self.bell.ring();
        }
    }

    /// Ends the worker after the sync that is under way.
    pub(crate) fn wake(&self) {
        self.bell.ring();
    }

    fn work(&self, driver: &Arc<Driver>, lane: &Lane) -> ControlFlow<()> {
        loop {
            let mut waiting = self.lock();
            waiting.busy = waiting.next.is_some();
            if mem::take(&mut waiting.lane_waits) {
                lane.ring();
            }

            let Some((written, bytes)) = waiting.next.take() else {
                return if lane.is_closed() {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                };
            };

            drop(waiting);
            add(&driver.stats().rounds, 1);
            let begun = driver.shell.clock.mono();
            let result = written.and_then(WrittenRound::sync);
            driver.stats().syncs.add(driver.shell.clock.mono().since(begun));
            driver.report_round(lane, result, bytes)?;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Waiting<D>> {
        self.waiting.lock().expect("no panic under this lock")
    }
}
