//! Keeps other users away from the files of a broker. The group keeps its access, which Kubernetes
//! needs.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use quipu_base::topic_names::CLUSTER_METADATA;
use rustix::fs::Mode;
use rustix::process::umask;

/// The permissions of other users, in the type that `std` has for modes on every platform.
const OTHERS: u32 = 0o007;

/// Closes the files and directories that this process creates.
pub(crate) fn close_new_files() {
    umask(umask(Mode::RWXO) | Mode::RWXO);
}

/// Closes the metadata log of a data directory. Earlier releases left it open, and passwords are
/// appended to it.
pub(crate) fn close_metadata_log(data_dir: &Path) -> io::Result<()> {
    for log in fs::read_dir(data_dir)? {
        let log = log?;

        if log.file_name().to_string_lossy().starts_with(CLUSTER_METADATA)
            && log.file_type()?.is_dir()
        {
            close(&log.path())?;
            fs::read_dir(log.path())?.try_for_each(|file| close(&file?.path()))?;
        }
    }

    Ok(())
}

fn close(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.permissions().mode();

    if mode & OTHERS == 0 {
        Ok(())
    } else {
        fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS))
    }
}
