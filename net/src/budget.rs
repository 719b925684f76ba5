//! A budget of bytes that all connections share. A task that needs more bytes than are free waits,
//! first come, first served.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_transport::rt::Semaphore;

/// A fixed number of bytes for all connections together.
#[derive(Debug)]
pub(crate) struct Budget {
    free: Semaphore,
    all: usize,
    /// The number of waiting tasks, by the bytes that each needs.
    waiting: Mutex<BTreeMap<usize, usize>>,
}

/// The entry of a task among those that wait. Dropping it removes it.
struct Waiting<'a> {
    budget: &'a Budget,
    bytes: usize,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut waiting = self.budget.waiting();
        let count = waiting.get_mut(&self.bytes).expect("a waiting task is counted");

        *count -= 1;
        if *count == 0 {
            waiting.remove(&self.bytes);
        }
    }
}

impl Budget {
    pub(crate) fn new(bytes: usize) -> Budget {
        let all = bytes.clamp(1, u32::MAX as usize);
        Budget { free: Semaphore::new(all), all, waiting: Mutex::default() }
    }

    /// Takes bytes if they are free now. A request for more than the whole budget takes the whole
    /// budget. Returns the number of bytes taken, which must be given back.
    pub(crate) fn try_take(&self, bytes: usize) -> Option<usize> {
        let bytes = bytes.min(self.all);
        let permit = self.free.try_acquire_many(bytes as u32).ok()?;
        permit.forget();
        Some(bytes)
    }

    /// Takes bytes as soon as they are free. If the future is dropped before it completes, nothing
    /// is taken.
    pub(crate) async fn take(&self, bytes: usize) -> usize {
        if let Some(taken) = self.try_take(bytes) {
            return taken;
        }

        let bytes = bytes.min(self.all);
        *self.waiting().entry(bytes).or_default() += 1;
        let _waiting = Waiting { budget: self, bytes };

        let permit = self.free.acquire_many(bytes as u32).await;
        permit.expect("the semaphore is never closed").forget();
        bytes
    }

    /// Returns the most bytes that a task waits for, if one does.
    pub(crate) fn largest_wait(&self) -> Option<usize> {
        self.waiting().last_key_value().map(|(bytes, _)| *bytes)
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<usize, usize>> {
        self.waiting.lock().expect("no panic under this lock")
    }

    /// Gives back bytes that were taken.
    pub(crate) fn give(&self, bytes: usize) {
        if bytes > 0 {
            self.free.add_permits(bytes);
        }
    }

    /// Returns the number of bytes in all.
    pub(crate) fn size(&self) -> usize {
        self.all
    }

    /// Returns the number of bytes taken.
    pub(crate) fn taken(&self) -> usize {
        self.all - self.free.available_permits()
    }
}

/// Bytes taken from a budget. Dropping it gives them back.
#[derive(Debug)]
pub(crate) struct Taken {
    budget: Arc<Budget>,
    bytes: usize,
}

impl Taken {
    /// See [`Budget::try_take`].
    pub(crate) fn try_from(budget: &Arc<Budget>, bytes: usize) -> Option<Taken> {
        let bytes = budget.try_take(bytes)?;
        Some(Taken { budget: Arc::clone(budget), bytes })
    }

    /// See [`Budget::take`].
    pub(crate) async fn from(budget: &Arc<Budget>, bytes: usize) -> Taken {
        let bytes = budget.take(bytes).await;
        Taken { budget: Arc::clone(budget), bytes }
    }

    /// Gives back all but `bytes`.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        self.budget.give(self.bytes.saturating_sub(bytes));
        self.bytes = self.bytes.min(bytes);
    }
}

impl Drop for Taken {
    fn drop(&mut self) {
        self.budget.give(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_is_available_again_after_its_return() {
        let budget = Budget::new(100);
        assert_eq!(budget.try_take(60), Some(60));
        assert_eq!(budget.try_take(60), None);
        budget.give(60);
        assert_eq!(budget.try_take(1000), Some(100), "more than there is takes everything, alone");
        assert_eq!(budget.try_take(1), None);
        budget.give(100);
        assert_eq!(budget.taken(), 0);
    }

    #[test]
    fn dropped_permit_returns_its_budget() {
        let budget = Arc::new(Budget::new(100));
        let taken = Taken::try_from(&budget, 60).expect("there is enough");
        assert!(Taken::try_from(&budget, 60).is_none());
        drop(taken);
        assert_eq!(budget.taken(), 0);
    }
}
