//! The default of `quipu.disk.lanes`: as many lanes as the processors and the disks can use.

use std::fs;
use std::num::NonZeroUsize;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::thread;

use rustix::fs::{major, minor};

/// The most lanes of a directory. Each syncs its own journal, so more of them only cost syncs.
const MOST: usize = 8;

/// Returns the number of lanes for each of these directories.
pub(crate) fn choose(dirs: &[&Path]) -> u32 {
    let processors = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let lanes = by_processors(processors, dirs.len());

    if lanes > 1 && dirs.iter().any(|dir| is_on_spinning_disk(dir)) { 1 } else { lanes }
}

/// Writing takes about half of a broker's CPU time.
fn by_processors(processors: usize, dirs: usize) -> u32 {
    (processors / 2 / dirs).clamp(1, MOST) as u32
}

/// Returns whether Linux says so. Such a disk would seek between the journals of several lanes.
fn is_on_spinning_disk(dir: &Path) -> bool {
    let Ok(device) = fs::metadata(dir).map(|found| found.dev()) else { return false };
    let link = format!("/sys/dev/block/{}:{}", major(device as _), minor(device as _));

    fs::canonicalize(link).is_ok_and(|device| spins(&device))
}

/// Virtual disks are left out: they call themselves rotational whatever is behind them.
fn spins(device: &Path) -> bool {
    let name = device.file_name().unwrap_or_default().to_string_lossy();

    // A partition has the queue of its disk.
    let mut queues = device.ancestors().take(2).map(|at| at.join("queue/rotational"));
    let rotational = queues.find_map(|file| fs::read_to_string(file).ok());

    name.starts_with("sd") && rotational.is_some_and(|flag| flag.trim() == "1")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_the_processors_write() {
        let lanes = [(2, 1), (4, 1), (16, 1), (64, 1), (16, 4), (4, 12)];

        assert_eq!(
            lanes.map(|(processors, dirs)| by_processors(processors, dirs)),
            [1, 2, 8, 8, 2, 1]
        );
    }

    #[test]
    fn only_a_real_rotational_disk_spins() {
        let sys = tempfile::tempdir().unwrap();
        let partition = |disk: &str, flag: &str| {
            let disk_dir = sys.path().join(disk);
            fs::create_dir_all(disk_dir.join("queue")).unwrap();
            fs::write(disk_dir.join("queue/rotational"), flag).unwrap();
            disk_dir.join(format!("{disk}1"))
        };

        assert!(spins(&partition("sda", "1\n")));
        assert!(!spins(&partition("sdb", "0\n")));
        assert!(!spins(&partition("vda", "1\n")));
    }
}
