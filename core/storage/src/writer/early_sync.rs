//! Early syncs: segments that were written and not synced are synced beside the lane, so that
//! appends never wait for it.

use std::sync::{Arc, OnceLock};

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::error::LogDirFailure;

/// The most segments that are synced together. Syncs of the lane must not wait for many of them,
/// but the journal is not used while they last.
const AT_ONCE: usize = 16;

/// Some segments to sync. Any thread may do that, at any time.
pub struct EarlySync<D: Disk> {
    pub(crate) disk: D,
    /// The paths of the segments, with their files if they are open.
    pub(crate) segments: Vec<(String, Option<D::File>)>,
    pub(crate) done: Arc<OnceLock<bool>>,
    pub(crate) failure: Arc<OnceLock<LogDirFailure>>,
}

impl<D: Disk> EarlySync<D> {
    /// Syncs the segments. If the disk fails, the next round does, too.
    pub fn run(self) {
        let result = self.segments.chunks(AT_ONCE).try_for_each(|segments| self.sync(segments));
        match &result {
            Err(e) if !e.is_shortage() => drop(self.failure.set(e.clone().into())),
            _ => drop(self.done.set(result.is_ok())),
        }
    }

    fn sync(&self, segments: &[(String, Option<D::File>)]) -> DiskResult<()> {
        let mut files = Vec::new();

        for (path, file) in segments {
            match file.clone().map_or_else(|| self.disk.open(path), Ok) {
                // It was trimmed or removed.
                Err(e) if e.kind == DiskErrorKind::NotFound => {}
                opened => files.push(opened?),
            }
        }
        self.disk.sync(&files, &[])
    }
}
