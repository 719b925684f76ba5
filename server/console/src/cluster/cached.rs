//! A result that is kept for a while, and loaded again in the background.

use std::cell::{Cell, RefCell};
use std::ops::Deref;
use std::rc::Rc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use tokio::sync::Notify;
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::error::ConsoleError;

/// How long a page waits for a newer result before it shows the one that it has.
const PATIENCE: Duration = Duration::from_millis(120);
/// How long ago a verdict may have ceased to be current, and still be shown.
const GRACE: Duration = Duration::from_secs(5);
/// How long an error is kept.
const ERROR_LIFE: Duration = Duration::from_secs(1);

pub(crate) type Outcome<T> = Result<Aged<T>, ConsoleError>;

/// The last result of a request. At most one request is under way.
pub(crate) struct Cached<T> {
    /// Returns how long a value is current.
    life: fn(&T) -> Duration,
    last: RefCell<Option<Loaded<T>>>,
    /// Since when a request is under way.
    loading_since: Cell<Option<Instant>>,
    is_expired: Cell<bool>,
    expired: Notify,
    loaded: Notify,
}

struct Loaded<T> {
    outcome: Outcome<T>,
    current_until: Instant,
}

/// A value, and when it was requested.
pub(crate) struct Aged<T> {
    value: Rc<T>,
    at: Instant,
}

impl<T: 'static> Cached<T> {
    pub(crate) fn new(life: fn(&T) -> Duration) -> Rc<Cached<T>> {
        Rc::new(Cached {
            life,
            last: RefCell::new(None),
            loading_since: Cell::new(None),
            is_expired: Cell::new(false),
            expired: Notify::new(),
            loaded: Notify::new(),
        })
    }

    /// Returns the newest result that can be had soon. `None` if the first is still on its way.
    pub(crate) async fn soon(
        self: &Rc<Self>,
        load: impl Future<Output = Result<T, ConsoleError>> + 'static,
    ) -> Option<Outcome<T>> {
        if let Some(since) = self.start(load) {
            let _ = timeout(PATIENCE.saturating_sub(since.elapsed()), self.loaded.notified()).await;
        }
        self.last()
    }

    /// Does the same for a verdict, which misleads if it is from an earlier visit.
    pub(crate) async fn recent(
        self: &Rc<Self>,
        load: impl Future<Output = Result<T, ConsoleError>> + 'static,
    ) -> Option<Outcome<T>> {
        if self.loading_since.get().is_none() {
            self.last.borrow_mut().take_if(|last| last.current_until.elapsed() > GRACE);
        }
        self.soon(load).await
    }

    /// Does the same as [`Self::soon`], but waits for the first result.
    pub(crate) async fn get(
        self: &Rc<Self>,
        load: impl Future<Output = Result<T, ConsoleError>> + 'static,
    ) -> Outcome<T> {
        let mut found = self.soon(load).await;
        loop {
            match found {
                Some(outcome) => return outcome,
                None => self.loaded.notified().await,
            }
            found = self.last();
        }
    }

    /// Returns the last result, whatever its age.
    pub(crate) fn last(&self) -> Option<Outcome<T>> {
        self.last.borrow().as_ref().map(|last| last.outcome.clone())
    }

    /// Makes the next use load it again.
    pub(crate) fn expire(&self) {
        self.is_expired.set(true);
        self.expired.notify_waiters();
    }

    /// Waits for the next call of [`Self::expire`].
    pub(crate) async fn expiry(&self) {
        self.expired.notified().await;
    }

    /// Returns whether a result is wanted sooner than usual.
    pub(crate) fn is_expired(&self) -> bool {
        self.is_expired.get()
    }

    /// Starts a request if one is due. Returns since when one is under way.
    fn start(
        self: &Rc<Self>,
        load: impl Future<Output = Result<T, ConsoleError>> + 'static,
    ) -> Option<Instant> {
        let at = Instant::now();
        let is_current = self.last.borrow().as_ref().is_some_and(|last| at < last.current_until);
        if self.loading_since.get().is_some() || (is_current && !self.is_expired.get()) {
            return self.loading_since.get();
        }

        self.is_expired.set(false);
        self.loading_since.set(Some(at));

        // Both are boxed, because each type of task is compiled by itself.
        let cached = self.clone();
        let request = spawn_local(async move { cached.finish(at, load.await) }.boxed_local());

        // A second task reports a panic of the first, so that nobody waits for ever.
        let cached = self.clone();
        let report_panic = async move {
            if let Err(why) = request.await {
                cached.finish(at, Err(ConsoleError::Failed(why.to_string())));
            }
        };
        spawn_local(report_panic.boxed_local());

        Some(at)
    }

    fn finish(&self, at: Instant, result: Result<T, ConsoleError>) {
        let current_until = match &result {
            Ok(value) => at + (self.life)(value),
            Err(_) => Instant::now() + ERROR_LIFE,
        };
        let outcome = result.map(|value| Aged { value: Rc::new(value), at });

        self.last.replace(Some(Loaded { outcome, current_until }));
        self.loading_since.set(None);
        self.loaded.notify_waiters();
    }
}

impl<T> Aged<T> {
    pub(crate) fn age(&self) -> Duration {
        self.at.elapsed()
    }
}

impl<T> Clone for Aged<T> {
    fn clone(&self) -> Aged<T> {
        Aged { value: self.value.clone(), at: self.at }
    }
}

impl<T> Deref for Aged<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

#[tokio::test]
async fn request_that_hangs_leaves_the_last_value() {
    let test = async {
        let cached = Cached::new(|_: &i32| Duration::from_secs(3_600));
        assert_eq!(*cached.get(async { Ok(1) }).await.unwrap(), 1);
        assert_eq!(*cached.get(async { Ok(2) }).await.unwrap(), 1);

        cached.expire();
        assert_eq!(*cached.get(std::future::pending()).await.unwrap(), 1);
    };
    tokio::task::LocalSet::new().run_until(test).await;
}

#[tokio::test]
async fn verdict_of_an_earlier_visit_is_not_shown() {
    let test = async {
        let cached = Cached::new(|_: &i32| Duration::ZERO);
        assert_eq!(*cached.get(async { Ok(1) }).await.unwrap(), 1);
        cached.last.borrow_mut().as_mut().unwrap().current_until -= 2 * GRACE;

        assert!(cached.recent(std::future::pending()).await.is_none());
    };
    tokio::task::LocalSet::new().run_until(test).await;
}
