//! Recognizes a data directory that does not outlive the service or the machine's uptime. Writes
//! nothing.

use std::fs;
use std::path::{Path, PathBuf};

use super::error::DataDirError;

/// The file systems that keep their files in memory.
const IN_MEMORY: [&str; 4] = ["tmpfs", "ramfs", "devtmpfs", "rootfs"];
/// The beginnings of the names of block devices in memory.
const DEVICES_IN_MEMORY: [&str; 2] = ["/dev/ram", "/dev/zram"];
/// The beginning of the name of the directory that systemd mounts at `/tmp` and `/var/tmp` for
/// `PrivateTmp=yes`.
const PRIVATE_TMP: &str = "systemd-private-";

/// One line of `/proc/self/mountinfo` (proc_pid_mountinfo(5)).
struct Mount<'a> {
    /// The device number of the file system.
    device: &'a str,
    /// The directory of the file system that is mounted.
    root: &'a str,
    /// Where it is mounted.
    at: PathBuf,
    file_system: &'a str,
    source: &'a str,
}

/// Checks that a data directory, which need not exist yet, keeps its files. Returns a warning if a
/// reboot empties it.
///
/// # Errors
/// Fails if systemd empties it whenever the service stops.
pub(crate) fn check_lasting(path: &Path) -> Result<Option<String>, DataDirError> {
    // Other systems than Linux have no such file, and no systemd.
    let mounts = fs::read("/proc/self/mountinfo").unwrap_or_default();
    check_mounts(&resolved(path), &String::from_utf8_lossy(&mounts))
}

/// Returns the absolute path without links, as far as it exists.
fn resolved(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
    let through = |existing: &Path| {
        let missing = path.strip_prefix(existing).ok()?;
        Some(existing.canonicalize().ok()?.components().chain(missing.components()).collect())
    };
    path.ancestors().find_map(through).unwrap_or_else(|| path.clone())
}

fn check_mounts(path: &Path, mountinfo: &str) -> Result<Option<String>, DataDirError> {
    let mounts: Vec<Mount<'_>> = mountinfo.lines().filter_map(Mount::parse).collect();

    // Of several mounts at one place, the last one hides the others.
    let around = mounts.iter().filter(|mount| path.starts_with(&mount.at));
    let Some(mount) = around.max_by_key(|mount| mount.at.components().count()) else {
        return Ok(None);
    };

    let path = path.display();
    if mount.is_private_tmp(&mounts) {
        return Err(DataDirError::InPrivateTmp { path: path.to_string() });
    }

    Ok(mount.is_in_memory().then(|| {
        format!(
            "the data directory {path} is in memory ({} at {}): its records are lost when that is \
             unmounted, as by a reboot. To keep them, set log.dirs (--data-dir) to a directory on \
             a disk",
            mount.source_in_words(),
            mount.at.display()
        )
    }))
}

impl<'a> Mount<'a> {
    fn parse(line: &'a str) -> Option<Mount<'a>> {
        let (place, kind) = line.split_once(" - ")?;
        let mut place = place.split(' ').skip(2);
        let mut kind = kind.split(' ');

        Some(Mount {
            device: place.next()?,
            root: place.next()?,
            at: unescaped(place.next()?),
            file_system: kind.next()?,
            source: kind.next()?,
        })
    }

    fn is_private_tmp(&self, all: &[Mount<'_>]) -> bool {
        let is_on_the_hosts_tmp = self.root.split('/').any(|part| part.starts_with(PRIVATE_TMP));

        // `PrivateTmp=disconnected` and `DynamicUser=yes` mount two directories of a tmpfs that
        // only the service has.
        let is_var_tmp =
            |other: &Mount<'_>| other.root == "/var-tmp" && other.at == Path::new("/var/tmp");
        let is_disconnected = self.file_system == "tmpfs"
            && all.iter().any(|other| other.device == self.device && is_var_tmp(other));

        is_on_the_hosts_tmp || is_disconnected
    }

    fn is_in_memory(&self) -> bool {
        IN_MEMORY.contains(&self.file_system)
            || DEVICES_IN_MEMORY.iter().any(|device| self.source.starts_with(device))
    }

    fn source_in_words(&self) -> &str {
        if IN_MEMORY.contains(&self.file_system) { self.file_system } else { self.source }
    }
}

/// Returns a path of the mount table, in which four characters are written as octal numbers.
fn unescaped(path: &str) -> PathBuf {
    path.replace("\\040", " ")
        .replace("\\011", "\t")
        .replace("\\012", "\n")
        .replace("\\134", "\\")
        .into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: &str = "\
        21 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n\
        22 21 0:30 / /run rw - tmpfs tmpfs rw\n\
        23 22 8:2 / /run/media/big\\040disk rw - xfs /dev/sda2 rw\n\
        24 21 252:0 / /fast rw - ext4 /dev/zram0 rw\n";
    const PRIVATE: &str = "\
        31 21 8:1 /tmp/systemd-private-1f-quipu.service-aB/tmp /tmp rw - ext4 /dev/sda1 rw\n\
        32 21 8:1 /var/tmp/systemd-private-1f-quipu.service-cD/tmp /var/tmp rw - ext4 \
        /dev/sda1 rw\n\
        33 31 8:1 /srv/logs /tmp/bound rw - ext4 /dev/sda1 rw\n";
    const DISCONNECTED: &str = "\
        31 21 0:61 /tmp /tmp rw - tmpfs tmpfs rw\n\
        32 21 0:61 /var-tmp /var/tmp rw - tmpfs tmpfs rw\n";

    fn checked(path: &str, service: &str) -> Result<Option<String>, String> {
        check_mounts(Path::new(path), &format!("{HOST}{service}"))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn private_tmp_is_refused_with_a_remedy() {
        for service in [PRIVATE, DISCONNECTED] {
            for path in ["/tmp/kafka-logs", "/var/tmp/kafka/logs"] {
                let why = checked(path, service).unwrap_err();
                assert!(
                    why.contains(path) && why.contains("PrivateTmp") && why.contains("log.dirs"),
                    "{why}"
                );
            }
        }
    }

    #[test]
    fn directory_in_memory_gets_a_warning() {
        let warning = |path| checked(path, DISCONNECTED).unwrap().unwrap();

        assert!(warning("/run/quipu").contains("in memory (tmpfs at /run)"));
        assert!(warning("/fast/quipu").contains("in memory (/dev/zram0 at /fast)"));
    }

    #[test]
    fn directory_on_a_disk_passes() {
        for path in ["/var/lib/quipu", "/tmpdata", "/tmp/bound/quipu", "/run/media/big disk/quipu"]
        {
            assert_eq!(checked(path, PRIVATE), Ok(None), "{path}");
        }
        assert_eq!(checked("/tmp/kafka-logs", ""), Ok(None));
    }

    #[test]
    fn missing_directory_is_resolved_through_links() {
        let scratch = tempfile::tempdir().unwrap();
        let link = scratch.path().join("link");
        std::os::unix::fs::symlink("/dev", &link).unwrap();

        assert_eq!(resolved(&link.join("not/yet")), Path::new("/dev/not/yet"));
    }
}
