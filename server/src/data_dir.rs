//! The data directory: created if it is missing, and owned by one process at a time.

pub(crate) mod error;
mod foreign;
pub(crate) mod guard;
pub(crate) mod unfinished_restore;
mod volatile;

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use quipu_cli::entropy::entropy;
use quipu_disk::platform;
use quipu_disk::real_disk::sync_directory;
use rustix::fs::{Mode, OFlags, openat};
use tracing::{info, warn};

use self::error::DataDirError;

pub(crate) use volatile::check_lasting;

const LOCK_FILE: &str = ".lock";
/// The file with the ids of the cluster and the broker to which the directory belongs.
const IDENTITY_FILE: &str = "meta.properties";
/// The length of the first line of the lock file, which contains the pid. The first release parses
/// this many bytes as a number and ignores blanks around it.
const PID_BYTES: usize = 32;
/// The length of the lines that name the owner: the pid, and the owner token in hexadecimal digits.
const OWNER_BYTES: usize = PID_BYTES + 33;
/// The length of the last line. It contains the boot id of the owner's host until the owner has
/// stopped cleanly.
const BOOT_BYTES: usize = 37;
/// How long a broker on another host may need to notice that it has lost the directory. It checks
/// once a second.
const TAKEOVER: Duration = Duration::from_secs(3);

/// A data directory that this process owns. The locks end when the value is dropped, or when the
/// process ends for whatever reason.
#[derive(Debug)]
pub(crate) struct DataDir {
    path: PathBuf,
    /// The open directory, which is itself locked. This lock survives the deletion of any file.
    directory: File,
    /// The open lock file, which is locked too. This is the only lock that the first release takes.
    lock: File,
    /// The first lines of the lock file while this process owns the directory.
    owner: String,
}

impl DataDir {
    /// Creates the directory if it is missing, locks it, and writes a fresh owner token into its
    /// lock file.
    pub(crate) fn hold(path: &Path) -> Result<DataDir, DataDirError> {
        make(path)?;
        let path = path
            .canonicalize()
            .map_err(|cause| DataDirError::Resolve { path: path.to_path_buf(), cause })?;
        let directory =
            File::open(&path).map_err(|e| denied("open the data directory", &path, e))?;

        match directory.try_lock() {
            // Some network file systems cannot lock a directory. There, the lock file must be
            // enough.
            Ok(()) | Err(TryLockError::Error(_)) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(in_use_error(&path, File::open(path.join(LOCK_FILE)).ok()));
            }
        }

