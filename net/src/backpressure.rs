//! The back-pressure that the machine has asked for. Connections read it without the machine's
//! lock, and wait for it.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8};
use std::sync::{Arc, Mutex, MutexGuard};

use quipu_core::exchange::producer_queue::{ProducerQueue, QueuePosition};
use quipu_step::interface::Backpressure;
use quipu_transport::rt::Notify;

/// The gate at which connections wait for the disk.
#[derive(Debug, Default)]
pub(crate) struct DiskGate {
    /// The level at which the machine wants clients to wait, or 0.
    level: AtomicU8,
    /// True once the lanes are closed. Nothing waits for them then.
    is_lifted: AtomicBool,
    changed: Notify,
    producers: Mutex<ProducerQueue<Arc<Notify>>>,
}

/// A produce request in the queue. The next one goes on when this is dropped.
pub(crate) struct ProducerPermit<'a> {
    gate: &'a DiskGate,
    place: QueuePosition,
}

impl DiskGate {
    /// Returns whether a connection that waits at this level must stop reading.
    pub(crate) fn is_full(&self, level: Backpressure) -> bool {
        self.level.load(Relaxed) >= level as u8 && !self.is_lifted.load(Relaxed)
    }

    /// Makes connections wait, or lets them go on. Called under the machine's lock.
    pub(crate) fn set(&self, level: Option<Backpressure>) {
        let level = level.map_or(0, |level| level as u8);

        if level != self.level.load(Relaxed) {
            self.level.store(level, Relaxed);
            self.changed.notify_waiters();
            self.wake_first_producer();
        }
    }

    /// Lets all connections go on, for good.
    pub(crate) fn lift(&self) {
        self.is_lifted.store(true, Relaxed);
        self.changed.notify_waiters();
        self.wake_first_producer();
    }

    /// Waits until a produce request of this size may go to the machine. The caller keeps the turn
    /// until it has.
    pub(crate) async fn producer_permit(&self, bytes: usize) -> ProducerPermit<'_> {
        let woken = Arc::new(Notify::new());
        let place = self.producers().push(bytes, Arc::clone(&woken));
        let permit = ProducerPermit { gate: self, place };
        let is_first = || self.producers().first().is_some_and(|(first, _)| first == place);

        while !is_first() || self.is_full(Backpressure::Producers) {
            woken.notified().await;
        }
        permit
    }

    fn wake_first_producer(&self) {
        if let Some((_, first)) =
            self.producers().first().filter(|_| !self.is_full(Backpressure::Producers))
        {
            first.notify_one();
        }
    }

    fn producers(&self) -> MutexGuard<'_, ProducerQueue<Arc<Notify>>> {
        self.producers.lock().expect("no panic under this lock")
    }

    /// Waits until the back-pressure is below this level.
    pub(crate) async fn room(&self, level: Backpressure) {
        while self.is_full(level) {
            let changed = self.changed.notified();
            if !self.is_full(level) {
                return;
            }
            changed.await;
        }
    }
}

impl Drop for ProducerPermit<'_> {
    fn drop(&mut self) {
        self.gate.producers().remove(self.place);
        self.gate.wake_first_producer();
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use super::*;

    #[test]
    fn producers_go_on_one_at_a_time() {
        let context = &mut Context::from_waker(Waker::noop());
        let gate = DiskGate::default();
        gate.set(Some(Backpressure::Producers));

        let mut waiting = [1, 2, 3].map(|bytes| Box::pin(gate.producer_permit(bytes)));
        assert!(waiting.iter_mut().all(|permit| permit.as_mut().poll(context).is_pending()));
        let [closed, mut first, mut second] = waiting;

        drop(closed);
        gate.set(None);
        let permit = first.as_mut().poll(context);
        assert!(permit.is_ready() && second.as_mut().poll(context).is_pending());

        drop(permit);
        assert!(second.as_mut().poll(context).is_ready());
    }
}
