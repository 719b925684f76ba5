//! Ends a broker that is asked to stop while it starts.
//!
//! A start blocks, in recovery for minutes at worst. Process 1 of a container cannot leave that to
//! the system: Linux drops the signals for which it has no handler (pid_namespaces(7)).

use std::process;
use std::thread;
use std::time::Duration;

use quipu_cli::signals::{SignalError, Signals};
use tokio::runtime::Builder;
use tokio::sync::oneshot;
use tracing::info;

/// How long a start may go on after a signal. Most end sooner, and the broker then stops in order.
const GRACE: Duration = Duration::from_secs(1);

/// A start that is under way.
pub(super) struct Starting {
    /// The signals since the start began.
    pub(super) signals: Signals,
    /// The watcher ends when this is dropped.
    _watched: oneshot::Sender<()>,
}

impl Starting {
    /// Handles signals from now on. A thread of its own watches them, because the broker's runtime
    /// depends on configs, and reading those may block.
    pub(super) fn begin() -> Result<Starting, SignalError> {
        let runtime = Builder::new_current_thread().enable_all().build().map_err(SignalError)?;
        let entered = runtime.enter();
        let signals = Signals::listen()?;
        let end = end_after_signal(Signals::listen()?);
        drop(entered);

        let (watched, finished) = oneshot::channel();
        let watch = async {
            tokio::select! {
                biased;
                _ = finished => {}
                () = end => {}
            }
        };
        thread::Builder::new().spawn(move || runtime.block_on(watch)).map_err(SignalError)?;

        Ok(Starting { signals, _watched: watched })
    }

    /// Leaves the signals to the running broker, including one that has arrived already.
    pub(super) fn finish(self) -> Signals {
        self.signals
    }
}

/// Ends the process. Recovery may be interrupted at any point, as by a crash.
async fn end_after_signal(mut signals: Signals) {
    signals.next().await;
    tokio::time::sleep(GRACE).await;

    info!("stopped during the start; the next start recovers the logs");
    process::exit(0);
}