        let path_of_lock = path.join(LOCK_FILE);
        let lock =
            open_lock(&directory).map_err(|e| denied("write to the data directory", &path, e))?;

        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(in_use_error(&path, Some(lock))),
            Err(TryLockError::Error(e)) => {
                return Err(DataDirError::Lock { path: path_of_lock.to_path_buf(), cause: e });
            }
        }

        let mut data_dir = DataDir { owner: owner()?, path, directory, lock };
        let failed = |cause: io::Error| DataDirError::WriteLockFile {
            path: path_of_lock.to_path_buf(),
            cause,
        };
        let may_run_elsewhere = data_dir.was_left_elsewhere();

        data_dir.sign().map_err(failed)?;
        if may_run_elsewhere {
            platform::sync_all(&data_dir.lock).map_err(failed)?;
            data_dir.take_over()?;
        }

        Ok(data_dir)
    }

    /// Returns whether the last owner did not stop cleanly and ran on another host, or on this one
    /// before a reboot. Such an owner may still be running: on some network file systems, locks do
    /// not reach other hosts.
    fn was_left_elsewhere(&self) -> bool {
        let left = read(&self.lock, OWNER_BYTES + BOOT_BYTES).unwrap_or_default();
        let boot = left.get(OWNER_BYTES..).unwrap_or_default().trim();
        !boot.is_empty() && boot != boot_id()
    }

    /// Gives an owner on another host time to find the new owner token and to end.
    fn take_over(&mut self) -> Result<(), DataDirError> {
        info!(
            path = %self.path.display(),
            "the last broker in {} was not stopped in order, and ran on another host or before a \
             reboot; waiting {} s for it to end",
            self.path.display(),
            TAKEOVER.as_secs()
        );

        thread::sleep(TAKEOVER);
        self.check()
    }

    /// Records that this process has written everything, so that a start on another host need not
    /// wait for it.
    pub(crate) fn release(&self) {
        // If this fails, such a start waits without need, but does no harm.
        let _ = self.lock.write_all_at(boot_line("").as_bytes(), OWNER_BYTES as u64);
    }

    /// Checks that the directory is new or belongs to the broker with this id. Writes nothing.
    ///
    /// The storage checks this in full, but only after the lock file has been written. If the
    /// directory belongs to a broker on another host, that broker would end because of the changed
    /// lock file.
    pub(crate) fn check_broker(path: &Path, node_id: i32) -> Result<(), DataDirError> {
        let text = fs::read_to_string(path.join(IDENTITY_FILE)).unwrap_or_default();
        let field =
            |key: &str| text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));

        if field("crc32c").is_none() {
            return match foreign::refusal(path) {
                Some(why) => Err(why),
                None if text.is_empty() => Ok(()),
                None => Err(DataDirError::OfAnotherProgram { path: path.to_path_buf() }),
            };
        }

        let path = path.display();
        match field("node.id") {
            Some(id) if id != node_id.to_string() => Err(DataDirError::OfAnotherBroker {
                path: path.to_string(),
                owner: id.to_string(),
                node_id,
            }),
            _ => Ok(()),
        }
    }

    /// Returns which process uses the directory, if another one does. Writes nothing.
    pub(crate) fn in_use(path: &Path) -> Option<DataDirError> {
        let is_locked = |path: &Path| {
            File::open(path)
                .is_ok_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock)))
        };
        let lock = path.join(LOCK_FILE);
        (is_locked(path) || is_locked(&lock)).then(|| in_use_error(path, File::open(lock).ok()))
    }

    /// Returns the absolute path of the directory.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns another handle to the same locks, which last until all handles are dropped.
    fn try_clone(&self) -> io::Result<DataDir> {
        let directory = self.directory.try_clone()?;
        let lock = self.lock.try_clone()?;
        Ok(DataDir { path: self.path.clone(), directory, lock, owner: self.owner.clone() })
    }

    /// Checks that this process still owns the directory at its path, and restores a missing lock
    /// file.
    ///
    /// On some network file systems, locks do not reach other hosts. A directory can also be moved
    /// or replaced. An error means that the directory must not be written any more. If the check
    /// itself fails, that is no error.
    pub(crate) fn check(&mut self) -> Result<(), DataDirError> {
        let path = self.path.display();
        match (fs::metadata(&self.path), self.directory.metadata()) {
            (Ok(there), Ok(opened)) if is_same(&there, &opened) => {}
            (Ok(_), Ok(_)) => {
                return Err(DataDirError::Replaced { path: path.to_string() });
            }
            (Err(e), _)
                if matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) =>
            {
                return Err(DataDirError::Moved { path: path.to_string() });
            }
            _ => return Ok(()),
        }

        let Ok(found) = open_lock(&self.directory) else { return Ok(()) };
        let Ok(owner) = read(&found, OWNER_BYTES) else { return Ok(()) };
        if !owner.is_empty() && owner != self.owner {
            let other = process(&owner);
            return Err(DataDirError::TakenOver {
                process: other.to_string(),
                path: path.to_string(),
            });
        }

        self.restore(found, owner.is_empty());
        Ok(())
    }

    /// Locks a lock file that has replaced the one of this process, and writes the owner into it if
    /// it is empty.
    fn restore(&mut self, found: File, is_empty: bool) {
        let is_own = match (found.metadata(), self.lock.metadata()) {
            (Ok(found), Ok(own)) => is_same(&found, &own),
            _ => return,
        };

        if !is_own {
            // Another process holds this lock and is about to write itself into the file. The next
            // check finds it.
            if found.try_lock().is_err() {
                return;
            }
            self.lock = found;
        }

        if is_empty && self.sign().is_ok() {
            warn!(
                path = %self.path.display(),
                "the lock file {} was missing and has been restored",
                self.path.join(LOCK_FILE).display()
            );
        }
    }

    /// Writes the owner into the lock file. With a single write of a fixed length, the file always
    /// names an owner.
    fn sign(&self) -> io::Result<()> {
        let whole = format!("{}{}", self.owner, boot_line(&boot_id()));
        self.lock.write_all_at(whole.as_bytes(), 0)?;
        self.lock.set_len(whole.len() as u64)
    }
}

fn make(path: &Path) -> Result<(), DataDirError> {
    if path.is_dir() {
        return Ok(());
    }

    let missing: Vec<&Path> = path
        .ancestors()
        .take_while(|part| !part.as_os_str().is_empty() && !part.exists())
        .collect();
    fs::create_dir_all(path).map_err(|e| denied("create the data directory", path, e))?;

    // The new directory entries must survive a power failure, just as the records below them.
    missing.iter().try_for_each(|made| {
        let parent = made.parent().filter(|parent| !parent.as_os_str().is_empty());
        sync_directory(parent.unwrap_or(Path::new("."))).map_err(DataDirError::Sync)
    })
}

