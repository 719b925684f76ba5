//! Extending the file of an active segment in advance, for logs that receive many small synced
//! writes.
//!
//! If a write makes a file longer, the sync must also store the new length, which costs the disk a
//! second write: measured on ext4, 80 instead of 58 microseconds, and a third of the CPU time. A
//! segment file that receives many small writes is therefore extended in advance by zeros, which no
//! batch begins with.
//!
//! Recovery truncates the zeros like a torn tail. They are also truncated when the segment is
//! rolled, at an orderly shutdown, and at a checkpoint that finds the log idle, so that the file of
//! a closed segment is as long as its batches. If that truncation was not durable, recovery repeats
//! it.

use quipu_protocol::ids::LogId;

use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::names::{self, FileKind};
use crate::recover_log::{Files, standing};
use crate::recovery_point::LogPoint;
use crate::shared_state::read;
use crate::store::{Store, Trouble};
use crate::zeros::are_zeros;

/// The largest number of bytes by which a file is extended, whatever the options say.
const MOST: u64 = 1 << 20;

/// Truncates closed segments whose files end with zeros.
///
/// The truncation at the end of a segment may never have become durable. If the process dies
/// between the truncation and its sync, the next start still finds the short file, and only a power
/// loss brings the old length back.
pub(crate) fn cut_left_over<D: Disk>(
    disk: &D,
    dir: &str,
    point: &LogPoint,
    files: &mut Files,
) -> DiskResult<()> {
    let spans = standing(point, files);
    let sealed = spans.split_last().map_or(&[][..], |(_, sealed)| sealed);
    for span in sealed {
        let Some(bytes) = files.segments.get_mut(&span.base) else { continue };
        if *bytes <= span.bytes || *bytes - span.bytes > MOST {
            continue;
        }
        let file = disk.open(&names::file(dir, span.base, FileKind::Log))?;
        let beyond = (*bytes - span.bytes) as usize;
        let rest = disk.read_at(&file, span.bytes, beyond)?;
        if rest.len() == beyond && are_zeros(&rest) {
            disk.set_len(&file, span.bytes)?;
            *bytes = span.bytes;
        }
    }
    Ok(())
}

impl<D: Disk> Store<D> {
    /// Extends the file of the active segment before a write of `bytes` at its end, if that pays
    /// off. It does so only from the second write after the last checkpoint on, so that a log with
    /// few records has no zeros to truncate.
    pub(crate) fn reach_ahead(
        &mut self,
        log: LogId,
        file: &D::File,
        at: u64,
        bytes: u64,
    ) -> Result<(), Trouble> {
        // Until the write is done, its own bytes are zeros, too.
        let ahead = if self.options.synced { self.options.ahead_bytes.min(MOST / 2) } else { 0 };
        let lane = self.lane(log);
        // A large write allocates new blocks anyway.
        let pays = lane.written && bytes <= ahead / 2;
        if !pays || at + bytes <= lane.reach {
            return Ok(());
        }
        let reach = at + bytes + ahead;
        match self.shelf.disk.set_len(file, reach) {
            Ok(()) => self.lane(log).reach = reach,
            // The write itself will show whether there is enough space.
            Err(e) if e.is_shortage() => {}
            Err(e) => return Err(e.into()),
        }
        Ok(())
    }

    /// Truncates the file of the active segment to its batches.
    ///
    /// # Errors
    /// If the file cannot be opened because too many files are open, nothing has changed.
    pub(crate) fn draw_back(&mut self, log: LogId) -> DiskResult<()> {
        let lane = self.lane(log);
        let view = {
            let state = read(&lane.state);
            state.view(log, state.segments.len() - 1)
        };
        if lane.reach > view.span.bytes {
            let file = self.shelf.file(&view)?;
            self.shelf.disk.set_len(&file, view.span.bytes)?;
            self.round.touched.insert(view.key, (file, view.dir));
        }
        self.lane(log).reach = 0;
        Ok(())
    }

    /// Like `draw_back`, for a log that is idle. The files of an offline log are left as they are.
    pub(crate) fn draw_back_if_whole(&mut self, log: LogId) -> Result<(), Trouble> {
        let lane = self.lane(log);
        if lane.reach == 0 || read(&lane.state).offline.is_some() {
            return Ok(());
        }
        match self.draw_back(log) {
            // Leave the file as it is. The next start or orderly shutdown tries again.
            Err(e) if e.is_shortage() => Ok(()),
            // A missing file is damage to this log only. Its readers get an error, and the other
            // logs continue.
            Err(e) if e.kind == DiskErrorKind::NotFound => Ok(()),
            other => Ok(other?),
        }
    }
}
