//! Syncs many files and directories at the same time, with a few parked threads. One sync after the
//! other would wait for the disk each time.
//!
//! Concurrent syncs share a commit of the file system: by measurement, 16 files take about as long
//! as one. More threads only cost CPU time on a fast disk, so they are used while syncs are slow.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use quipu_storage::disk::{DiskError, DiskErrorKind, DiskResult};

use super::{RealFile, sync_directory};

/// The most concurrent syncs on a fast disk, and so the most threads, including the caller.
const AT_ONCE: usize = 16;
/// The same on a slow disk.
const AT_ONCE_IF_SLOW: usize = 256;
/// A disk counts as slow if its last sync has taken this long.
const SLOW: Duration = Duration::from_millis(1);
/// A thread ends after it had no work for this long.
const IDLE: Duration = Duration::from_secs(30);
/// The stack size of a thread. `fdatasync` needs no more.
const STACK_BYTES: usize = 64 * 1024;

/// The pool of sync threads. They are started when they are needed, and end when they are idle or
/// the pool is dropped.
pub(super) struct SyncPool {
    shared: Arc<Shared>,
    /// The most concurrent syncs on a slow disk.
    widest: usize,
    is_slow: AtomicBool,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    work: Condvar,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    threads: usize,
    closed: bool,
}

/// A file or directory to be made durable.
pub(super) enum Target {
    /// The contents and the length of a file.
    File(RealFile),
    /// The entries of a directory.
    Directory(PathBuf),
}

/// One sync of a round.
struct Job {
    target: Target,
    round: Arc<Round>,
}

/// The syncs that were requested together.
struct Round {
    left: Mutex<Left>,
    done: Condvar,
}

struct Left {
    missing: usize,
    /// The first failure among the syncs that are done. A missing directory hides no other one.
    answer: DiskResult<()>,
}

impl SyncPool {
    /// Creates a pool that may take so many file descriptors, one for each directory that is being
    /// synced.
    pub(super) fn new(descriptors: usize) -> SyncPool {
        let widest = descriptors.clamp(AT_ONCE, AT_ONCE_IF_SLOW);

        SyncPool { shared: Arc::default(), widest, is_slow: AtomicBool::new(false) }
    }

    /// Makes all targets durable.
    pub(super) fn sync_all(&self, targets: impl Iterator<Item = Target>) -> DiskResult<()> {
        let mut targets = targets.peekable();
        let Some(first) = targets.next() else { return Ok(()) };
        if targets.peek().is_none() {
            return self.timed(|| first.sync());
        }

        let rest: Vec<Target> = targets.collect();
        let left = Left { missing: rest.len() + 1, answer: Ok(()) };
        let round = Arc::new(Round { left: Mutex::new(left), done: Condvar::new() });
        let was_slow = self.is_slow.load(Relaxed);

        let mut queue = locked(&self.shared.queue);

        // The few files of the metadata must not wait for a thousand of another lane. Each caller
        // works on its own, too.
        for target in rest {
            queue.jobs.push_front(Job { target, round: round.clone() });
        }
        self.wake_threads(queue);

        // The caller starts at once, while the threads wake up. Without any threads, it does all
        // the work.
        self.timed(|| Job { target: first, round: round.clone() }.run());
        if !was_slow && self.is_slow.load(Relaxed) {
            self.wake_threads(locked(&self.shared.queue));
        }

        while let Some(job) = self.shared.next_of(&round) {
            job.run();
        }
        round.wait()
    }

    /// Runs one sync, and notes whether it was slow.
    fn timed<T>(&self, sync: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let result = sync();

        self.is_slow.store(begun.elapsed() >= SLOW, Relaxed);
        result
    }

    /// Wakes as many threads as the queued jobs need, and starts those that are missing.
    fn wake_threads(&self, mut queue: MutexGuard<'_, Queue>) {
        let at_once = if self.is_slow.load(Relaxed) { self.widest } else { AT_ONCE };
        let wanted = queue.jobs.len().min(at_once - 1);

        while queue.threads < wanted && self.spawn() {
            queue.threads += 1;
        }
        drop(queue);

        // A thread that finds no work would only delay the others.
        (0..wanted).for_each(|_| self.shared.work.notify_one());
    }

    /// Starts a thread. Returns false if the system refuses; the other threads do its work then.
    fn spawn(&self) -> bool {
        let shared = self.shared.clone();
        let thread = thread::Builder::new().name("sync".to_string()).stack_size(STACK_BYTES);
        thread.spawn(move || shared.serve()).is_ok()
    }
}

impl Drop for SyncPool {
    fn drop(&mut self) {
        locked(&self.shared.queue).closed = true;
        self.shared.work.notify_all();
    }
}

impl Shared {
    fn next_of(&self, round: &Arc<Round>) -> Option<Job> {
        let jobs = &mut locked(&self.queue).jobs;

        jobs.remove(jobs.iter().position(|job| Arc::ptr_eq(&job.round, round))?)
    }

    fn serve(&self) {
        let mut queue = locked(&self.queue);
        while !queue.closed {
            if let Some(job) = queue.jobs.pop_front() {
                drop(queue);
                job.run();
                queue = locked(&self.queue);
                continue;
            }

            let (woken, wait) =
                self.work.wait_timeout(queue, IDLE).unwrap_or_else(PoisonError::into_inner);
            queue = woken;
            if wait.timed_out() && queue.jobs.is_empty() {
                break;
            }
        }

        queue.threads -= 1;
    }
}

impl Target {
    fn sync(&self) -> DiskResult<()> {
        match self {
            Target::File(file) => file.sync(),
            Target::Directory(path) => sync_directory(path),
        }
    }
}

impl Job {
    fn run(self) {
        let answer = self.target.sync();
        let mut left = locked(&self.round.left);
        let is_harmless = |error: &DiskError| error.kind == DiskErrorKind::NotFound;
        if answer.is_err() && left.answer.as_ref().err().is_none_or(is_harmless) {
            left.answer = answer;
        }

        left.missing -= 1;
        if left.missing == 0 {
            self.round.done.notify_all();
        }
    }
}

impl Round {
    fn wait(&self) -> DiskResult<()> {
        let left = locked(&self.left);
        let left = self
            .done
            .wait_while(left, |left| left.missing > 0)
            .unwrap_or_else(PoisonError::into_inner);
        left.answer.clone()
    }
}

/// Locks a mutex. A thread that panicked leaves no partial state here: the queue and the results
/// change in one step.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