/// Opens the lock file, and creates it if it is missing. Uses the open directory and not its path,
/// because the path may lead to another directory by now.
fn open_lock(directory: &File) -> io::Result<File> {
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::CLOEXEC;
    Ok(File::from(openat(directory, LOCK_FILE, flags, Mode::from_raw_mode(0o666))?))
}

/// Returns the first lines of a lock file that names this process. They contain a new token,
/// because processes on two hosts may have the same pid.
fn owner() -> Result<String, DataDirError> {
    let pid = std::process::id();
    let token = u128::from_be_bytes(entropy()?);
    let owner = format!("{pid:<0$}\n{token:032x}\n", PID_BYTES - 1);
    assert_eq!(owner.len(), OWNER_BYTES, "owners have a fixed length");
    Ok(owner)
}

/// Returns the id that Linux gives each boot of a host. It is empty on other systems.
fn boot_id() -> String {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default();
    id.trim().chars().take(BOOT_BYTES - 1).collect()
}

fn boot_line(id: &str) -> String {
    format!("{id:<0$}\n", BOOT_BYTES - 1)
}

fn is_same(a: &fs::Metadata, b: &fs::Metadata) -> bool {
    (a.dev(), a.ino()) == (b.dev(), b.ino())
}

/// Reads up to `bytes` bytes from the start of a file, as text.
fn read(file: &File, bytes: usize) -> io::Result<String> {
    let mut buffer = vec![0; bytes];
    let length = file.read_at(&mut buffer, 0)?;
    Ok(String::from_utf8_lossy(&buffer[..length]).into_owned())
}

/// Describes the process that a lock file names.
fn process(owner: &str) -> String {
    match owner.lines().next().unwrap_or_default().trim().parse::<u32>() {
        Ok(pid) => format!("process {pid}"),
        Err(_) => "another process".to_string(),
    }
}

fn in_use_error(path: &Path, lock: Option<File>) -> DataDirError {
    let owner = lock.and_then(|lock| read(&lock, PID_BYTES).ok()).unwrap_or_default();
    DataDirError::InUse { path: path.to_path_buf(), process: process(&owner) }
}

