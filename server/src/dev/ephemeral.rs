//! The temporary directory of an ephemeral cluster, and the cluster's end with its parent.
//!
//! A process that gets `kill -9` removes nothing. So a second one, `quipu dev-cleanup`, waits for the
//! end of a pipe from `quipu dev`. It leads the process group of the brokers, and ends them first.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;

use quipu_cli::entropy::entropy;
use rustix::process::{Pid, Signal, getpgrp, getpid, getppid, kill_current_process_group};
use tokio::signal::unix::{SignalKind, signal};

use super::error::DevError;

/// How often the parent is looked for.
const PARENT_CHECK: Duration = Duration::from_millis(50);
/// The time for the brokers to die, before each attempt to remove their directory.
const REMOVAL_PAUSE: Duration = Duration::from_millis(30);
const REMOVAL_ATTEMPTS: usize = 100;

/// A directory that is removed when this is dropped, or else when the process ends.
pub(super) struct TemporaryDir {
    pub(super) path: PathBuf,
    cleanup: Child,
}

impl TemporaryDir {
    pub(super) fn create() -> Result<TemporaryDir, DevError> {
        let name = format!("{:032x}", u128::from_le_bytes(entropy()?));
        let path = path_of(&name);

        let cleanup = start_cleanup(&name).map_err(|cause| DevError::Runtime { cause })?;
        let dir = TemporaryDir { path: path.clone(), cleanup };

        let created = DirBuilder::new().mode(0o700).create(&path);
        created.map(|()| dir).map_err(|cause| DevError::TemporaryDirectory { path, cause })
    }

    /// Returns the process group that is ended before the directory is removed.
    pub(super) fn process_group(&self) -> i32 {
        Pid::from_child(&self.cleanup).as_raw_nonzero().get()
    }
}

impl Drop for TemporaryDir {
    fn drop(&mut self) {
        if is_removed(fs::remove_dir_all(&self.path)) {
            let _ = self.cleanup.kill();
        }

        // This closes the pipe, so a directory that is left gets further attempts.
        let _ = self.cleanup.wait();
    }
}

/// Waits until the present parent of this process has ended.
pub(super) fn parent_ended() -> impl Future<Output = ()> {
    let parent = getppid();

    async move {
        while getppid() == parent {
            tokio::time::sleep(PARENT_CHECK).await;
        }
    }
}

/// Returns whether the parent had ended before this process could look for it. The process that
/// adopts an orphan is in another session. Only Linux tells.
pub(super) fn is_orphan() -> bool {
    let session_of = |process: i32| {
        let status = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
        status.rsplit_once(')')?.1.split_whitespace().nth(3)?.parse::<i32>().ok()
    };

    let own = getpid().as_raw_nonzero().get();
    let sessions = session_of(own).zip(session_of(Pid::as_raw(getppid())));
    sessions.is_some_and(|sessions| sessions.0 != own && sessions.0 != sessions.1)
}

/// Runs `quipu dev-cleanup`.
pub(crate) fn clean_up(name: &str) -> ExitCode {
    let is_own_name = name.len() == 32 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_own_name || getpgrp() != getpid() {
        eprintln!("error: only `quipu dev --ephemeral` runs this command");
        return ExitCode::FAILURE;
    }

    match clean_up_at_end_of_input(name) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) | Err(_) => ExitCode::FAILURE,
    }
}

fn clean_up_at_end_of_input(name: &str) -> io::Result<bool> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _entered = runtime.enter();

    // SIGUSR1 ends the brokers, which do not handle it. SIGKILL would end this process too. The
    // others come from `pkill quipu`, and from the system if a broker is paused.
    let survived = [
        SignalKind::user_defined1(),
        SignalKind::terminate(),
        SignalKind::interrupt(),
        SignalKind::hangup(),
    ];
    let _handlers = survived.into_iter().map(signal).collect::<io::Result<Vec<_>>>()?;

    io::copy(&mut io::stdin().lock(), &mut io::sink())?;
    kill_current_process_group(Signal::USR1)?;
    kill_current_process_group(Signal::CONT)?;

    Ok((0..REMOVAL_ATTEMPTS).any(|_| {
        std::thread::sleep(REMOVAL_PAUSE);
        is_removed(fs::remove_dir_all(path_of(name)))
    }))
}

fn start_cleanup(name: &str) -> io::Result<Child> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["dev-cleanup", name]).process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
}

fn path_of(name: &str) -> PathBuf {
    std::env::temp_dir().join(format!("quipu-dev-{name}"))
}

fn is_removed(removal: io::Result<()>) -> bool {
    removal.err().is_none_or(|error| error.kind() == io::ErrorKind::NotFound)
}
