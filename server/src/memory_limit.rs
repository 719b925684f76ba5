//! Finds the most memory that this process may use.

use std::fs;
use std::path::Path;

use rustix::process::{Resource, getrlimit};

/// The part of `RLIMIT_DATA` that stacks and the allocator reserve without using it.
const RESERVED_BYTES: u64 = 128 << 20;

/// Returns the least of the machine's memory, the limits of the process's cgroups and
/// `RLIMIT_DATA`, in bytes. `None` if none of them is known.
pub(crate) fn find() -> Option<u64> {
    let read = |path: &Path| fs::read_to_string(path).ok();

    let of_process = getrlimit(Resource::Data)
        .current
        .map(|limit| limit.saturating_sub(RESERVED_BYTES).max(limit / 4));

    [of_machine(read), of_cgroups(read), of_process].into_iter().flatten().min()
}

fn of_machine(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let meminfo = read(Path::new("/proc/meminfo"))?;
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;

    total.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

/// Returns the lowest limit of the process's cgroup and its ancestors, in version 1 or 2. A
/// container sees its own group as the root, whatever the path says.
fn of_cgroups(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"))?;

    let limit_of = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            list if list.split(',').any(|name| name == "memory") => {
                ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
            }
            _ => return None,
        };

        let limits = Path::new(group)
            .ancestors()
            .filter_map(|group| read(&Path::new(root).join(group).join(file)));
        limits.filter_map(|limit| limit.trim().parse::<u64>().ok()).min()
    };

    groups.lines().filter_map(limit_of).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files<'a>(files: &'a [(&str, &str)]) -> impl Fn(&Path) -> Option<String> + 'a {
        |wanted| {
            files
                .iter()
                .find(|(path, _)| Path::new(path) == wanted)
                .map(|(_, text)| (*text).to_owned())
        }
    }

    #[test]
    fn limit_of_a_parent_group_counts() {
        let systemd = [
            ("/proc/self/cgroup", "0::/system.slice/quipu.service\n"),
            ("/sys/fs/cgroup/system.slice/quipu.service/memory.max", "max\n"),
            ("/sys/fs/cgroup/system.slice/memory.max", "1000\n"),
        ];

        assert_eq!(of_cgroups(files(&systemd)), Some(1000));
        assert_eq!(of_cgroups(files(&systemd[..2])), None);
    }

    #[test]
    fn container_with_version_1_finds_its_limit_at_the_root() {
        let container = [
            ("/proc/self/cgroup", "5:cpu,cpuacct:/docker/1f\n4:memory:/docker/1f\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "2000\n"),
        ];

        assert_eq!(of_cgroups(files(&container)), Some(2000));
    }

    #[test]
    fn memory_of_the_machine_is_in_kib() {
        assert_eq!(
            of_machine(files(&[("/proc/meminfo", "MemTotal:    3 kB\nMemFree: 1 kB\n")])),
            Some(3072)
        );
    }
}