fn denied(doing: &'static str, path: &Path, e: io::Error) -> DataDirError {
    let advice = match e.kind() {
        io::ErrorKind::PermissionDenied => {
            "; run as a user who may, or choose another with --data-dir"
        }
        io::ErrorKind::ReadOnlyFilesystem => "; choose one on a writable volume with --data-dir",
        io::ErrorKind::AlreadyExists | io::ErrorKind::NotADirectory => {
            "; a part of the path is a file"
        }
        _ => "",
    };

    DataDirError::Denied { doing, path: path.to_path_buf(), cause: e, advice }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::{DataDir, LOCK_FILE, PID_BYTES, boot_line};

    #[test]
    fn data_directory_is_created_and_locked() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("a/b");
        let first = DataDir::hold(&path).unwrap();
        assert!(first.path().is_absolute());
        let message = DataDir::hold(&path).unwrap_err().to_string();
        assert!(
            message.contains(&format!("in use by process {}", std::process::id())),
            "{message}"
        );
        assert!(message.contains("--data-dir"), "{message}");
        drop(first);
        DataDir::hold(&path).unwrap();
    }

    #[test]
    fn file_in_place_of_the_directory_is_reported() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("file");
        std::fs::write(&path, "x").unwrap();
        let message = DataDir::hold(&path).unwrap_err().to_string();
        assert!(message.contains("a part of the path is a file"), "{message}");
        let below = DataDir::hold(&path.join("below")).unwrap_err().to_string();
        assert!(below.contains("a part of the path is a file"), "{below}");
    }

    #[test]
    fn deleted_lock_file_keeps_the_lock_and_is_restored() {
        let scratch = tempfile::tempdir().unwrap();
        let mut data_dir = DataDir::hold(scratch.path()).unwrap();
        let lock = scratch.path().join(LOCK_FILE);
        std::fs::remove_file(&lock).unwrap();
        assert!(
            DataDir::hold(scratch.path())
                .unwrap_err()
                .to_string()
                .contains("in use by another process")
        );
        assert_eq!(data_dir.check().map_err(|error| error.to_string()), Ok(()));
        assert!(std::fs::read_to_string(&lock).unwrap().starts_with(&data_dir.owner));
        // The first release takes only this lock.
        assert!(File::open(&lock).unwrap().try_lock().is_err());
        assert!(
            DataDir::hold(scratch.path()).unwrap_err().to_string().contains("in use by process")
        );
    }

    #[test]
    fn lock_of_the_first_release_is_respected() {
        let scratch = tempfile::tempdir().unwrap();
        let lock = scratch.path().join(LOCK_FILE);
        std::fs::write(&lock, "4242\n").unwrap();
        let held = File::open(&lock).unwrap();
        held.lock().unwrap();
        assert!(
            DataDir::hold(scratch.path())
                .unwrap_err()
                .to_string()
                .contains("in use by process 4242")
        );
        assert!(
            DataDir::in_use(scratch.path()).unwrap().to_string().contains("in use by process 4242")
        );
        assert_eq!(std::fs::read_to_string(&lock).unwrap(), "4242\n");
        drop(held);
        assert!(DataDir::in_use(scratch.path()).is_none());
    }

    #[test]
    fn first_release_can_read_the_lock_files_pid() {
        let owner = super::owner().unwrap();
        assert_eq!(owner[..PID_BYTES].trim().parse(), Ok(std::process::id()));
        assert_ne!(owner, super::owner().unwrap(), "each start has a token of its own");
    }

    #[test]
    fn killed_broker_of_another_boot_may_still_run() {
        let scratch = tempfile::tempdir().unwrap();
        let mut data_dir = DataDir::hold(scratch.path()).unwrap();
        assert!(!data_dir.was_left_elsewhere());
        let elsewhere = format!("{}{}", super::owner().unwrap(), boot_line("another-boot"));
        std::fs::write(scratch.path().join(LOCK_FILE), elsewhere).unwrap();
        assert!(data_dir.was_left_elsewhere());
        data_dir.release();
        assert!(!data_dir.was_left_elsewhere());
        data_dir.sign().unwrap();
        data_dir.release();
        assert_eq!(
            data_dir.check().map_err(|error| error.to_string()),
            Ok(()),
            "a broker that has stopped is still the owner"
        );
        std::fs::write(scratch.path().join(LOCK_FILE), "4242\n").unwrap();
        assert!(!data_dir.was_left_elsewhere(), "the first release writes a pid only");
    }

    #[test]
    fn directory_of_another_broker_or_program_is_refused_unchanged() {
        let scratch = tempfile::tempdir().unwrap();
        let check = |node_id| {
            DataDir::check_broker(scratch.path(), node_id).map_err(|error| error.to_string())
        };
        assert_eq!(check(1), Ok(()), "a new directory");
        let identity = scratch.path().join("meta.properties");
        std::fs::write(&identity, "version=1\nnode.id=1\ncrc32c=00000000\n").unwrap();
        assert_eq!(check(1), Ok(()));
        assert!(check(2).unwrap_err().contains("node.id 1, not to node.id 2"));
        std::fs::write(&identity, "version=1\nnode.id=1\ncluster.id=x\n").unwrap();
        assert!(check(1).unwrap_err().contains("perhaps Kafka"));
        assert_eq!(std::fs::read_dir(scratch.path()).unwrap().count(), 1);
    }

    #[test]
    fn new_owner_of_the_directory_is_detected() {
        let scratch = tempfile::tempdir().unwrap();
        let mut data_dir = DataDir::hold(scratch.path()).unwrap();
        let other = super::owner().unwrap();
        std::fs::write(scratch.path().join(LOCK_FILE), &other).unwrap();
        let message = data_dir.check().unwrap_err().to_string();
        assert!(message.contains(&format!("process {}", std::process::id())), "{message}");
        assert_eq!(std::fs::read_to_string(scratch.path().join(LOCK_FILE)).unwrap(), other);
    }

    #[test]
    fn moved_or_replaced_directory_is_detected() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("a");
        let moved = scratch.path().join("b");
        let mut data_dir = DataDir::hold(&path).unwrap();
        std::fs::rename(&path, &moved).unwrap();
        assert!(data_dir.check().unwrap_err().to_string().contains("was moved or deleted"));
        std::fs::create_dir(&path).unwrap();
        assert!(data_dir.check().unwrap_err().to_string().contains("has taken the place"));
        assert_eq!(std::fs::read_dir(&path).unwrap().count(), 0);
        assert!(DataDir::hold(&moved).is_err(), "the lock moves with the directory");
    }
}
