//! The syncs of one open file, which several threads may ask for.
//!
//! Linux reports a failed write once for each open file. Of two syncs at the same time, one could
//! get the error, and the other succeed although its bytes are lost. So they take turns, and a
//! failure is final.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Mutex, PoisonError};

use quipu_storage::disk::DiskResult;

/// The turns of the threads that sync a file.
pub(super) struct SharedSync {
    /// The number of syncs that have begun.
    begun: AtomicU64,
    /// The result of the last one. It is locked during a sync.
    last: Mutex<DiskResult<()>>,
}

impl Default for SharedSync {
    fn default() -> SharedSync {
        SharedSync { begun: AtomicU64::new(0), last: Mutex::new(Ok(())) }
    }
}

impl SharedSync {
    /// Returns the result of a sync that has begun after this call, or of one that has failed.
    pub(super) fn run(&self, sync: impl FnOnce() -> DiskResult<()>) -> DiskResult<()> {
        let before = self.begun.load(SeqCst);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);

        if last.is_ok() && self.begun.load(SeqCst) == before {
            self.begun.fetch_add(1, SeqCst);
            *last = sync();
        }
        last.clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::thread;

    use quipu_storage::disk::{DiskError, DiskErrorKind};

    use super::*;

    /// Returns the results of a sync, and of another one that is asked for meanwhile.
    fn overlapping(first: DiskResult<()>, second: DiskResult<()>) -> [DiskResult<()>; 2] {
        let syncs = SharedSync::default();
        let (begin, begun) = channel();

        thread::scope(|scope| {
            let running = scope.spawn(|| {
                syncs.run(|| {
                    begin.send(()).unwrap();
                    first
                })
            });

            begun.recv().unwrap();
            let later = syncs.run(|| second);
            [running.join().unwrap(), later]
        })
    }

    fn failure() -> DiskResult<()> {
        Err(DiskError { kind: DiskErrorKind::Io, message: "the write has failed".into() })
    }

    #[test]
    fn error_that_one_sync_has_taken_fails_the_other_too() {
        assert_eq!(overlapping(failure(), Ok(())), [failure(), failure()]);
    }

    #[test]
    fn sync_that_has_begun_earlier_does_not_stand_for_a_later_one() {
        assert_eq!(overlapping(Ok(()), failure()), [Ok(()), failure()]);
    }
}
