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
use crate::locks::read;
use crate::options::StoreOptions;
use crate::segment::shared_logs::SharedLogs;
use crate::writer::log_writer::LogWriter;
use crate::writer::round::Round;

/// The largest number of bytes by which a file is extended, whatever the options say.
pub(crate) const MAX_PREALLOCATED: u64 = 1 << 20;

impl LogWriter {
    /// Extends the file of the active segment before a write of `bytes` at its end, if that pays
    /// off. It does so only from the second write after the last checkpoint on, so that a log with
    /// few records has no zeros to truncate.
    pub(crate) fn preallocate<D: Disk>(
        &mut self,
        disk: &D,
        options: &StoreOptions,
        file: &D::File,
        at: u64,
        bytes: u64,
    ) -> DiskResult<()> {
        // Until the write is done, its own bytes are zeros, too.
        let ahead = if options.synced { options.ahead_bytes.min(MAX_PREALLOCATED / 2) } else { 0 };

        // A large write allocates new blocks anyway.
        let pays = self.written && bytes <= ahead / 2;
        if !pays || at + bytes <= self.preallocated_to {
            return Ok(());
        }

        let preallocated_to = at + bytes + ahead;
        match disk.set_len(file, preallocated_to) {
            Ok(()) => self.preallocated_to = preallocated_to,
            // The write itself will show whether there is enough space.
            Err(e) if e.is_shortage() => {}
            Err(e) => return Err(e),
        }

        Ok(())
    }

    /// Truncates the file of the active segment to its batches.
    ///
    /// # Errors
    /// If the file cannot be opened because too many files are open, nothing has changed.
    pub(crate) fn truncate_preallocation<D: Disk>(
        &mut self,
        log: LogId,
        shared: &SharedLogs<D>,
        round: &mut Round<D>,
    ) -> DiskResult<()> {
        let view = {
            let state = read(&self.state);
            state.view(log, state.segments.len() - 1)
        };

        if self.preallocated_to > view.span.bytes {
            let file = shared.file(&view)?;
            shared.disk.set_len(&file, view.span.bytes)?;
            round.segments_written.insert(view.key, (file, view.dir));
        }

        self.preallocated_to = 0;
        Ok(())
    }

    /// Like `truncate_preallocation`, for a log that is idle. The files of an offline log are left
    /// as they are.
    pub(crate) fn truncate_idle_preallocation<D: Disk>(
        &mut self,
        log: LogId,
        shared: &SharedLogs<D>,
        round: &mut Round<D>,
    ) -> DiskResult<()> {
        if self.preallocated_to == 0 || read(&self.state).offline.is_some() {
            return Ok(());
        }

        match self.truncate_preallocation(log, shared, round) {
            // Leave the file as it is. The next start or orderly shutdown tries again.
            Err(e) if e.is_shortage() => Ok(()),
            // A missing file is damage to this log only. Its readers get an error, and the other
            // logs continue.
            Err(e) if e.kind == DiskErrorKind::NotFound => Ok(()),
            other => other,
        }
    }
}
