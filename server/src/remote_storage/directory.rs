//! Lists the objects in a directory. `object_store` returns them in no order, and leaves the files of
//! interrupted writes for ever.

use std::fs::{self, DirEntry};
use std::io;
use std::path::Path;
use std::time::Duration;

use quipu_storage::remote::store::{RemoteError, RemoteResult};

/// The age at which the file of an unfinished write is removed.
const ABANDONED_AFTER: Duration = Duration::from_secs(3600);

/// The directory of a store.
pub(super) struct Listing<'a> {
    pub(super) root: &'a Path,
    /// Whether abandoned files are removed on the way. A restore only reads.
    pub(super) tidies: bool,
}

impl Listing<'_> {
    /// Returns the first `most` keys below a directory of the root that follow `after`, in order.
    pub(super) fn list(
        &self,
        directory: &str,
        after: Option<&str>,
        most: usize,
    ) -> RemoteResult<Vec<String>> {
        let mut keys = Vec::new();

        let directory = if directory.is_empty() { String::new() } else { format!("{directory}/") };

        match self.walk(&directory, after.unwrap_or_default(), most, &mut keys) {
            Ok(()) => Ok(keys),
            Err(why) => Err(RemoteError::Unavailable(format!("{}: {why}", self.root.display()))),
        }
    }

    fn walk(
        &self,
        directory: &str,
        after: &str,
        most: usize,
        keys: &mut Vec<String>,
    ) -> io::Result<()> {
        let entries = match fs::read_dir(self.root.join(directory)) {
            Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };

        let mut names = Vec::new();
        for entry in entries {
            names.extend(self.name_of(&entry?)?.map(|name| format!("{directory}{name}")));
        }
        names.sort_unstable();

        for name in
            names.into_iter().filter(|name| name.as_str() > after || after.starts_with(name))
        {
            if keys.len() == most {
                break;
            } else if name.ends_with('/') {
                self.walk(&name, after, most, keys)?;
            } else if name.as_str() > after {
                keys.push(name);
            }
        }
        Ok(())
    }

    /// Returns the name of an object, or that of a directory with a slash.
    fn name_of(&self, entry: &DirEntry) -> io::Result<Option<String>> {
        let Ok(name) = entry.file_name().into_string() else { return Ok(None) };
        if entry.file_type()?.is_dir() {
            return Ok(Some(name + "/"));
        }
        if name.rsplit_once('#').is_none_or(|(_, number)| number.parse::<u32>().is_err()) {
            return Ok(Some(name));
        }

        let age =
            entry.metadata().and_then(|it| it.modified()).ok().and_then(|at| at.elapsed().ok());
        if self.tidies && age.is_some_and(|age| age > ABANDONED_AFTER) {
            // The next sweep tries again.
            let _ = fs::remove_file(entry.path());
        }
        Ok(None)
    }
}
