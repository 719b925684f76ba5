//! Ends a broker that is asked to stop while it starts.
//!
//! A start blocks, in recovery for minutes at worst. Process 1 of a container cannot leave that to
//! the system: Linux drops the signals for which it has no handler (pid_namespaces(7)).

use std::process;
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::task::JoinHandle;
use tracing::info;

use crate::signals::{SignalError, Signals};

/// How long a start may go on after a signal. Most end sooner, and the broker then stops in order.
const GRACE: Duration = Duration::from_secs(1);

/// A start that is under way.
pub(super) struct Starting {
    /// The signals since the start began.
    pub(super) signals: Signals,
    watcher: JoinHandle<()>,
}

impl Starting {
    /// Handles signals from now on.
    pub(super) fn begin(runtime: &Runtime) -> Result<Starting, SignalError> {
        let _entered = runtime.enter();
        let watcher = runtime.spawn(end_after_signal(Signals::listen()?));

        Ok(Starting { signals: Signals::listen()?, watcher })
    }

    /// Leaves the signals to the running broker, including one that has arrived already.
    pub(super) fn finish(self) -> Signals {
        self.watcher.abort();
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
