//! Checks regularly that this process still owns a log directory, and stops writing there if it does
//! not.

use std::io::{self, Write};
use std::process;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use quipu_disk::guarded_disk::{Guard, OnLoss};

use super::DataDir;
use super::error::DataDirError;

/// The time between two checks.
const PAUSE: Duration = Duration::from_secs(1);
/// How long writing the error message may take. A full pipe at standard error must not keep the
/// process alive.
const LAST_WORDS: Duration = Duration::from_secs(1);

/// Starts the thread that checks the ownership once a second.
///
/// Since the thread is separate, it also works during recovery and during a clean stop. If a
/// network file system does not answer, only this thread is blocked.
pub(crate) fn start(data_dir: &DataDir, on_loss: OnLoss) -> Result<Guard, DataDirError> {
    let failed =
        |cause: io::Error| DataDirError::Watch { path: data_dir.path.to_path_buf(), cause };
    let guard = Guard::default();
    let mut watched = data_dir.try_clone().map_err(failed)?;
    let shared = guard.clone();
    let watch = move || {
        loop {
            thread::sleep(PAUSE);
            if let Err(why) = watched.check() {
                shared.lose(on_loss, why.to_string());
                match on_loss {
                    OnLoss::EndProcess => end(&why),
                    OnLoss::FailWrites => return,
                }
            }
        }
    };

    thread::Builder::new().name("quipu-guard".to_string()).spawn(watch).map_err(failed)?;
    Ok(guard)
}

fn end(why: &DataDirError) -> ! {
    let line =
        format!("error: {why}; this broker stops at once. Let only one broker use the directory\n");
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        let _ = io::stderr().write_all(line.as_bytes());
        let _ = sender.send(());
    });
    let _ = receiver.recv_timeout(LAST_WORDS);

    process::exit(1)
}
