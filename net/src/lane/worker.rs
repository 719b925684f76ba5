//! The workers of a lane: they run the machine's disk operations in order, as many in one round as
//! the machine allows.
//!
//! One worker writes a round, syncs it and reports it, so a record passes no further thread. Other
//! workers are started, or woken, only if a round can overlap with that sync.

use std::io;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_protocol::time::Instant;
use quipu_storage::disk::Disk;
use quipu_storage::round_pipeline::RoundSync;
use quipu_storage::store::Store;
use quipu_storage::sync_depth::MOST_SYNCS;
use quipu_storage::written_round::{Synced, SyncedRound, WrittenRound};
use quipu_transport::rt::{self, Bell};

use crate::lane::jobs::{Job, Jobs, Moment, Writer};
use crate::lane::owner::LaneOwner;
use crate::lane::queue::Lane;
use crate::stats::add;

/// One worker for each sync, and one that writes or reports meanwhile.
const MOST_WORKERS: usize = MOST_SYNCS + 1;

/// Starts the first worker. They run rounds and pass their results to the machine, until an error
/// or [`Lane::close`].
pub(crate) fn start(
    owner: Box<dyn LaneOwner>,
    lane: Arc<Lane>,
    store: Store<impl Disk>,
) -> io::Result<()> {
    let state = Mutex::new(State { jobs: Jobs::new(store), workers: 1 });

    Arc::new(Workers { owner, lane, state }).start_one()
}

struct Workers<D: Disk> {
    owner: Box<dyn LaneOwner>,
    lane: Arc<Lane>,
    state: Mutex<State<D>>,
}

struct State<D: Disk> {
    jobs: Jobs<D>,
    workers: usize,
}

/// The state after a job. Its worker keeps the lock until it has chosen the next one.
type Locked<'a, D> = MutexGuard<'a, State<D>>;

impl<D: Disk> Workers<D> {
    fn start_one(self: &Arc<Self>) -> io::Result<()> {
        let workers = Arc::clone(self);
        let bell = Arc::new(Bell::default());
        let own_bell = Arc::clone(&bell);

        rt::start_worker("quipu-lane", Arc::clone(&bell), move || {
            workers.work()?;
            workers.lane.rest(&own_bell);
            ControlFlow::Continue(())
        })?;

        self.lane.rest(&bell);
        Ok(())
    }

    /// Does jobs until there is none.
    fn work(self: &Arc<Self>) -> ControlFlow<()> {
        let mut state = self.lock();

        loop {
            let moment = self.moment();
            match state.jobs.take(&self.lane, moment)? {
                Some(job) => {
                    self.call_for_help(state, moment);
                    state = self.execute(job, moment.now)?;
                }
                None if state.jobs.has_job(&self.lane, moment) => {}
                None => return ControlFlow::Continue(()),
            }
        }
    }

    /// Sees to it that another worker takes the next job, if one can overlap with this worker's.
    fn call_for_help(self: &Arc<Self>, mut state: Locked<'_, D>, moment: Moment) {
        let has_job = state.jobs.has_job(&self.lane, moment);
        let is_needed = has_job || state.jobs.awaits_operations();
        let starts = is_needed && state.workers < MOST_WORKERS && !self.lane.has_idle_worker();

        state.workers += usize::from(starts);
        drop(state);

        // Without a further thread, the job waits for a worker that is busy.
        if starts && self.start_one().is_err() {
            self.lock().workers -= 1;
        }
        if has_job {
            self.lane.ring();
        }
    }

    fn execute(&self, job: Job<D>, now: Instant) -> ControlFlow<(), Locked<'_, D>> {
        match job {
            Job::Report(synced, bytes) => self.report(synced, bytes),
            Job::Sync(sync) => ControlFlow::Continue(self.sync(sync, now)),
            Job::Pause(mut writer, pause) => {
                rt::pause(pause);
                writer.last_begin = Instant::default();
                ControlFlow::Continue(self.put_back(writer))
            }
            Job::Write(writer, appends) => ControlFlow::Continue(self.write(writer, appends, now)),
            Job::Run(writer, length) => self.run(writer, length, now),
        }
    }

    /// Writes the first operations, which are appends.
    fn write(&self, mut writer: Box<Writer<D>>, appends: usize, now: Instant) -> Locked<'_, D> {
        let rest = writer.ops.split_off(appends);
        let bytes = writer.ops.iter().map(|(_, op)| op.weight()).sum();
        add(&self.owner.shell().stats.stored_ops, appends);

        let written = writer.store.write(&mut writer.ops);
        writer.ops.extend(rest);
        writer.last_begin = now;
        self.begin_early_sync(&mut writer.store);

        let mut state = self.put_back(writer);
        state.jobs.pipeline.push(written, bytes);
        state
    }

    fn sync(&self, sync: RoundSync<D>, now: Instant) -> Locked<'_, D> {
        let synced = sync.written.and_then(WrittenRound::sync_files);
        let took = self.owner.shell().clock.mono().since(now);
        self.owner.shell().stats.syncs.add(took);

        let mut state = self.lock();
        state.jobs.pipeline.end_sync(sync.number, synced);
        if sync.is_journaled {
            state.jobs.depth.measure(took);
        }
        state
    }

    fn report(&self, synced: Synced<D>, bytes: usize) -> ControlFlow<(), Locked<'_, D>> {
        self.owner.report_round(&self.lane, synced.and_then(SyncedRound::finish), bytes)?;

        let mut state = self.lock();
        state.jobs.pipeline.end_report();
        ControlFlow::Continue(state)
    }

    /// Executes the first operations, and syncs them.
    fn run(
        &self,
        mut writer: Box<Writer<D>>,
        length: usize,
        now: Instant,
    ) -> ControlFlow<(), Locked<'_, D>> {
        let rest = writer.ops.split_off(length);
        let bytes = writer.ops.iter().map(|(_, op)| op.weight()).sum();
        add(&self.owner.shell().stats.stored_ops, length);

        let result = writer.store.run(&mut writer.ops);
        writer.ops.extend(rest);

        let took = self.owner.shell().clock.mono().since(now);
        self.owner.shell().stats.syncs.add(took);
        writer.pace.done(bytes, took);
        self.begin_early_sync(&mut writer.store);
        self.owner.report_round(&self.lane, result, bytes)?;

        let was_small = writer.store.was_small();
        let mut state = self.put_back(writer);
        if was_small {
            state.jobs.depth.measure(took);
        }
        ControlFlow::Continue(state)
    }

    fn begin_early_sync(&self, store: &mut Store<D>) {
        if let Some(early) = store.early_sync() {
            self.owner.shell().spawner.spawn_blocking(move || early.run());
        }
    }

    fn put_back(&self, writer: Box<Writer<D>>) -> Locked<'_, D> {
        let mut state = self.lock();
        state.jobs.writer = Some(writer);
        state
    }

    fn moment(&self) -> Moment {
        Moment { now: self.owner.shell().clock.mono(), round_bytes: self.owner.round_bytes() }
    }

    fn lock(&self) -> Locked<'_, D> {
        self.state.lock().expect("no panic under this lock")
    }
}
