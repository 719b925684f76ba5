//! The brokers of `quipu dev` as processes, which the console may kill, pause and restart.

use std::collections::BTreeMap;

use tokio::sync::{mpsc, watch};

/// The link to whoever runs the brokers.
#[derive(Clone, Debug)]
pub struct Processes {
    /// Takes a command for the broker with this id.
    pub commands: mpsc::Sender<(i32, ProcessCommand)>,
    /// The state of each broker, by its id.
    pub states: watch::Receiver<BTreeMap<i32, ProcessState>>,
}

/// What is done to a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
pub enum ProcessCommand {
    /// End it at once, as a crash does.
    Kill,
    /// Freeze it. Its connections stay open.
    Pause,
    /// Let it continue.
    Resume,
    /// Stop it in order if it runs, and start it again.
    Restart,
}

/// The state of a broker's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// It runs.
    Running,
    /// It is frozen.
    Paused,
    /// It has ended.
    Stopped,
}

impl ProcessCommand {
    pub(crate) const ALL: [ProcessCommand; 4] =
        [Self::Kill, Self::Pause, Self::Resume, Self::Restart];

    pub(crate) fn label(self) -> &'static str {
        self.into()
    }
}

impl ProcessState {
    /// Returns the commands that have an effect in this state.
    pub(crate) fn commands(self) -> &'static [ProcessCommand] {
        use ProcessCommand::{Kill, Pause, Restart, Resume};

        match self {
            ProcessState::Running => &[Kill, Pause, Restart],
            ProcessState::Paused => &[Kill, Resume],
            ProcessState::Stopped => &[Restart],
        }
    }
}
