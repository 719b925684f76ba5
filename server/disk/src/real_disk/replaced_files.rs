//! Gives the space of replaced and removed files back in a thread of its own. For a segment of 64
//! MiB, the file system needs some 30 ms, and the caller writes the records of producers meanwhile.

use std::fs::File;
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread;

/// Smaller files are not worth another thread.
const LARGE: u64 = 1 << 20;
/// The most files that wait. Beyond that, the caller gives the space back itself.
const MAX_WAITING: usize = 64;

/// The files that have no name any more, and are closed by the thread. Clones share it.
#[derive(Clone, Default)]
pub(super) struct ReplacedFiles(Arc<OnceLock<SyncSender<File>>>);

impl ReplacedFiles {
    /// Runs `change`, which takes the name from the file at this path. The file is closed later.
    pub(super) fn after<T>(&self, path: &Path, change: impl FnOnce() -> T) -> T {
        // Its space is in use until it is closed. Only regular files are opened: opening a pipe
        // would block.
        let is_large =
            path.symlink_metadata().is_ok_and(|found| found.is_file() && found.len() >= LARGE);
        let file = is_large.then(|| File::open(path).ok()).flatten();
        let result = change();

        if let Some(file) = file {
            // If the thread is busy or cannot run, the file is closed here.
            let _ = self.0.get_or_init(start).try_send(file);
        }
        result
    }
}

fn start() -> SyncSender<File> {
    let (sender, files) = sync_channel(MAX_WAITING);
    let closer = thread::Builder::new().name("quipu-space".into());
    let _ = closer.spawn(move || files.into_iter().for_each(drop));
    sender
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::{Duration, Instant};

    use super::*;

    fn is_open(path: &Path) -> bool {
        let gone = format!("{} (deleted)", path.display());
        let open = fs::read_dir("/proc/self/fd").expect("this system lists open files");
        open.flatten()
            .any(|fd| fs::read_link(fd.path()).is_ok_and(|to| to.to_string_lossy() == gone))
    }

    #[test]
    fn removed_file_is_closed_soon() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("segment");
        fs::write(&path, vec![1; LARGE as usize]).expect("there is room");
        let files = ReplacedFiles::default();
        let started = Instant::now();
        let was_open = files.after(&path, || fs::remove_file(&path).is_ok() && is_open(&path));
        assert!(was_open, "its space is still in use");
        while is_open(&path) {
            assert!(started.elapsed() < Duration::from_secs(60), "nobody closes it");
            std::thread::yield_now();
        }
    }
}
