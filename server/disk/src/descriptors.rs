//! Raises the limit of open files, and divides the file descriptors between files and connections.

use std::io;

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit, setrlimit};

use crate::platform;

/// The number of file descriptors for each purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Descriptors {
    /// The most segment files that stay open.
    pub files: usize,
    /// The most connections.
    pub connections: usize,
}

/// Raises the soft limit to the hard limit, and divides the descriptors.
pub fn claim() -> Descriptors {
    let mut limit = getrlimit(Resource::Nofile);
    let soft = limit.current;
    let highest = platform::max_open_files(limit.maximum);

    // The soft limit is never lowered, and applies if the system refuses a higher one.
    limit.current = highest;
    let is_higher = highest.unwrap_or(u64::MAX) > soft.unwrap_or(u64::MAX);
    let is_raised = is_higher && setrlimit(Resource::Nofile, limit).is_ok();

    share(if is_raised { highest } else { soft })
}

/// Divides the descriptors; `None` means no limit.
///
/// Files that stay open get a quarter, up to 4,096. With a high limit they get a sixteenth, up to
/// 32,768, because a write to a closed file has to open it first. As many again are reserved for
/// the additional files of a round of writes and of current reads. Connections get the rest.
fn share(granted: Option<u64>) -> Descriptors {
    let all = granted.and_then(|n| usize::try_from(n).ok()).unwrap_or(usize::MAX);
    let files = (all / 4).min(4096).max((all / 16).min(32_768)).max(16);
    Descriptors { files, connections: all.saturating_sub(2 * files).max(16) }
}

/// Describes which limit was reached when a file could not be opened, and how to raise it.
pub(crate) fn hint(e: &io::Error) -> String {
    let limit = getrlimit(Resource::Nofile).current;
    match (Errno::from_io_error(e), limit) {
        (Some(Errno::MFILE), Some(limit)) => {
            format!(
                "; this process may have {limit} files and connections open: raise that with \
                 `ulimit -n`"
            )
        }
        _ => "; the system has as many files open as it can: raise fs.file-max".to_string(),
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::{Descriptors, claim, hint, share};

    #[test]
    fn descriptor_limits_leave_a_reserve() {
        assert_eq!(share(Some(1024)), Descriptors { files: 256, connections: 512 });
        assert_eq!(share(Some(20_000)), Descriptors { files: 4096, connections: 11_808 });
        assert_eq!(
            share(Some(1 << 20)),
            Descriptors { files: 32_768, connections: (1 << 20) - 65_536 }
        );
        assert_eq!(share(None).files, 32_768);
    }

    #[test]
    fn soft_limit_is_raised_to_the_hard_limit() {
        claim();
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
        assert!(limit.current >= crate::platform::max_open_files(limit.maximum));
    }

    #[test]
    fn descriptor_error_names_the_limit() {
        assert!(hint(&Errno::MFILE.into()).contains("`ulimit -n`"));
        assert!(hint(&Errno::NFILE.into()).contains("fs.file-max"));
    }
}
