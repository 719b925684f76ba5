//! Frees the space of removed logs and segments, whatever other programs have put among them.
//!
//! Nothing outside the data directory changes: a symbolic link is never followed, and a file that
//! has a second name, as in a backup made of hard links, keeps its contents. An entry that the
//! broker may not remove stays, with a warning.

use std::fs::{self, Metadata, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use tracing::warn;

use super::replaced_files::ReplacedFiles;

/// Truncates a file, or removes the entries of a directory. The name stays.
pub(super) fn empty(path: &Path, replaced: &ReplacedFiles) -> io::Result<()> {
    let found = fs::symlink_metadata(path)?;
    if found.is_dir() {
        return remove_entries(path, replaced);
    }

    if has_no_other_name(&found) {
        OpenOptions::new().write(true).open(path)?.set_len(0)?;
    }
    Ok(())
}

/// Removes a directory with everything in it, or the link that stands in its place.
pub(super) fn remove_tree(path: &Path, replaced: &ReplacedFiles) -> io::Result<()> {
    if let Ok(target) = fs::read_link(path) {
        warn!(
            target: "quipu::disk::removal",
            path = %path.display(),
            link_target = %target.display(),
            "{} was a link to {}, whose files are kept; remove them by hand",
            path.display(),
            target.display()
        );
        return fs::remove_file(path);
    }

    remove_entries(path, replaced)?;
    match fs::remove_dir_all(path) {
        Err(e) if is_out_of_reach(&e) => {
            warn!(
                target: "quipu::disk::removal",
                path = %path.display(),
                error = %e,
                "{} is no longer used, but cannot be removed: {e}; remove it by hand",
                path.display()
            );
            Ok(())
        }
        other => other,
    }
}

/// Removes all entries of a directory that the broker may remove.
fn remove_entries(directory: &Path, replaced: &ReplacedFiles) -> io::Result<()> {
    let entries = match fs::read_dir(directory) {
        Err(e) if is_out_of_reach(&e) => return Ok(()),
        other => other?,
    };

    for entry in entries {
        let entry = entry?;
        let path = entry.path();
        let removed = entry.file_type().and_then(|kind| match kind.is_dir() {
            true => fs::remove_dir_all(&path),
            false => replaced.after(&path, || fs::remove_file(&path)),
        });

        match removed {
            Err(e) if e.kind() == ErrorKind::NotFound || is_out_of_reach(&e) => {}
            other => other?,
        }
    }

    Ok(())
}

fn has_no_other_name(found: &Metadata) -> bool {
    found.is_file() && found.nlink() == 1
}

/// Returns true if an entry belongs to another user, is a mount point, or is being filled by
/// another program. None of these says anything about the health of the disk.
fn is_out_of_reach(e: &io::Error) -> bool {
    matches!(
        e.kind(),
        ErrorKind::PermissionDenied | ErrorKind::ResourceBusy | ErrorKind::DirectoryNotEmpty
    )
}
