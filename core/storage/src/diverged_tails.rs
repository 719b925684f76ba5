//! Keeping the records that a truncation is about to remove, in `.diverged` files. The logs of a
//! round share two syncs.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_protocol::ids::{LogId, Offset};

use crate::checksummed_file::remove_if_there;
use crate::disk::{Disk, DiskErrorKind, DiskResult};
use crate::error::ReadError;
use crate::names::{self, FileKind};
use crate::ops::TailKind;
use crate::shared_state::{LogState, read};
use crate::store::{Store, Trouble};
use crate::truncate;
use crate::truncated_tails::{self, Stretch};

impl<D: Disk> Store<D> {
    /// Keeps these offsets of each log in a file, durably. Batches that are not written yet were
    /// never reported as stored.
    pub(crate) fn keep_tails(
        &mut self,
        tails: BTreeMap<LogId, Range<Offset>>,
    ) -> Result<(), Trouble> {
        let mut copies = Vec::new();

        // The new directory entries of this round must not become durable without their segments.
        self.sync_round()?;

        for (log, offsets) in tails {
            let lane = self.lane(log);
            let state = read(&lane.state).clone();
            if state.offline.is_some()
                || lane.rebirth.is_some()
                || !(state.start..state.end).contains(&offsets.start)
            {
                continue;
            }

            let path = names::tail(&state.dir, offsets.start, offsets.end, TailKind::Diverged);
            let tmp = format!("{path}{}", names::TMP);
            let stretches = self.stretches_from(log, &state, offsets.start)?;

            match truncated_tails::copy(&self.shelf.disk, &stretches, &tmp) {
                Ok(file) => {
                    self.round.others.push(file);
                    copies.push((state.dir, tmp, path));
                }
                // A missing segment is damage to one log, and no failure of the disk.
                Err(error) if error.is_shortage() || error.kind == DiskErrorKind::NotFound => {
                    remove_if_there(&self.shelf.disk, &tmp)?;
                }
                Err(error) => return Err(error.into()),
            }

            if self.holds_many_files() {
                self.sync_other_files()?;
            }
        }
        self.sync_other_files()?;

        for (dir, tmp, path) in copies {
            self.shelf.disk.rename(&tmp, &path)?;
            self.round.dirs.insert(dir.to_string());
        }
        Ok(self.sync_other_files()?)
    }

    /// Returns the bytes of a log from an offset on.
    fn stretches_from(
        &self,
        log: LogId,
        state: &LogState,
        from: Offset,
    ) -> DiskResult<Vec<Stretch>> {
        let (first, position) = match truncate::find(&self.shelf, log, state, from) {
            Ok(cut) => (cut.segment, cut.position),
            Err(ReadError::Io(error)) => return Err(error),
            // The offset is inside a batch, or behind damage. The whole segment is kept.
            Err(_) => (state.segment_of(from), 0),
        };

        let stretches = (first..state.segments.len()).map(|segment| {
            let view = state.view(log, segment);
            let from = if segment == first { position } else { 0 };

            Stretch { path: view.path(FileKind::Log), from, to: Some(view.span.bytes) }
        });
        Ok(stretches.filter(|stretch| stretch.to > Some(stretch.from)).collect())
    }
}
